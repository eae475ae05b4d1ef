"""Shell scripts that use a cluster, and links that can be cut."""

import os
import re
import signal
import socket
import subprocess
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Self

from .cluster import eventually
from .links import SlowLink


class Shell:
    """Runs scripts in a folder, with `raftnode` on their path. Leaving the `with` block kills them."""

    def __init__(self, raftnode: Path, folder: Path, ports: Iterable[int]) -> None:
        self.folder = folder
        (folder / "bin").mkdir()
        (folder / "bin/raftnode").symlink_to(raftnode)
        addresses = ",".join(f"127.0.0.1:{port}" for port in ports)
        self.environment = {**os.environ, "PATH": f"{folder}/bin:{os.environ['PATH']}", "RAFTNODE_ADDRS": addresses}
        self.started: list[subprocess.Popen[str]] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for process in self.started:
            if process.returncode is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()

    def start(self, script: str) -> subprocess.Popen[str]:
        process = subprocess.Popen(
            # A test run in the background would otherwise pass on that it ignores SIGINT.
            ["env", "--default-signal", "bash", "-c", script],
            cwd=self.folder,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )
        self.started.append(process)
        return process

    def run(self, script: str, status: int = 0) -> str:
        """Returns the output and errors of a script, which stops at its first failure."""
        process = self.start(f"set -e\n{script}")
        output = process.communicate(timeout=120)[0]
        assert process.returncode == status, f"status {process.returncode}: {output}"
        # On a busy machine, any command may have to wait.
        return re.sub(r"(?m)^raftnode: still waiting for .*\n", "", output)

    def lines(self, name: str) -> list[str]:
        path = self.folder / name
        return path.read_text().split("\n")[:-1] if path.exists() else []

    def await_lines(self, name: str, count: int = 1) -> list[str]:
        eventually(f"{name} has {count} lines", lambda: len(self.lines(name)) >= count)
        return self.lines(name)


class CuttableLink(SlowLink):
    """A relay that silently drops the traffic to the addresses in `cut`, and from nodes that greet with one of them."""

    def __init__(self, port: int, target: int, cut: set[str]) -> None:
        self.address = f"127.0.0.1:{port}"
        self.cut = cut
        super().__init__(port, target, 0)

    def carry(self, source: socket.socket, sink: socket.socket) -> None:
        greeting = b""
        has_dropped = False
        with suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while piece := source.recv(65536):
                greeting = greeting or piece
                if any(address == self.address or address.encode() in greeting for address in self.cut.copy()):
                    has_dropped = True
                elif has_dropped:
                    break
                else:
                    sink.sendall(piece)
        with suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)
