"""Measures what background jobs cost three nodes, in rounds of the same load without and with the job.

`backup` and `verify` run continuously on filled nodes, under a steady load, and may at most double the clients' p99.
`log` archives the log while clients write as fast as they can, and may cost a tenth of the throughput.
No job may need more than 64 MiB of a node's memory. Exits with status 1 if a job exceeds a limit.
"""

import argparse
import json
import os
import random
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median

from harness.cluster import FIXED_BUFFERS, Cluster, eventually, free_ports
from harness.place import Place
from living import accounts

ROOT = Path(__file__).resolve().parent.parent
MEMORY_MAX = 64
P99_RATIO_MAX = 2.0
THROUGHPUT_RATIO_MIN = 0.9
VERIFY = ("verify", "--patience", 3_600)


@dataclass
class Measurement:
    p99_ms: float
    throughput: float
    # The peak private memory of each node, in MiB.
    memory: list[float]
    # The duration of each run of the job.
    job_seconds: list[float] = field(default_factory=list)


# A measurement without the job, and one with it.
Round = tuple[Measurement, Measurement]


def repeat(place: Place, job: Sequence[object], is_over: threading.Event) -> list[float]:
    """Runs a command again and again, and returns its durations in seconds."""
    durations: list[float] = []
    while job and not is_over.is_set():
        start = time.monotonic()
        place.run(*job)
        durations.append(time.monotonic() - start)
    return durations


def measure(place: Place, load: Sequence[object], job: Sequence[object] = ()) -> Measurement:
    """Runs `raftnode bench`, and repeats the command `job` meanwhile."""
    nodes, is_over = place.cluster.nodes, threading.Event()
    peaks = [0.0] * len(nodes)
    with ThreadPoolExecutor(2) as pool:
        runs = pool.submit(repeat, place, job, is_over)
        bench = pool.submit(place.run, "bench", *load, "--keys", 10_000, "--json")
        bench.add_done_callback(lambda _: is_over.set())
        while not (bench.done() and runs.done()):
            sizes = (accounts.figure(node, "status", "RssAnon") / 1_024 for node in nodes)
            peaks = [max(pair) for pair in zip(peaks, sizes, strict=True)]
            time.sleep(0.02)
    report = json.loads(bench.result().stdout)
    return Measurement(report["latency_us"]["p99"] / 1_000, report["throughput"], peaks, runs.result())


def fill(cluster: Cluster, megabytes: int, value_bytes: int) -> None:
    """Writes random values, which no database can compress."""
    print(f"writing {megabytes} MiB", flush=True)
    values = random.Random(1)
    count, step = (megabytes << 20) // value_bytes, max(1, (1 << 20) // value_bytes)
    with cluster.await_leader().redis() as client:
        for start in range(0, count, step):
            batch = [("SET", f"filling:{n:09}", values.randbytes(value_bytes)) for n in range(start, start + step)]

            def is_written(batch: list[tuple[str, str, bytes]] = batch) -> bool:
                return not any(reply.is_error for reply in client.pipeline(batch))

            eventually("a write succeeds", is_written)


