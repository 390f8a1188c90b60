"""Find the network interface through which the nodes of a run reach each other."""

import socket
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from ipaddress import ip_address

RETRY_SECONDS = 0.2
CONNECT_SECONDS = 5.0


def wait_for_server(host: str, port: int, deadline: float) -> None:
    """Return once a server accepts connections; ``deadline`` is a time of ``time.monotonic``.

    Raises:
        OSError: that of the last attempt.
    """
    while True:
        try:
            socket.create_connection((host, port), CONNECT_SECONDS).close()
            return
        except OSError:
            if time.monotonic() > deadline:
                raise
        time.sleep(RETRY_SECONDS)


def source_address(host: str, port: int) -> str:
    """Return the address from which this machine would reach a host; empty without a route."""
    for family in (socket.AF_INET, socket.AF_INET6):
        with suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as probe:
            probe.connect((host, port))  # sends nothing
            return str(probe.getsockname()[0])
    return ""


def choose_interface(addresses: Sequence[str], rank: int, port: int) -> str | None:
    """Return the interface that leads to the other nodes; None on one node, or if it is unknown.

    Args:
        addresses: for each process, its `source_address` towards the first node.
        rank: the index of this process.
        port: of the first node.
    """
    external = [each for each in addresses if each and not ip_address(each).is_loopback]
    if len(set(addresses)) == 1 or not external:
        return None
    own = addresses[rank]
    if own not in external:  # the first node may know its own name as a loopback address
        own = source_address(external[0], port)
    return find_interface(own) if own else None


def find_interface(address: str) -> str | None:
    """Return the name of the interface that has an address; None outside Linux."""
    import psutil

    for name, own in psutil.net_if_addrs().items() if sys.platform == "linux" else ():
        if any(each.address.partition("%")[0] == address for each in own):  # IPv6 adds its scope
            return str(name)
    return None
