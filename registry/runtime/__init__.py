"""The process: device and precision, distributed start-up, allocator, progress bars."""