@contextmanager
def object_store() -> Iterator[dict[str, str]]:
    """Runs moto, and yields the variables that lead to it. It has the lowest priority, as if on another host."""
    (port,), program = free_ports(1), ROOT / "Tests/EndToEndTests/Programs/object_store.py"
    command = ["nice", "-n", "19", sys.executable, str(program), "moto", str(port)]
    variables = os.environ | {"AWS_EC2_METADATA_DISABLED": "true"}
    store = subprocess.Popen(command, env=variables, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
    try:
        if not store.stdout or not (words := store.stdout.readline().split()):
            sys.exit("moto didn't start: run 'Scripts/install-python.sh python'")
        threading.Thread(target=store.stdout.read, daemon=True).start()
        yield {
            "AWS_ACCESS_KEY_ID": words[1],
            "AWS_SECRET_ACCESS_KEY": words[2],
            "AWS_ENDPOINT_URL_S3": f"http://127.0.0.1:{port}",
        }
    finally:
        store.kill()
        store.wait()


def new_cluster(options: argparse.Namespace, *arguments: str, environment: dict[str, str] | None = None) -> Cluster:
    words = [*arguments, *(FIXED_BUFFERS if options.store == "database" else [])]
    return Cluster(options.raftnode, store=options.store, arguments=words, environment=environment, is_steady=False)


def steady_load(options: argparse.Namespace, seconds: float) -> list[object]:
    return ["--rate", options.rate, "--duration", options.seconds or seconds, "--reads", 0.5, "--clients", 32]


def backup(options: argparse.Namespace) -> Iterator[Round]:
    with ExitStack() as stack:
        environment = stack.enter_context(object_store()) if options.to == "s3" else None
        cluster = stack.enter_context(new_cluster(options, "--election-timeout", "2", environment=environment))
        fill(cluster, options.megabytes, options.value_bytes or 512 << 10)
        place, load = Place(cluster), steady_load(options, 15)
        destination = "s3://default" if options.to == "s3" else place.address
        place.run("backup", "schedule", destination, "--every", "7d", "--keep", 3)
        eventually("the first backup is complete", lambda: place.state()["last"], 3_600)
        for _ in range(options.rounds or 5):
            yield measure(place, load), measure(place, load, ["backup", "now"])


def verify(options: argparse.Namespace) -> Iterator[Round]:
    with new_cluster(options, "--election-timeout", "2") as cluster:
        fill(cluster, options.megabytes, options.value_bytes or 4_096)
        place, load = Place(cluster), steady_load(options, 35)
        # A restart returns the memory of the filling, which a verification would otherwise reuse unnoticed.
        place.run(*VERIFY)
        for node in cluster.nodes:
            node.stop()
        cluster.start()
        for _ in range(options.rounds or 3):
            yield measure(place, load), measure(place, load, VERIFY)


def log(options: argparse.Namespace) -> Iterator[Round]:
    seconds = options.seconds or 15

    def on_new_cluster(lag: str) -> Measurement:
        with new_cluster(options) as cluster:
            place = Place(cluster)
            place.schedule("--log-lag", lag)
            result = measure(place, ["--duration", seconds, "--reads", 0, "--clients", 64])
            archive = place.state()["log"]
            if lag != "off" and (not place.pieces() or archive["failure"] or archive["dropped"]):
                sys.exit(f"the log archive has not kept up: {archive}")
        # The nodes of two clusters don't correspond, so only the largest counts.
        result.memory = [max(result.memory)]
        return result

    for _ in range(options.rounds or 5):
        # With this lag, even a slow cluster archives a segment within the measurement.
        yield on_new_cluster("off"), on_new_cluster(f"{max(seconds, 1):.0f}s")


JOBS = {job.__name__: job for job in (backup, verify, log)}


def run(name: str, options: argparse.Namespace) -> bool:
    """Prints the rounds of a job, and returns whether it keeps its limits."""
    rounds, growth = [], []
    for calm, busy in JOBS[name](options):
        rounds.append((calm, busy))
        growth.append(max(after - before for before, after in zip(calm.memory, busy.memory, strict=True)))
        runs = f", {len(busy.job_seconds)} runs of {median(busy.job_seconds):.1f} s" if busy.job_seconds else ""
        print(
            f"{name}, round {len(rounds)}: p99 {busy.p99_ms:.2f} ms instead of {calm.p99_ms:.2f}, "
            f"{busy.throughput:.0f} requests/s instead of {calm.throughput:.0f}, {growth[-1]:+.1f} MiB{runs}",
            flush=True,
        )
    if name == "log":
        ratio = median(busy.throughput / calm.throughput for calm, busy in rounds)
        figure, is_fast = "throughput", ratio >= THROUGHPUT_RATIO_MIN
    else:
        ratio = median(busy.p99_ms for _, busy in rounds) / median(calm.p99_ms for calm, _ in rounds)
        figure, is_fast = "p99", ratio <= P99_RATIO_MAX
    print(f"{name}: {ratio:.2f} times the {figure}, and up to {round(max(growth))} MiB more memory", flush=True)
    return is_fast and max(growth) <= MEMORY_MAX


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("jobs", nargs="+", choices=JOBS)
    parser.add_argument("--raftnode", type=Path, default=ROOT / ".build/release/raftnode", help="the executable")
    parser.add_argument("--store", choices=["database", "log", "memory"], default="database")
    parser.add_argument("--to", choices=["file", "s3"], default="file", help="the destination of `backup`; s3 is moto")
    parser.add_argument("--megabytes", type=int, default=1024, help="the data in filled nodes")
    parser.add_argument("--value-bytes", type=int, help="the size of its values: 512 KiB, or 4 KiB for `verify`")
    parser.add_argument("--rounds", type=int, help="5, or 3 for `verify`")
    parser.add_argument("--seconds", type=float, help="the length of each measurement: 15, or 35 for `verify`")
    parser.add_argument("--rate", type=int, default=500, help="requests per second of the steady load, half writes")
    options = parser.parse_args()
    if options.store == "memory" and "verify" in options.jobs:
        parser.error("`verify` restarts the nodes, so it needs --store database or log")
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    results = [run(name, options) for name in options.jobs]
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
