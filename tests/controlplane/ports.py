"""Free ports on loopback."""

import random
import socket
from itertools import islice

# Below the range from which the system takes ports for outgoing connections: a port chosen there
# could be gone a second later.
PORTS = range(20000, 32000)


def is_free(port: int) -> bool:
    with socket.socket() as listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            listener.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


def choose(count: int) -> list[int]:
    """As many different free ports."""
    return list(islice(filter(is_free, random.sample(PORTS, len(PORTS))), count))
