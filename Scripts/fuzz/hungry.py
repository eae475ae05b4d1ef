"""Sends legal, memory-hungry traffic to three nodes under `ulimit -d`, while followers restart and backups run.

It fails if a node crashes, or if the cluster loses a write that it has acknowledged to a well-behaved client."""

import argparse
import random
import re
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

from harness.clients import Command
from harness.cluster import Cluster, NeverHappened, Node, with_memory
from harness.load import Load

MIB = 1 << 20
KEYS = 16


class Traffic:
    """One client's requests. A seed repeats them, but not their timing."""

    def __init__(self, seed: int, value_bytes: int) -> None:
        self.chance = random.Random(seed)
        self.value_bytes = value_bytes

    def size(self) -> int:
        return max(int(self.value_bytes / 2 ** self.chance.uniform(0, 6)) - 8, 1)

    def key(self, kind: str = "string") -> str:
        return f"hungry:{kind}:{self.chance.randrange(KEYS)}"

    def value(self) -> bytes:
        return bytes(self.size()) if self.chance.random() < 0.5 else self.chance.randbytes(self.size())

    def short_command(self) -> Command:
        """Returns a short request that may read or create much data."""
        key, other, size = self.key(), self.key(), self.size()
        commands: list[Command] = [
            ["SETBIT", key, 8 * size, 1],
            ["SETRANGE", key, size, "x"],
            ["APPEND", key, "x"],
            ["COPY", key, other, "REPLACE"],
            ["RENAME", key, other],
            ["EXPIRE", key, 3_600],
            ["BITOP", "OR", key, other, self.key()],
            ["EVAL", "return redis.call('set', KEYS[1], string.rep('x', ARGV[1]))", 1, key, size],
            ["GET", key],
            ["MGET", key, other],
            ["DUMP", key],
            ["DEL", *(self.key(kind) for kind in ("string", "list") for _ in range(self.chance.randint(1, KEYS // 2)))],
            ["COPY", self.key("list"), self.key("list"), "REPLACE"],
            ["LRANGE", self.key("list"), 0, -1],
        ]
        return self.chance.choice(commands)

    def pipeline(self) -> list[Command]:
        form = self.chance.randrange(6)
        if form == 0:
            return [["SET", self.key(), self.value()]]
        if form == 1:
            key, count = self.key("list"), 2 ** self.chance.randrange(14)
            return [["DEL", key], ["RPUSH", key, *[bytes(self.size() // count)] * count]]
        commands = [self.short_command() for _ in range(2 ** self.chance.randrange(5))]
        return [["MULTI"], *commands[:4], ["EXEC"]] if form == 2 else commands

    def send(self, nodes: list[Node]) -> Iterator[str]:
        """Runs a pipeline, and yields the kind of each result."""
        try:
            with self.chance.choice(nodes).redis(60) as client:
                count = client.send(self.pipeline())
                if self.chance.random() < 0.1:
                    time.sleep(self.chance.uniform(0, 5))
                for _ in range(count):
                    reply = client.read()
                    yield re.sub(r"\d+", "N", reply.text[:80].decode(errors="replace")) if reply.is_error else "served"
        except OSError as error:
            yield f"no reply: {type(error).__name__}"


class Run:
    def __init__(self, cluster: Cluster, options: argparse.Namespace) -> None:
        self.cluster = cluster
        self.options = options
        self.results: Counter[str] = Counter()
        self.peak_bytes = 0
        self.is_over = threading.Event()
        self.lock = threading.Lock()

    def be_hungry(self, number: int) -> None:
        traffic = Traffic(self.options.seed * 1_000 + number, self.options.value_mebibytes * MIB)
        while not self.is_over.wait(0.05):
            results = list(traffic.send(self.cluster.nodes))
            with self.lock:
                self.results.update(results)

    def watch(self, seconds: float, stopped: Node | None = None) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            for node in self.cluster.nodes:
                if node is stopped or not node.process:
                    continue
                if not node.is_running:
                    raise NeverHappened(f"{node.address} crashed with status {node.await_end()}")
                with suppress(OSError):
                    status = Path(f"/proc/{node.process.pid}/status").read_text()
                    for kibibytes in re.findall(r"VmHWM:\s*(\d+)", status):
                        self.peak_bytes = max(self.peak_bytes, 1_024 * int(kibibytes))
            time.sleep(0.2)

    def operate(self, *words: str) -> None:
        node = self.cluster.await_leader()
        subprocess.run([self.options.executable, *words, "--ip", node.address], check=True, stdout=subprocess.DEVNULL)

    def restart_follower(self) -> None:
        """An in-memory node returns empty, so the others must be complete before it stops."""
        if not self.cluster.is_settled():
            return
        leader = self.cluster.await_leader()
        node = random.choice([node for node in self.cluster.nodes if node is not leader])
        node.kill()
        self.watch(5, stopped=node)
        node.start()

    def during_traffic(self, action: Callable[[], None]) -> None:
        threads = [threading.Thread(target=self.be_hungry, args=(n,), daemon=True) for n in range(self.options.clients)]
        for thread in threads:
            thread.start()
        try:
            action()
        finally:
            self.is_over.set()
        for thread in threads:
            thread.join()

    def disturb(self) -> None:
        end = time.monotonic() + self.options.seconds
        while (left := end - time.monotonic()) > 0:
            self.watch(min(left, 30))
            if left > 40:
                self.restart_follower()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("executable", type=lambda name: Path(name).resolve())
    parser.add_argument("--seconds", type=int, default=600)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--store", choices=["database", "memory"], default="database")
    parser.add_argument("--mebibytes", type=int, default=1_024, help="the memory of each node")
    parser.add_argument("--value-mebibytes", type=int, default=64, help="the size of the longest value")
    parser.add_argument("--clients", type=int, default=8)
    options = parser.parse_args()
    random.seed(options.seed)
    with tempfile.TemporaryDirectory(prefix="raftnode-") as directory:
        executable = with_memory(options.executable, options.mebibytes, Path(directory))
        with Cluster(executable, store=options.store, arguments=["--election-timeout", "3"]) as cluster:
            run = Run(cluster, options)
            Path(directory, "backups").mkdir()
            run.operate("backup", "schedule", f"file://{directory}/backups", "--every", "1m", "--keep", "3")
            try:
                with Load(cluster) as load:
                    run.during_traffic(run.disturb)
                for node in cluster.nodes:
                    node.await_ready()
                    load.check_writes(node)
            finally:
                for result, count in run.results.most_common():
                    print(f"{count:8} {result}")
                print(f"the highest resident memory of a node was {run.peak_bytes // MIB} of {options.mebibytes} MiB")
    print(f"the well-behaved clients had {sum(map(len, load.acknowledged))} writes acknowledged, and none was lost")
    return 0


if __name__ == "__main__":
    sys.exit(main())
