"""Sends legal, memory-hungry traffic to three nodes under `ulimit -d`, while followers restart and backups run.

It fails if a node crashes or closes a connection without a reply, if the well-behaved clients lose a write or aren't
served, or if the components in `INFO memory` explain too little of the resident memory."""

import argparse
import os
import random
import re
import shlex
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter, deque
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from harness.cluster import Cluster, NeverHappened, Node, with_memory
from harness.load import Load
from hungry_traffic import Traffic

MIB = 1 << 20
UNANSWERED = "closed without a reply"
# Twice the default request timeout.
PAUSE_SECONDS_MAX = 20
EXPLAINED_MIN = 0.8


class Run:
    def __init__(self, cluster: Cluster, load: Load, options: argparse.Namespace, slow_disk: Path) -> None:
        self.cluster = cluster
        self.load = load
        self.options = options
        self.slow_disk = slow_disk
        self.results: Counter[str] = Counter()
        self.peak_bytes = 0
        self.explained: list[float] = []
        self.samples: dict[Node, deque[str]] = {node: deque(maxlen=8) for node in cluster.nodes}
        self.longest_pause = 0.0
        self.restarts = 0
        self.restarting: Node | None = None
        self.is_over = threading.Event()
        self.lock = threading.Lock()

    def be_hungry(self, number: int) -> None:
        traffic = Traffic(self.options.seed, number, self.options.value_mebibytes * MIB)
        while not self.is_over.wait(0.05):
            node = traffic.chance.choice([node for node in self.cluster.nodes if node is not self.restarting])
            process, results = node.process, []
            try:
                for result in traffic.send(node):
                    results.append(result)
            except OSError as error:
                was_killed = node is self.restarting or node.process is not process
                results.append("the node was killed" if was_killed else f"{UNANSWERED}: {type(error).__name__}")
                if not was_killed:
                    self.explain(f"{node.address}: {results[-2:]}")
            with self.lock:
                self.results.update(results)

    def explain(self, event: str) -> None:
        """Prints an event with the state of each node, which is long gone when the run ends."""
        lines = [f"{time.strftime('%X')} {event}"]
        for node in self.cluster.nodes:
            lines.append(f"  {node.address}{', slow disk' if node.environment.get('LD_PRELOAD') else ''}")
            lines += [f"    {line}" for line in [*node.log.splitlines()[-5:], *list(self.samples[node])[-1:]]]
        print(*lines, sep="\n", flush=True)

    def follow_writes(self) -> None:
        count, since = 0, time.monotonic()
        while not self.is_over.wait(0.05):
            self.longest_pause = max(self.longest_pause, time.monotonic() - since)
            if (latest := sum(map(len, self.load.acknowledged))) > count:
                if time.monotonic() - since > PAUSE_SECONDS_MAX / 2:
                    self.explain(f"writes paused for {time.monotonic() - since:.1f} s")
                count, since = latest, time.monotonic()

    def follow_components(self, node: Node) -> None:
        while not self.is_over.wait(0.25):
            with suppress(OSError), node.redis(60) as client:
                text = client.call("INFO", "memory").text.decode()
                sizes = {name: int(size) for name, size in re.findall(r"(?:raft_mem|used_memory)_(\w+):(\d+)\r", text)}
                if "other" in sizes:
                    self.explained.append(1 - sizes["other"] / sizes["rss"])
                    large = (f"{name} {size // MIB}" for name, size in sizes.items() if size >= 4 * MIB)
                    self.samples[node].append(f"{time.strftime('%X')} {', '.join(large)}")

    def describe_crash(self, node: Node) -> str:
        report = re.search(r"(Fatal error|terminate called).*?(?=\n\nRegisters|\Z)", node.log, re.DOTALL)
        heading = f"{node.address} crashed with status {node.await_end()}; its last sizes in MiB:"
        return "\n".join([heading, *self.samples[node], report[0] if report else ""])

    def watch(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            for node in self.cluster.nodes:
                if not node.process:
                    continue
                if not node.is_running:
                    raise NeverHappened(self.describe_crash(node))
                with suppress(OSError):
                    status = Path(f"/proc/{node.process.pid}/status").read_text()
                    for kibibytes in re.findall(r"VmHWM:\s*(\d+)", status):
                        self.peak_bytes = max(self.peak_bytes, 1_024 * int(kibibytes))
            time.sleep(0.2)

    def restart_follower(self) -> None:
        """An in-memory node returns empty, so the others must be complete before it stops."""
        if not self.cluster.is_settled():
            return
        leader = self.cluster.await_leader()
        node = random.choice([node for node in self.cluster.nodes if node is not leader])
        # A majority of slow disks would hold up all clients, whatever the memory.
        are_others_fast = not any(other.environment.get("LD_PRELOAD") for other in self.cluster.nodes if other != node)
        self.restart(node, has_slow_disk=random.random() < 0.3 and are_others_fast)

    def restart(self, node: Node, has_slow_disk: bool) -> None:
        self.restarting = node
        node.kill()
        node.process = None
        for path in node.volume.rglob("*.sst"):
            with path.open("rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        self.watch(5)
        node.environment["LD_PRELOAD"] = str(self.slow_disk) if has_slow_disk else ""
        logged = len(node.log)
        node.start()
        while "listens at" not in node.log[logged:]:
            self.watch(0.2)
        self.watch(3)
        self.restarting = None
        self.restarts += 1

    def repair_disks(self) -> None:
        """A slow disk can leave a node many minutes behind, and the final check needs its data."""
        for node in self.cluster.nodes:
            if node.environment.get("LD_PRELOAD") and self.options.store == "database":
                self.restart(node, has_slow_disk=False)

    def during_traffic(self, action: Callable[[], None]) -> None:
        threads = [threading.Thread(target=self.be_hungry, args=(n,), daemon=True) for n in range(self.options.clients)]
        threads += [threading.Thread(target=self.follow_components, args=(n,), daemon=True) for n in self.cluster.nodes]
        threads.append(threading.Thread(target=self.follow_writes, daemon=True))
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
            if left > 45:
                self.restart_follower()

    def report(self) -> list[str]:
        """Prints the results, and returns the promises that were broken."""
        for result, count in self.results.most_common():
            print(f"{count:8} {result}")
        explained = statistics.mean(self.explained or [0])
        print(f"{self.restarts} restarts; a node's peak was {self.peak_bytes // MIB} of {self.options.mebibytes} MiB")
        print(f"the components explained {explained:.0%} of the resident memory, over {len(self.explained)} samples")
        writes = sum(map(len, self.load.acknowledged))
        print(f"well-behaved clients had {writes} writes acknowledged, with pauses up to {self.longest_pause:.1f} s")
        checks = {
            "a connection was closed without a reply": any(kind.startswith(UNANSWERED) for kind in self.results),
            "the well-behaved clients weren't served": self.longest_pause > PAUSE_SECONDS_MAX,
            "a node exceeded its memory": self.options.container and self.peak_bytes > self.options.mebibytes * MIB,
            "the components explain too little": explained < EXPLAINED_MIN,
        }
        return [problem for problem, is_present in checks.items() if is_present]


def in_container(executable: Path, mebibytes: int, directory: Path) -> Path:
    """Returns a script that shows the executable a cgroup's limit, in a mount namespace of its own.

    The node then sets up its allocator as in a container. Nothing enforces that limit, so the run checks the peak."""
    group = "/sys/fs/cgroup"
    steps = f'mount -t tmpfs limits {group} && echo {mebibytes * MIB} >{group}/memory.max && exec "$@"'
    command = ["unshare", "--map-root-user", "--mount", "sh", "-c", steps, "sh", str(executable)]
    path = directory / "raftnode"
    path.write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
    path.chmod(0o755)
    return path


def value_limit(mebibytes: int) -> int:
    """Returns the size of the longest value, in MiB, that `raftnode status` advises for a node's memory."""
    return min(max((mebibytes - 192) // 13, 1), 64)


def limits(mebibytes: int) -> list[str]:
    shares = {"work-memory-limit": 8, "reply-limit": 4, "proto-max-bulk-len": 1, "value-bytes-max": 1}
    return [f"--{name}={count * value_limit(mebibytes)}MiB" for name, count in shares.items() if mebibytes < 1_024]


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("executable", type=lambda name: Path(name).resolve())
    parser.add_argument("--seconds", type=int, default=600)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--store", choices=["database", "log", "memory"], default="database")
    parser.add_argument("--mebibytes", type=int, default=1_024, help="the memory of each node")
    parser.add_argument("--value-mebibytes", type=int, help="the size of the longest value; by default, the limit")
    parser.add_argument("--clients", type=int, default=8)
    parser.add_argument("--container", action="store_true", help="limit resident memory as a cgroup does, not ulimit")
    options = parser.parse_args()
    options.value_mebibytes = options.value_mebibytes or value_limit(options.mebibytes)
    return options


def main() -> int:
    options = parse_options()
    random.seed(options.seed)
    with tempfile.TemporaryDirectory(prefix="raftnode-") as name:
        directory = Path(name)
        limited = in_container if options.container else with_memory
        executable, slow_disk = limited(options.executable, options.mebibytes, directory), directory / "slow.so"
        source = Path(__file__).parents[3] / "Benchmarks/sizes/slow_disk.c"
        subprocess.run(["clang", "-shared", "-fPIC", "-o", slow_disk, source], check=True)
        arguments = ["--election-timeout", "3", *limits(options.mebibytes)]
        with Cluster(executable, store=options.store, arguments=arguments) as cluster:
            (directory / "backups").mkdir()
            schedule = ["backup", "schedule", f"file://{directory}/backups", "--every", "1m", "--keep", "3"]
            address = cluster.await_leader().address
            subprocess.run([options.executable, *schedule, "--ip", address], check=True, stdout=subprocess.DEVNULL)
            run = Run(cluster, Load(cluster), options, slow_disk)
            try:
                with run.load:
                    run.during_traffic(run.disturb)
                run.watch(1)
                run.repair_disks()
                for node in cluster.nodes:
                    node.await_ready()
                    run.load.check_writes(node)
            finally:
                problems = run.report()
            if problems:
                raise NeverHappened("; ".join(problems))
    print("no node crashed, and no acknowledged write was lost")
    return 0


if __name__ == "__main__":
    sys.exit(main())
