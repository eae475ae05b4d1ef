"""Runs nodes under callgrind one step at a time, so that the machine's load can't change what they do.

Nodes stand still unless a client waits for a reply. Their clocks move only if no thread can go on.
lockstep.c is the other half, inside the nodes."""

import io
import os
import select
import socket
import struct
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

from harness.clients import Connection, JSONClient
from harness.cluster import NeverHappened, free_ports

Client = TypeVar("Client", bound=Connection)
SECOND = 1_000_000_000
MESSAGE = struct.Struct("qq")
EVENTS, DISK, SLEEP = range(3)
GO_ON, BEGIN_COUNT, END_COUNT = range(3)
VALGRIND = (
    "valgrind --quiet --tool=callgrind --vgdb=no --fair-sched=yes --instr-atstart=no --trace-syscalls=yes "
    "--compress-strings=no --compress-pos=no --callgrind-out-file=profile --log-file=trace"
)


@dataclass
class Thread:
    """A thread that takes orders. While it waits for one, `until` is the time from which it could go on."""

    line: socket.socket
    reason: int = EVENTS
    until: int | None = None


class Node:
    def __init__(
        self, command: list[str], port: int, folder: Path, seed: int, line: socket.socket | None = None
    ) -> None:
        """`line` becomes the input and output of the process."""
        self.port, self.folder = port, folder
        self.threads: list[Thread] = []
        self.last_sleeps: list[tuple[str, bytes]] | None = None
        self.statuses: dict[str, int] = {}
        self.trace_start = 0
        folder.mkdir()
        self.listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.listener.bind(str(folder / "conductor"))
        self.listener.listen()
        environment = {name: os.environ[name] for name in ("PATH", "LD_LIBRARY_PATH") if name in os.environ}
        environment |= {"LD_PRELOAD": "../lockstep.so", "LD_BIND_NOW": "1", "LOCKSTEP_SEED": str(seed)}
        environment |= {"SWIFT_DETERMINISTIC_HASHING": "1", "AWS_EC2_METADATA_DISABLED": "true"}
        environment |= {"XDG_STATE_HOME": os.devnull}
        with (folder / "log").open("wb") as log:
            words, ends = [*VALGRIND.split(), *command], line.fileno() if line else None
            self.process = subprocess.Popen(
                words, cwd=folder, env=environment, stdin=ends, stdout=ends or log, stderr=log
            )

    def end(self) -> None:
        self.process.kill()
        self.process.wait()
        for line in [self.listener, *(thread.line for thread in self.threads)]:
            line.close()
        for status in self.statuses.values():
            os.close(status)

    def sleeps(self) -> list[tuple[str, bytes]] | None:
        """Returns how often each thread has fallen asleep; None if one is awake."""
        tasks, counts = f"/proc/{self.process.pid}/task", []
        for task in os.listdir(tasks):
            try:
                if task not in self.statuses:
                    self.statuses[task] = os.open(f"{tasks}/{task}/status", os.O_RDONLY)
                status = os.pread(self.statuses[task], 1 << 14, 0)
            except (FileNotFoundError, ProcessLookupError):
                return None
            # The main thread leaves once the node runs, and stays behind as a zombie.
            if b"State:\tS" not in status and b"State:\tZ" not in status:
                return None
            counts.append((task, status[status.rindex(b"\nvoluntary_ctxt_switches") :]))
        return counts

    def await_rest(self) -> None:
        """Waits until all threads sleep, and notes what they wait for.

        Counter-example to looking once: after we saw the first thread asleep, the second wakes it and falls asleep."""
        pause = 0.0001
        while self.process.poll() is None:
            before, self.last_sleeps = self.last_sleeps, self.sleeps()
            if not self.last_sleeps:
                time.sleep(pause)
                pause = min(2 * pause, 0.02)
            elif self.last_sleeps == before:
                break
        if self.process.returncode is not None:
            log = (self.folder / "log").read_text(errors="replace")
            raise NeverHappened(f"a node has ended with status {self.process.returncode}:\n{log[-2000:]}")
        while select.select([self.listener], [], [], 0)[0]:
            self.threads.append(Thread(self.listener.accept()[0]))
        while lines := select.select([thread.line for thread in self.threads], [], [], 0)[0]:
            thread = next(thread for thread in self.threads if thread.line is lines[0])
            if not (message := thread.line.recv(MESSAGE.size)):
                raise NeverHappened(f"a node has ended with status {self.process.wait()}")
            thread.reason, thread.until = MESSAGE.unpack(message)

    def step(self, now: int, *reasons: int) -> bool:
        """Lets one thread run until it waits again. Returns false if none can."""
        for thread in self.threads:
            if thread.reason in reasons and thread.until is not None and thread.until <= now:
                thread.until = None
                thread.line.send(MESSAGE.pack(GO_ON, now))
                if thread.reason == EVENTS:
                    # This only saves looks at a loop that is still busy.
                    select.select([thread.line], [], [], 0.05)
                self.await_rest()
                return True
        return False

    def order(self, order: int, now: int) -> None:
        next(thread for thread in self.threads if thread.until is not None).line.send(MESSAGE.pack(order, now))
        self.await_rest()


