"""Drawing landmarks, training panels and curves with OpenCV."""
