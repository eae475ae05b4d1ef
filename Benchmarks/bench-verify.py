"""Measures what checks of the data cost a cluster: the memory of its nodes, and the latency of clients.

Fills three nodes with databases, and puts a steady load on them, alternating between no checks and continuous ones.
Exits with status 1 if a check needs more than 64 MiB of additional memory, or more than doubles the clients' p99.
"""

import argparse
import json
import random
import signal
import statistics
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from harness.cluster import FIXED_BUFFERS, Cluster, Node, eventually

ROOT = Path(__file__).resolve().parent.parent
MEMORY_MAX = 64
RATIO_MAX = 2.0


@dataclass
class Measurement:
    p99_ms: float
    # The peak private memory of each node, in MiB.
    memory: list[float]


def command(cluster: Cluster, *words: object) -> str:
    addresses = ",".join(node.address for node in cluster.nodes)
    line = [str(cluster.nodes[0].executable), *map(str, words), "--ip", addresses]
    ended = subprocess.run(line, capture_output=True, text=True, check=False)
    if ended.returncode:
        raise RuntimeError(f"{words[0]} ended with status {ended.returncode}: {ended.stdout}{ended.stderr}")
    return ended.stdout


def fill(cluster: Cluster, megabytes: int, value_bytes: int) -> None:
    """Writes random values, which no database can compress."""
    values = random.Random(1)
    count, step = (megabytes << 20) // value_bytes, max(1, (1 << 20) // value_bytes)
    with cluster.await_leader().redis() as client:
        for start in range(0, count, step):
            batch = [("SET", f"filling:{n:09}", values.randbytes(value_bytes)) for n in range(start, start + step)]

            def is_written(batch: list[tuple[str, str, bytes]] = batch) -> bool:
                return not any(reply.is_error for reply in client.pipeline(batch))

            eventually("a write succeeds", is_written)


def private_memory(node: Node) -> float:
    lines = Path(f"/proc/{node.process.pid if node.process else 0}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("RssAnon:")) / 1024


def measure(cluster: Cluster, rate: int, seconds: float) -> Measurement:
    load = ["--rate", rate, "--duration", seconds, "--reads", 0.5, "--clients", 32, "--keys", 10_000, "--json"]
    peaks = [0.0] * len(cluster.nodes)
    with ThreadPoolExecutor(1) as pool:
        bench = pool.submit(command, cluster, "bench", *load)
        while not bench.done():
            peaks = [max(peak, private_memory(node)) for peak, node in zip(peaks, cluster.nodes, strict=True)]
            time.sleep(0.02)
    return Measurement(json.loads(bench.result())["latency_us"]["p99"] / 1_000, peaks)


def verify_until(cluster: Cluster, is_over: threading.Event) -> list[float]:
    """Runs one check after another, and returns their durations in seconds."""
    durations: list[float] = []
    while not is_over.is_set():
        start = time.monotonic()
        command(cluster, "verify", "--patience", 3_600)
        durations.append(time.monotonic() - start)
    return durations


def run(cluster: Cluster, options: argparse.Namespace) -> bool:
    print(f"writing {options.megabytes} MiB", flush=True)
    fill(cluster, options.megabytes, options.value_bytes)
    # A restart returns the memory of the filling, which a check would otherwise reuse unnoticed.
    command(cluster, "verify", "--patience", 3_600)
    for node in cluster.nodes:
        node.stop()
    cluster.start()
    print("round  p99 without  with, ms  ratio  check, s  additional memory, MiB", flush=True)
    without, during, growth = [], [], []
    for number in range(1, options.rounds + 1):
        calm = measure(cluster, options.rate, options.seconds)
        is_over = threading.Event()
        with ThreadPoolExecutor(1) as pool:
            checks = pool.submit(verify_until, cluster, is_over)
            try:
                busy = measure(cluster, options.rate, options.seconds)
            finally:
                is_over.set()
        without.append(calm.p99_ms)
        during.append(busy.p99_ms)
        growth.append(max(after - before for before, after in zip(calm.memory, busy.memory, strict=True)))
        print(
            f"{number:5}  {calm.p99_ms:11.2f}  {busy.p99_ms:8.2f}  {busy.p99_ms / calm.p99_ms:5.2f}"
            f"  {statistics.median(checks.result()):8.1f}  {growth[-1]:22.1f}",
            flush=True,
        )
    ratio = statistics.median(during) / statistics.median(without)
    print(f"a check of {options.megabytes} MiB takes {max(growth):.0f} MiB of memory, and p99 times {ratio:.2f}")
    return max(growth) <= MEMORY_MAX and ratio <= RATIO_MAX


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--raftnode", type=Path, default=ROOT / ".build/release/raftnode", help="the executable")
    parser.add_argument("--megabytes", type=int, default=1024, help="data in the cluster")
    parser.add_argument("--value-bytes", type=int, default=4096, help="size of each value")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=35, help="length of each measurement")
    parser.add_argument("--rate", type=int, default=500, help="requests of clients in a second, half of them writes")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    with Cluster(options.raftnode, arguments=["--election-timeout", "2", *FIXED_BUFFERS]) as cluster:
        is_good = run(cluster, options)
    sys.exit(not is_good)


if __name__ == "__main__":
    main()
