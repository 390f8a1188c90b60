"""A package of its own: an installed library may bring one of the same name."""

from pathlib import Path

# Scripts outside the repository import the loopback Hub as tests.hub_server.
__path__.append(str(Path(__file__).parent / "support"))
