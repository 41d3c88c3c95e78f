"""Runs a program that listens on every address in a network namespace that has only loopback.

    python private_network.py PORT,PORT… COMMAND…

The command still reaches these ports of the machine's own loopback. A socket stays in the namespace
in which it was created. So this script listens on the ports inside the new namespace, and passes
the sockets to a child that it has forked outside, which relays each connection. The script then
becomes the command. The child ends with it, when the socket between them closes.

It imports only the standard library, and needs no privileges where user namespaces are allowed.
"""

import fcntl
import os
import shutil
import socket
import struct
import subprocess
import sys
import threading
from contextlib import suppress
from functools import cache

_UNSHARE = ("unshare", "--user", "--map-root-user", "--net")
_INSIDE = "--inside"
_SIOCSIFFLAGS = 0x8914
_IFF_UP = 1
_MAX_PORTS = 16


def build_command(ports: list[int]) -> list[str]:
    """Returns what to put in front of a command."""
    return [sys.executable, "-I", __file__, ",".join(map(str, ports))]


@cache
def is_available() -> bool:
    if not shutil.which(_UNSHARE[0]):
        return False
    trial = subprocess.run([*build_command([20000]), "true"], capture_output=True, check=False)
    return trial.returncode == 0


def _enter_namespace(arguments: list[str]) -> None:
    outside, inside = socket.socketpair()
    if os.fork() == 0:
        inside.close()
        _relay_until_closed(outside)
        os._exit(0)
    inside.set_inheritable(True)
    script = [sys.executable, "-I", __file__, _INSIDE, str(inside.fileno())]
    os.execvp(_UNSHARE[0], [*_UNSHARE, *script, *arguments])


def _become_command(descriptor: str, ports: str, *command: str) -> None:
    channel = socket.socket(fileno=int(descriptor))
    with socket.socket() as control:
        fcntl.ioctl(control, _SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", _IFF_UP))
    listeners = [socket.create_server(("127.0.0.1", int(port))) for port in ports.split(",")]
    socket.send_fds(channel, [b"."], [each.fileno() for each in listeners])
    os.execvp(command[0], command)


def _relay_until_closed(channel: socket.socket) -> None:
    _, descriptors, _, _ = socket.recv_fds(channel, 1, _MAX_PORTS)
    for descriptor in descriptors:
        _start_thread(_accept, socket.socket(fileno=descriptor))
    channel.recv(1)


def _accept(listener: socket.socket) -> None:
    while True:
        client, _ = listener.accept()
        _start_thread(_relay, client, listener.getsockname())


def _relay(client: socket.socket, address: tuple[str, int]) -> None:
    with client, suppress(OSError), socket.create_connection(address) as server:
        answers = _start_thread(_copy, server, client)
        _copy(client, server)
        answers.join()


def _copy(source: socket.socket, target: socket.socket) -> None:
    with suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(65536):
            target.sendall(data)
    with suppress(OSError):
        target.shutdown(socket.SHUT_WR)


def _start_thread(function, *arguments) -> threading.Thread:
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


if __name__ == "__main__":
    if sys.argv[1] == _INSIDE:
        _become_command(*sys.argv[2:])
    else:
        _enter_namespace(sys.argv[1:])
