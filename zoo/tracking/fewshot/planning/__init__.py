"""What ``fit`` will train: its runs, network sizes and steps."""
