"""The public functions that hand their work to the framework or to an application."""
