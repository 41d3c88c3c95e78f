"""Finds free ports on loopback."""

import random
import socket
from itertools import islice

# These are below the ephemeral port range, where an outgoing connection could take a chosen port a
# second later.
PORTS = range(20000, 32000)


def is_free(port: int) -> bool:
    with socket.socket() as listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            listener.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


def reserve(port: int) -> bool:
    """Keeps other processes from choosing this port until this process ends.

    A control plane binds its ports seconds after it has chosen them, and several start at once. So
    the UDP port of the same number serves as a lock.
    """
    with socket.socket(type=socket.SOCK_DGRAM) as lock:
        try:
            lock.bind(("127.0.0.1", port))
        except OSError:
            return False
        lock.detach()
    return True


def choose_free_ports(count: int) -> list[int]:
    """Returns `count` distinct free ports."""
    shuffled = random.sample(PORTS, len(PORTS))
    return list(islice((port for port in shuffled if is_free(port) and reserve(port)), count))
