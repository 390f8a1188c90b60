"""The commands of ``keypoint-zoo``, one module each; zoo/cli/app.py lists and runs them."""
