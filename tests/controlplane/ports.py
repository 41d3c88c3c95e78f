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


def choose_free_ports(count: int) -> list[int]:
    """Returns `count` distinct free ports."""
    return list(islice(filter(is_free, random.sample(PORTS, len(PORTS))), count))
