"""Two sites of real processes, with a long link between them."""

import socket
import subprocess
import time
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from queue import SimpleQueue
from threading import Thread
from typing import Self

from .cluster import Cluster, Node, eventually, free_ports

NAMES = ("main", "west")


class SiteLink:
    """The conditions between the sites, and the bytes that have crossed them."""

    def __init__(self, round_trip_ms: float) -> None:
        self.round_trip_ms = round_trip_ms
        self.is_cut = False
        # Whether only the connections that exist already carry anything.
        self.holds_new = False
        self.bytes = 0

    def mend(self) -> None:
        self.is_cut = self.holds_new = False


class SiteRelay:
    """Stands before a node. A peer's greeting has its address, which shows whether it is at the other site."""

    def __init__(self, port: int, target: int, distant: list[str], link: SiteLink) -> None:
        self.target, self.distant, self.link = target, distant, link
        self.listener = socket.create_server(("127.0.0.1", port))
        Thread(target=self.accept, daemon=True).start()

    def close(self) -> None:
        with suppress(OSError):
            self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self) -> None:
        with suppress(OSError):
            while True:
                Thread(target=self.serve, args=self.listener.accept()[:1], daemon=True).start()

    def serve(self, near: socket.socket) -> None:
        with suppress(OSError), near, socket.create_connection(("127.0.0.1", self.target)) as far:
            greeting = near.recv(65536, socket.MSG_PEEK)
            is_distant = greeting.startswith(b"\xf2") and any(each.encode() in greeting for each in self.distant)
            while is_distant and self.link.holds_new:
                time.sleep(0.02)
            carry = self.carry_far if is_distant else self.carry_near
            for end in (near, far):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            back = Thread(target=carry, args=(far, near), daemon=True)
            back.start()
            carry(near, far)
            back.join()

    def carry_near(self, source: socket.socket, sink: socket.socket) -> None:
        with suppress(OSError):
            while piece := source.recv(65536):
                sink.sendall(piece)
        with suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def carry_far(self, source: socket.socket, sink: socket.socket) -> None:
        travelling: SimpleQueue[tuple[float, bytes]] = SimpleQueue()
        Thread(target=self.deliver, args=(travelling, sink), daemon=True).start()
        with suppress(OSError):
            while piece := source.recv(65536):
                self.await_link()
                self.link.bytes += len(piece)
                travelling.put((time.monotonic() + self.link.round_trip_ms / 2000, piece))
        self.await_link()
        travelling.put((0, b""))

    def await_link(self) -> None:
        while self.link.is_cut:
            time.sleep(0.02)

    def deliver(self, travelling: SimpleQueue[tuple[float, bytes]], sink: socket.socket) -> None:
        with suppress(OSError):
            while (item := travelling.get())[1]:
                time.sleep(max(0, item[0] - time.monotonic()))
                sink.sendall(item[1])
        with suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)


class TwoSites:
    """Three disk-backed nodes in `main`, and three in the standby `west`. Clients use `node.port`, without a relay."""

    def __init__(
        self,
        executable: Path | str,
        round_trip_ms: float = 60,
        *,
        is_steady: bool = True,
        standby_options: Sequence[str] = (),
    ) -> None:
        self.link = SiteLink(round_trip_ms)
        self.cluster = Cluster(executable, 6, starts=False)
        self.nodes = self.cluster.nodes
        self.sites = dict(zip(NAMES, (self.nodes[:3], self.nodes[3:]), strict=True))
        self.relay_ports = free_ports(6)
        for node, port in zip(self.nodes, self.relay_ports, strict=True):
            node.address = f"127.0.0.1:{port}"
        first = ",".join(node.address for node in self.sites["main"])
        for node in self.nodes:
            own = f"127.0.0.1:{node.port}"
            node.arguments = ["--store", "database", "--listen", own, "--client-address", own]
            node.arguments += ["--peers", first] if node in self.sites["main"] else ["--site", "west", "--join", first]
            node.arguments += ["--election-timeout", "1"] * is_steady
            node.arguments += [] if node in self.sites["main"] else standby_options
        self.relays: dict[Node, SiteRelay] = {}
        self.stack = ExitStack()

    def __enter__(self) -> Self:
        with ExitStack() as stack:
            stack.enter_context(self.cluster)
            for node, port in zip(self.nodes, self.relay_ports, strict=True):
                distant = [each.address for site in self.sites.values() if node not in site for each in site]
                self.relays[node] = SiteRelay(port, node.port, distant, self.link)
                stack.callback(self.relays[node].close)
            stack.callback(self.link.mend)
            self.cluster.start()
            self.await_standby()
            self.stack = stack.pop_all()
        return self

    def __exit__(self, *details: object) -> None:
        self.stack.__exit__(*details)  # type: ignore[arg-type]

    def await_standby(self, seconds: float = 60) -> None:
        def is_current() -> bool:
            members = self.leader.status()["members"]
            return len(members) == len(self.nodes) and all(each.get("caught_up", True) for each in members)

        eventually("all members keep up", is_current, seconds)

    @property
    def leader(self) -> Node:
        return self.cluster.await_leader()

    @property
    def sentinels(self) -> list[tuple[str, int]]:
        return [("127.0.0.1", node.port) for node in self.nodes]

    def operate(self, *words: str, at: Node | None = None) -> subprocess.CompletedProcess[str]:
        node = at or self.nodes[0]
        command: list[str | Path] = [node.executable, *words, "--ip", node.address]
        return subprocess.run(command, capture_output=True, text=True, timeout=600, check=False)

    def insist(self, *words: str, at: Node | None = None) -> None:
        done = self.operate(*words, at=at)
        assert done.returncode == 0, done.stdout + done.stderr

    def switch(self, site: str) -> None:
        self.insist("site", "switch", site)