class Conductor:
    def __init__(self, nodes: list[Node]) -> None:
        self.nodes = nodes
        self.now = 0

    def run(self) -> None:
        """Runs all that can happen at this time. A sync takes longer than any number of messages."""
        has_moved = True
        while has_moved:
            has_moved = False
            for node in self.nodes:
                node.await_rest()
                while node.step(self.now, EVENTS, SLEEP):
                    has_moved = True
            has_moved = has_moved or any(node.step(self.now, DISK) for node in self.nodes)

    def pass_time(self, nanoseconds: int) -> None:
        end = self.now + nanoseconds
        self.run()
        while self.now < end:
            self.now = min([end, *(thread.until for node in self.nodes for thread in node.threads if thread.until)])
            self.run()

    def await_input(self, line: socket.socket) -> None:
        deadline = self.now + 30 * SECOND
        if not select.select([line], [], [], 0)[0]:
            self.run()
        while not select.select([line], [], [], 0)[0]:
            if self.now > deadline:
                raise NeverHappened("a request got no reply")
            self.pass_time(SECOND // 1_000)

    def connect(self, kind: type[Client], node: Node) -> Client:
        client = kind(node.port)
        client.input.close()
        client.input = io.BufferedReader(ConductedInput(self, client.socket), 1 << 16)
        return client

    def await_cluster(self) -> None:
        """Waits until all nodes vote at the same level, and puts the leader first."""
        for node in self.nodes:
            while not node.threads:
                node.await_rest()
        for _ in range(15):
            self.pass_time(2 * SECOND)
            statuses = {}
            for node in self.nodes:
                with self.connect(JSONClient, node) as client:
                    statuses[node] = client.insist({"type": "status"})
            leaders = [node for node in self.nodes if statuses[node]["role"] == "leader"]
            if leaders and len({(status["level"], status["commit"]) for status in statuses.values()}) == 1:
                self.nodes.insert(0, self.nodes.pop(self.nodes.index(leaders[0])))
                return
        raise NeverHappened("the nodes have formed no cluster")

    def begin_count(self) -> None:
        """Counts at the leader and one follower. The other one runs faster without."""
        for node in self.nodes[:2]:
            node.order(BEGIN_COUNT, self.now)
            node.trace_start = (node.folder / "trace").stat().st_size

    def end_count(self) -> Iterator[tuple[Path, str]]:
        """Yields each node's profile, which the caller must remove, and its trace of system calls."""
        for node in self.nodes[:2]:
            node.order(END_COUNT, self.now)
            with (node.folder / "trace").open(errors="replace") as trace:
                trace.seek(node.trace_start)
                yield next(node.folder.glob("profile.*")), trace.read()


class ConductedInput(io.RawIOBase):
    """The input of a client, which runs the nodes while it is empty."""

    def __init__(self, conductor: Conductor, line: socket.socket) -> None:
        self.conductor, self.line = conductor, line

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        self.conductor.await_input(self.line)
        return self.line.recv_into(buffer)


@contextmanager
def workplace() -> Iterator[Path]:
    """Returns a temporary directory for the directories of nodes."""
    with tempfile.TemporaryDirectory(prefix="raftnode-") as folder:
        source = Path(__file__).with_suffix(".c")
        subprocess.run(["cc", "-O1", "-shared", "-fPIC", source, "-o", f"{folder}/lockstep.so"], check=True)
        yield Path(folder)


@contextmanager
def conduct(
    executable: Path, count: int, store: str, arguments: Sequence[str] = (), ports: Sequence[int] = ()
) -> Iterator[Conductor]:
    """Starts a cluster on loopback, by default on free ports."""
    with ExitStack() as stack:
        folder = stack.enter_context(workplace())
        ports = sorted(ports or free_ports(count))
        command = [str(executable.resolve()), "--store", store, *arguments]
        if count > 1:
            command += ["--peers", ",".join(f"127.0.0.1:{port}" for port in ports)]
        conductor = Conductor([])
        for seed, port in enumerate(ports, 1):
            node = Node([*command, "--ip", f"127.0.0.1:{port}"], port, folder / str(seed), seed)
            conductor.nodes.append(node)
            stack.callback(node.end)
        conductor.await_cluster()
        yield conductor
