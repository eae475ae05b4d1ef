"""A proxy on loopback that can delay, cut, refuse and falsify connections."""

import socket
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Self


class Relay:
    def __init__(self, port: int) -> None:
        self.target = port
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.address = f"127.0.0.1:{self.port}"
        self.url = f"redis://{self.address}"
        self.is_refusing = False
        self.refusals = 0
        # They see each piece on its way, and return what is passed on.
        self.on_request: Callable[[bytes], bytes] = lambda piece: piece
        self.on_reply: Callable[[bytes], bytes] = lambda piece: piece
        self.sockets: list[socket.socket] = []
        threading.Thread(target=self.accept, daemon=True).start()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        end(self.listener)
        self.cut()

    def cut(self) -> None:
        sockets, self.sockets = self.sockets, []
        end(*sockets)

    def accept(self) -> None:
        with suppress(OSError):
            while True:
                self.connect(self.listener.accept()[0])

    def connect(self, client: socket.socket) -> None:
        server = socket.socket()
        self.sockets += [client, server]
        if self.is_refusing or server.connect_ex(("127.0.0.1", self.target)):
            self.refusals += 1
            return end(client)
        for way in ((client, server, True), (server, client, False)):
            threading.Thread(target=self.carry, args=way, daemon=True).start()

    def carry(self, source: socket.socket, sink: socket.socket, is_request: bool) -> None:
        with suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while piece := source.recv(1 << 16):
                sink.sendall(self.on_request(piece) if is_request else self.on_reply(piece))
        end(source, sink)


def end(*sockets: socket.socket) -> None:
    for each in sockets:
        with suppress(OSError):
            each.shutdown(socket.SHUT_RDWR)
