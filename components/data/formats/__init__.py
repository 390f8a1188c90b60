"""Readers and writers of keypoint annotation formats."""
