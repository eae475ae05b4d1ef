"""Measures a switch of sites, and what a standby costs the active site. Fails if the nodes miss a target."""

import argparse
import multiprocessing
import signal
import statistics
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "Tests/Tools"))

from harness.clients import RedisClient, Word
from harness.sites import TwoSites
from switching import switch_and_return

ROUND_TRIP_MS = 60
REQUESTS, ROUNDS, IDLE_SECONDS = 1_000, 5, 5
VALUE = "v" * 100
CONDITIONS = ("on loopback", "healthy", "frozen", "cut off")
COMMANDS = ("SET", "GET", "SUBSCRIBE")


def latency(port: int, name: str) -> float:
    """Returns the p99 of one client's requests in milliseconds."""
    times = []
    with RedisClient(port) as client:
        for number in range(REQUESTS):
            arguments: dict[str, list[Word]] = {"SET": ["key", VALUE], "GET": ["key"], "SUBSCRIBE": [number]}
            began = time.perf_counter()
            client.insist(name, *arguments[name])
            times.append(time.perf_counter() - began)
    return 1_000 * statistics.quantiles(times, n=100)[98]


@contextmanager
def standby(sites: TwoSites, condition: str) -> Iterator[None]:
    processes = [node.process for node in sites.sites["west"] if node.process and condition == "frozen"]
    sites.link.round_trip_ms = 0 if condition == "on loopback" else ROUND_TRIP_MS
    sites.link.is_cut = condition == "cut off"
    for process in processes:
        process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        sites.link.is_cut = False
        for process in processes:
            process.send_signal(signal.SIGCONT)
    sites.await_standby()


def latencies(sites: TwoSites) -> bool:
    found: dict[tuple[str, str], list[float]] = {(each, name): [] for each in CONDITIONS for name in COMMANDS}
    port = sites.leader.port
    # The relays are threads of this process, so the client gets another one.
    with multiprocessing.get_context("spawn").Pool(1) as pool:
        for _ in range(ROUNDS):
            for condition, name in found:
                with standby(sites, condition):
                    found[condition, name].append(pool.apply(latency, (port, name)))
        print("p99 at the leader in ms, as median (lowest to highest), with a standby that is")
        for condition in CONDITIONS:
            rows = [found[condition, name] for name in COMMANDS]
            cells = [f"{statistics.median(row):.2f} ({min(row):.2f} to {max(row):.2f})" for row in rows]
            print(f"  {condition:12}", *(f"{name} {cell:24}" for name, cell in zip(COMMANDS, cells, strict=True)))
        before = sites.link.bytes
        time.sleep(IDLE_SECONDS)
        idle = (sites.link.bytes - before) / IDLE_SECONDS
        print(f"bytes that cross the link, in both directions: {idle:.0f} in an idle second")
        for name in COMMANDS[:2]:
            before, began = sites.link.bytes, time.monotonic()
            pool.apply(latency, (port, name))
            time.sleep(2 * ROUND_TRIP_MS / 1_000)
            further = sites.link.bytes - before - idle * (time.monotonic() - began)
            print(f"  {further / REQUESTS:.0f} more for each {name}")
    return all(statistics.median(row) <= max(found[CONDITIONS[0], name]) for (_, name), row in found.items())


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("raftnode")
    with TwoSites(parser.parse_args().raftnode, ROUND_TRIP_MS, is_steady=False) as sites:
        pauses = switch_and_return(sites, ["celery", "sidekiq"], rounds=3)
        print("no write or job is lost; the longest pause at a switch, as median (highest):")
        for name, row in pauses.items():
            print(f"  redis-py with {name:8} {statistics.median(row):.2f} s ({max(row):.2f})")
        is_unaffected = latencies(sites)
    return 0 if is_unaffected and max(pauses["Sentinel"]) < 1 else 1


if __name__ == "__main__":
    sys.exit(main())
