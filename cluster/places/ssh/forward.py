"""Forwards a local loopback port to a host's port over SSH."""

from __future__ import annotations

import contextlib
import logging
import selectors
import socket
import struct
import threading

import paramiko

from cluster.errors import PlaceError
from cluster.places.base import LOOPBACK
from cluster.places.ssh.connection import Connection
from cluster.systems.base import Address

PIECE_BYTES = 64 * 1024

_RESET_ON_CLOSE = struct.pack("ii", 1, 0)

logger = logging.getLogger(__name__)


class Forward:
    """A port forward that listens until closed. It resets connections that it cannot forward."""

    def __init__(self, connection: Connection, port: int, address: str = LOOPBACK) -> None:
        self._connection = connection
        self._port, self._address = port, address
        self._listener = socket.create_server((LOOPBACK, 0), backlog=128)
        self.address = Address(LOOPBACK, self._listener.getsockname()[1])
        threading.Thread(target=self._accept, name=f"forward {connection.host}", daemon=True).start()

    def close(self) -> None:
        # close() alone would not wake the thread blocked in `accept`.
        with contextlib.suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def _accept(self) -> None:
        while True:
            try:
                sock, _ = self._listener.accept()
            except OSError:
                return
            threading.Thread(target=self._forward, args=(sock,), daemon=True).start()

    def _forward(self, sock: socket.socket) -> None:
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        whole = False
        try:
            with contextlib.closing(self._connection.open(self._port, self._address)) as channel:
                whole = _pipe(sock, channel)
        except (OSError, EOFError, PlaceError, paramiko.SSHException) as problem:
            logger.debug("%s, port %d: %s", self._connection.host, self._port, problem)
        finally:
            if not whole:
                with contextlib.suppress(OSError):
                    sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
            sock.close()


def _pipe(sock: socket.socket, channel: paramiko.Channel) -> bool:
    """Relay in both directions. Return whether both ended cleanly."""
    with selectors.DefaultSelector() as ready:
        ready.register(sock, selectors.EVENT_READ)
        ready.register(channel, selectors.EVENT_READ)
        while ready.get_map():
            for key, _ in ready.select():
                if key.fileobj is sock:
                    piece = sock.recv(PIECE_BYTES)
                    if piece:
                        channel.sendall(piece)
                    else:
                        ready.unregister(sock)
                        channel.shutdown_write()
                else:
                    piece = channel.recv(PIECE_BYTES)
                    if piece:
                        sock.sendall(piece)
                    else:
                        ready.unregister(channel)
                        if not channel.eof_received:
                            return False
                        with contextlib.suppress(OSError):
                            sock.shutdown(socket.SHUT_WR)
    return True
