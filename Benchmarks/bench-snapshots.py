"""Measures the snapshots and the starts of three nodes with the store log, which hold millions of keys.

Clients write under a steady load, in windows of a second. Those in which a node writes a snapshot may have twice the
p99 of the others. Snapshots may write as much as the log, and no node may exceed its --memory-limit. A start after a
clean stop may take five seconds. Exits with status 1 if a figure exceeds its limit.
"""

import argparse
import json
import random
import signal
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from statistics import median

from harness.cluster import Cluster, Node, eventually
from harness.place import Place
from living import accounts

P99_RATIO_MAX = 2.0
START_SECONDS_MAX = 5.0
# The length from which a node begins the next file of its log.
SEGMENT_BYTES = 8 << 20


class Files:
    """Follows what a node writes. Its files only grow until it removes them."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self.snapshots: dict[Path, int] = {}
        self.grew_at = 0.0

    def look(self) -> None:
        for path, size in self.node.file_sizes("*/snapshots/*.chunks").items():
            if size > self.snapshots.get(path, 0):
                self.snapshots[path], self.grew_at = size, time.monotonic()

    @property
    def log_bytes(self) -> int:
        newest = max(int(path.stem) for path in self.node.file_sizes("*/consensus/*.segment"))
        return (newest - 1) * SEGMENT_BYTES


@contextmanager
def following(cluster: Cluster) -> Iterator[list[Files]]:
    files, is_over = [Files(node) for node in cluster.nodes], threading.Event()

    def follow() -> None:
        while not is_over.wait(0.05):
            for each in files:
                each.look()

    thread = threading.Thread(target=follow)
    thread.start()
    try:
        yield files
    finally:
        is_over.set()
        thread.join()


def fill(cluster: Cluster, keys: int, value_bytes: int) -> None:
    values = random.Random(1)
    with cluster.await_leader().redis() as client:
        for start in range(0, keys, 2_000):
            numbers = range(start, min(start + 2_000, keys))
            batch = [("SET", f"filling:{number:09}", values.randbytes(value_bytes)) for number in numbers]

            def is_written(batch: list[tuple[str, str, bytes]] = batch) -> bool:
                return not any(reply.is_error for reply in client.pipeline(batch))

            eventually("a write succeeds", is_written)


def windows(cluster: Cluster, files: list[Files], options: argparse.Namespace) -> tuple[list[float], list[float]]:
    """Writes until each node has taken its snapshots. Returns the p99 in ms of the windows without and with one."""
    calm: list[float] = []
    busy: list[float] = []
    goals = [len(each.snapshots) + options.snapshots for each in files]
    load = ["--rate", options.rate, "--duration", 1, "--reads", 0, "--clients", 32, "--value-bytes", 1_000]
    place, is_busy = Place(cluster), True
    while is_busy or any(len(each.snapshots) < goal for each, goal in zip(files, goals, strict=True)):
        start = time.monotonic()
        report = json.loads(place.run("bench", *load, "--keys", 10_000, "--json").stdout)
        is_busy = any(each.grew_at > start for each in files)
        (busy if is_busy else calm).append(report["latency_us"]["p99"] / 1_000)
    return calm, busy


def start_seconds(node: Node) -> float:
    start = time.monotonic()
    node.start()
    node.await_ready()
    return time.monotonic() - start


def peak_mebibytes(cluster: Cluster) -> int:
    return int(max(accounts.figure(node, "status", "VmHWM") for node in cluster.nodes)) >> 10


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("raftnode", type=Path)
    parser.add_argument("--keys", type=int, default=3_000_000)
    parser.add_argument("--value-bytes", type=int, default=100, help="the size of their values")
    parser.add_argument("--memory-limit", type=int, default=2_560, help="that of each node, in MiB")
    parser.add_argument("--rate", type=int, default=10_000, help="writes per second, of 1,000 bytes each")
    parser.add_argument("--snapshots", type=int, default=2, help="the number that each node takes under that load")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    with Cluster(options.raftnode, store=None, arguments=["--memory-limit", f"{options.memory_limit}MiB"]) as cluster:
        with following(cluster) as files:
            fill(cluster, options.keys, options.value_bytes)
            print(f"{options.keys} keys take {cluster.nodes[0].status()['data_bytes'] >> 20} MiB", flush=True)
            calm, busy = windows(cluster, files, options)
        ratio = median(busy) / median(calm)
        print(
            f"p99 of writes: {median(busy):.2f} ms in {len(busy)} windows with a snapshot (at most {max(busy):.2f}), "
            f"{median(calm):.2f} ms in {len(calm)} without (at most {max(calm):.2f}): {ratio:.2f} times as much"
        )
        share = max(sum(each.snapshots.values()) / max(each.log_bytes, 1) for each in files)
        print(f"snapshots have written up to {share:.2f} times as much as the log", flush=True)

        peak, starts = peak_mebibytes(cluster), []
        for node in cluster.nodes:
            node.kill()
            print(f"{node.address} starts in {start_seconds(node):.1f} s after a crash", flush=True)
        peak = max(peak, peak_mebibytes(cluster))
        for node in cluster.nodes:
            start = time.monotonic()
            node.stop()
            stopping = time.monotonic() - start
            starts.append(start_seconds(node))
            print(f"{node.address} stops in {stopping:.1f} s, and then starts in {starts[-1]:.1f} s", flush=True)
        print(f"the peak memory of a node is {peak} of {options.memory_limit} MiB")
    sys.exit(ratio > P99_RATIO_MAX or share > 1 or peak > options.memory_limit or max(starts) > START_SECONDS_MAX)


if __name__ == "__main__":
    main()
