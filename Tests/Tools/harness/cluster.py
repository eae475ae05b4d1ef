"""Clusters of real processes on loopback.

    with Cluster(".build/debug/raftnode", 3) as cluster:
        with cluster.await_leader().redis() as client:
            client.insist("SET", "a", 1)

`Scripts/python.sh` runs a program so that it can import this module as `harness.cluster`.
"""

import os
import shlex
import socket
import subprocess
import sys
import tempfile
import time
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Self, TypeVar

from .clients import JSON, JSONClient, RedisClient

Value = TypeVar("Value")
RESERVATIONS: deque[socket.socket] = deque(maxlen=200)
# The defaults of a machine with 1 GiB, for measurements of memory. On a larger one, any work also fills the cache.
FIXED_BUFFERS = ["--write-buffer-bytes", "16mb", "--cache-bytes", "32mb"]


def eventually(what: str, condition: Callable[[], Value | None], seconds: float = 60) -> Value:
    """Waits until `condition` returns a true value. A failed connection counts as "not yet"."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with suppress(OSError):
            if value := condition():
                return value
        time.sleep(0.02)
    raise NeverHappened(f"within {seconds} seconds it never happened that {what}")


class NeverHappened(Exception):
    """An expected event didn't happen in time, or can't happen any more."""


def free_ports(count: int) -> list[int]:
    """On Linux, the ports stay bound, so nobody else gets that of a stopped node. Servers can still listen on them."""
    holders = [socket.socket() for _ in range(count)]
    for holder in holders:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
    if sys.platform == "linux":
        RESERVATIONS.extend(holders)
    return [holder.getsockname()[1] for holder in holders]


def with_memory(executable: Path, mebibytes: int, directory: Path) -> Path:
    """Returns a script in a directory, which runs the executable under `ulimit -d`."""
    path = directory / "raftnode"
    path.write_text(f'#!/bin/sh\nulimit -d {mebibytes << 10}\nexec {shlex.quote(str(executable))} "$@"\n')
    path.chmod(0o755)
    return path


class Node:
    """A node that keeps its port and its folder across restarts. The folder is its working directory."""

    def __init__(self, executable: Path, port: int, folder: Path, arguments: Sequence[str]) -> None:
        self.executable = executable
        self.port = port
        self.address = f"127.0.0.1:{port}"
        self.folder = folder
        self.volume = folder / "data"
        self.arguments = list(arguments)
        self.environment: dict[str, str] = {}
        self.process: subprocess.Popen[bytes] | None = None
        folder.mkdir()

    def start(self, executable: Path | None = None, extra: Sequence[str] = ()) -> None:
        """Starts the process. Another executable stays for later starts, and extra arguments don't."""
        self.executable = executable or self.executable
        with (self.folder / "log").open("ab") as log:
            self.process = subprocess.Popen(
                [self.executable, "--ip", self.address, *self.arguments, *extra],
                cwd=self.folder,
                env={**os.environ, "AWS_EC2_METADATA_DISABLED": "true", **self.environment},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def file_sizes(self, pattern: str = "**/*") -> dict[Path, int]:
        """The files of the volume, which the node may remove at any moment."""
        sizes = {}
        for path in self.volume.glob(pattern):
            with suppress(FileNotFoundError):
                if path.is_file():
                    sizes[path] = path.stat().st_size
        return sizes

    def await_end(self, seconds: float = 60) -> int:
        """Returns the exit status, which is negative for a signal."""
        if not self.process:
            raise NeverHappened(f"{self.address} was never started")
        return self.process.wait(seconds)

    def stop(self) -> int:
        """Shuts the node down cleanly, and returns its exit status."""
        if self.process:
            self.process.terminate()
        return self.await_end()

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    @property
    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    @property
    def log(self) -> str:
        path = self.folder / "log"
        return path.read_text(errors="replace") if path.exists() else ""

    def json(self, seconds: float = 120) -> JSONClient:
        return JSONClient(self.port, seconds)

    def redis(self, seconds: float = 120) -> RedisClient:
        return RedisClient(self.port, seconds)

    def status(self) -> JSON:
        with self.json() as client:
            return client.insist({"type": "status"})

    def await_quiet_log(self) -> None:
        """Waits for a pause in the ticks that do background work."""

        def is_quiet() -> bool:
            before = self.status()["applied"]
            time.sleep(0.25)
            return bool(self.status()["applied"] == before)

        eventually("the log is quiet", is_quiet)

    def await_ready(self) -> None:
        """Waits until the node answers a linearizable read, so it has applied all that was acknowledged."""

        def answers() -> bool:
            if not self.is_running:
                raise NeverHappened(f"{self.address} has ended with status {self.await_end()}")
            with self.json() as client:
                return "error" not in client.ask({"type": "get", "key": ""})

        eventually(f"{self.address} answers a read", answers, 120)


class Cluster:
    """Nodes in a temporary folder. Leaving the `with` block ends them, and prints their logs after an error."""

    def __init__(
        self,
        executable: Path | str,
        count: int = 3,
        *,
        store: str | None = "database",
        arguments: Sequence[str] = (),
        environment: Mapping[str, str] | None = None,
        starts: bool = True,
        is_steady: bool = True,
        ports: Sequence[int] = (),
    ) -> None:
        """With `starts`, entering the block starts the nodes and waits until they are ready. None is the default store.

        With the product's election timeout, a node that waits for a processor can change the leader. A steady cluster
        has a longer one, unless the arguments set it. Measurements of pauses or elections turn that off."""
        if is_steady and count > 1 and "--election-timeout" not in arguments:
            arguments = [*arguments, "--election-timeout", "1"]
        self.starts = starts
        self.skips_wait = count == 1 and store == "database"
        self.temporary = tempfile.TemporaryDirectory(prefix="raftnode-")
        self.folder = Path(self.temporary.name)
        ports = ports or free_ports(count)
        peers = ["--peers", ",".join(f"127.0.0.1:{port}" for port in ports)] if count > 1 else []
        options = [*(["--store", store] if store else []), *peers, *arguments]
        self.nodes = [Node(Path(executable).resolve(), port, self.folder / str(port), options) for port in ports]
        for node in self.nodes:
            node.environment.update(environment or {})

    def __enter__(self) -> Self:
        with ExitStack() as stack:
            stack.push(self.__exit__)
            if self.starts:
                # No earlier cluster can have a member at a new port. Early releases only warn of the variable.
                first, variables = self.nodes[0], self.nodes[0].environment
                if self.skips_wait:
                    first.environment = {"RAFTNODE_BOOTSTRAP_WAIT": "0", **variables}
                self.start()
                first.environment = variables
                eventually("all nodes vote at one level, and keep up", self.is_settled)
            stack.pop_all()
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self.kill()
        if kind and issubclass(kind, Exception):
            for node in self.nodes:
                print(f"--- the log of {node.address}", *node.log.splitlines()[-30:], sep="\n", file=sys.stderr)
        self.temporary.cleanup()

    def start(self, executable: Path | None = None, extra: Sequence[str] = ()) -> None:
        for node in self.nodes:
            node.start(executable, extra)
        for node in self.nodes:
            node.await_ready()

    def kill(self) -> None:
        """Sends SIGKILL to all nodes before it waits for any of them."""
        for node in self.nodes:
            if node.process:
                node.process.kill()
        for node in self.nodes:
            node.kill()

    def is_settled(self) -> bool:
        if len(self.nodes) == 1:
            return True
        leader = self.await_leader().status()
        # Early releases don't say whether a member keeps up.
        voters = {each["id"] for each in leader["members"] if each["role"] == "voter" and each.get("caught_up", True)}
        statuses = [node.status() for node in self.nodes]
        return all(status["id"] in voters and status.get("level") == leader.get("level") for status in statuses)

    def await_leader(self) -> Node:
        def leader() -> Node | None:
            return next((node for node in self.nodes if node.is_running and node.status()["role"] == "leader"), None)

        return eventually("a node leads", leader)
