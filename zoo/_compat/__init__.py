"""Commands, flags, entries and functions of earlier releases. Imports no torch or mmengine."""
