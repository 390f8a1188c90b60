"""Reading, writing and resizing images and videos."""
