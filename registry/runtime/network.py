"""Find the network interface through which the nodes of a run reach each other."""

from __future__ import annotations

import socket
import struct
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from ipaddress import ip_address
from pathlib import Path

SIOCGIFADDR = 0x8915  # Linux's request for the IPv4 address of an interface
IPV4_BYTES = slice(20, 24)  # where its answer, a struct ifreq, has that address
IPV6_TABLE = Path("/proc/net/if_inet6")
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
    if sys.platform != "linux":
        return None
    import fcntl

    packed = ip_address(address).packed
    for _, name in socket.if_nameindex():
        with suppress(OSError), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
            answer = fcntl.ioctl(probe, SIOCGIFADDR, struct.pack("256s", name.encode()))
            if answer[IPV4_BYTES] == packed:
                return name
    with suppress(OSError):
        for line in IPV6_TABLE.read_text(encoding="utf-8").splitlines():
            digits, *_, name = line.split()
            if digits == packed.hex():
                return name
    return None
