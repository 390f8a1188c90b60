"""Speed and memory, measured beside reference implementations; checks of the machine."""
