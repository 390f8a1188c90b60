"""Find and follow the subject of a recording: by its motion, by a backbone, or by a student."""
