"""The process: device and precision, distributed start-up, settings, progress bars."""
