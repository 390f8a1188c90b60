"""Scoring predicted keypoints against labels, and pictures by their keypoints."""
