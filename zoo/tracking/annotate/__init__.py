"""The page on which a person places keypoints on frames, and its server side."""
