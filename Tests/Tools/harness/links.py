"""Long and narrow links on loopback."""

import socket
import threading
import time
from contextlib import suppress
from queue import SimpleQueue


class SlowLink:
    """A relay from one port to another. Each direction of each connection has the whole bandwidth."""

    def __init__(self, port: int, target: int, round_trip_ms: float, bits_per_second: float = 1e12) -> None:
        self.target = target
        self.delay = round_trip_ms / 2000
        self.bits_per_second = bits_per_second
        self.listener = socket.create_server(("127.0.0.1", port))
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self) -> None:
        """Stops accepting. A connection ends when either of its sides does."""
        with suppress(OSError):
            self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self) -> None:
        with suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=self.listener.accept()[:1], daemon=True).start()

    def serve(self, near: socket.socket) -> None:
        with suppress(OSError), near, socket.create_connection(("127.0.0.1", self.target)) as far:
            back = threading.Thread(target=self.carry, args=(far, near), daemon=True)
            back.start()
            self.carry(near, far)
            back.join()

    def carry(self, source: socket.socket, sink: socket.socket) -> None:
        travelling: SimpleQueue[tuple[float, bytes]] = SimpleQueue()
        threading.Thread(target=self.read, args=(source, travelling), daemon=True).start()
        with suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while True:
                arrival, piece = travelling.get()
                time.sleep(max(0, arrival - time.monotonic()))
                if not piece:
                    return sink.shutdown(socket.SHUT_RDWR)
                sink.sendall(piece)

    def read(self, source: socket.socket, travelling: SimpleQueue[tuple[float, bytes]]) -> None:
        """Cuts the stream into pieces of at most 10 ms, each with the time of its arrival."""
        free_at = 0.0
        with suppress(OSError):
            while piece := source.recv(min(int(self.bits_per_second / 800), 65536)):
                free_at = max(free_at, time.monotonic()) + 8 * len(piece) / self.bits_per_second
                travelling.put((free_at + self.delay, piece))
        travelling.put((time.monotonic() + self.delay, b""))
