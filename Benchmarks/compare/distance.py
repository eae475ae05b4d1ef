"""Measures latency and failover with slow syncs and long links, beside etcd. Exits with 1 if a target is missed."""

import argparse
import os
import re
import signal
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import median

import load
import packages
import servers
from harness.links import SlowLink

SYNC_MS, NEAR_MS, FAR_MS = 2, 1, 50
SLOW_SYNC = f"{packages.BUILT}/slow_sync"
PAGE = Path(packages.REPOSITORY, "Docs/operating/distance.md")
WRITE = "write at the leader"
LATENCIES = {WRITE: ("leader", 0), "write at a follower": ("follower", 0), "read at the leader": ("leader", 1)}
# The time in seconds for which a pause is watched. An election of etcd begins after up to two.
WATCHED = {"raftnode": 2.0, "etcd": 4.0}
Figures = dict[tuple[int, str], dict[str, float]]


@contextmanager
def cluster(system: str, raftnode: str, round_trip: int) -> Iterator[servers.Server]:
    """Runs three nodes that reach each other through relays. Clients reach them directly."""
    server = servers.Etcd() if system == "etcd" else servers.Raftnode(raftnode, "database")
    relays = {port: servers.free_port() for port in (server.peer_ports if system == "etcd" else server.ports)}
    direct = server.command

    def command(number: int) -> list[str]:
        words = direct(number)
        for place, option in enumerate(words[:-1]):
            if option in ("--ip", "--peers", "--initial-advertise-peer-urls", "--initial-cluster"):
                words[place + 1] = re.sub(r":(\d+)", lambda port: f":{relays[int(port[1])]}", words[place + 1])
        listen = [] if system == "etcd" else ["--listen", server.addresses()[number]]
        return [SLOW_SYNC, str(SYNC_MS), *words, *listen]

    def leader() -> int | None:
        return next((each for each in range(3) if server.ask(each, {"type": "status"})["role"] == "leader"), None)

    server.command = command
    if system == "raftnode":
        server.leader = leader
    os.rmdir(server.root)
    server.root = tempfile.mkdtemp(prefix="distance-", dir="/dev/shm")
    with ExitStack() as stack:
        for port, relay in relays.items():
            stack.callback(SlowLink(relay, port, round_trip).close)
        stack.enter_context(server).await_all()
        yield server


def latency(server: servers.Server, loads: load.Loads, where: str, reads: int) -> float:
    result = loads.run(server, {"clients": 1, "keys": 100, "value-bytes": 100, "reads": reads}, where)
    if result["failed"] or not result["succeeded"]:
        raise servers.Failed(f"requests to {server.name} failed: {result['errors']}")
    return float(result["latency_us"]["p50"]) / 1000


def pause(server: servers.Server, loads: load.Loads, blow: signal.Signals) -> float:
    """Returns the longest time without a write after the leader gets a signal, or infinity if it didn't end."""
    leader, seconds = server.await_leader(), WATCHED[server.name]
    # etcd loses the writes that it has forwarded to a dead leader, so its clients must give up early.
    options = {"clients": 4, "keys": 100, "duration": seconds, "timeout": 0.25 if server.name == "etcd" else 10}
    with loads.begin(server, options, [each for n, each in enumerate(server.addresses()) if n != leader]) as writers:
        time.sleep(loads.warmup + 0.4)
        server.processes[leader].send_signal(blow)
        gap = float(loads.end(writers)["longest_gap_ms"])
    server.kill(leader)
    server.start_node(leader)
    server.await_all()
    if server.user:
        server.log_in(server.user, [leader])
    return gap if gap < 1000 * (seconds - 0.4) else float("inf")


def measure(raftnode: str, repeats: int) -> Figures:
    loads = load.Loads(raftnode, packages.etcd_client(), 0.7 * repeats, 0.2)
    packages.run([packages.find("gcc"), "-O2", "-pthread", "-o", SLOW_SYNC, "slow_sync.c"], packages.HERE, os.environ)
    figures: Figures = {}
    for round_trip in (NEAR_MS, FAR_MS):
        for system in WATCHED:
            print(f"{system} with round trips of {round_trip} ms", flush=True)
            with cluster(system, raftnode, round_trip) as server:
                rows = {title: latency(server, loads, *how) for title, how in LATENCIES.items()}
                for blow in (signal.SIGKILL, signal.SIGSTOP):
                    pauses = [pause(server, loads, blow) for _ in range(repeats)]
                    rows[f"pause after {blow.name} of the leader"] = median(pauses)
                figures[round_trip, system] = rows
    return figures


def table(figures: Figures) -> str:
    def cell(value: float) -> str:
        return "longer than watched" if value == float("inf") else f"{value:,.{int(value < 10)}f} ms"

    rows = [["", *(f"{system}, round trip of {round_trip} ms" for round_trip, system in figures)], ["---"] * 5]
    rows += [[title, *(cell(column[title]) for column in figures.values())] for title in figures[NEAR_MS, "etcd"]]
    return "".join(f"| {' | '.join(row)} |\n" for row in rows)


def main() -> None:
    parser = argparse.ArgumentParser(prog="make bench WHAT=distance", description=__doc__)
    parser.add_argument("--raftnode", default=".build/release/raftnode", help="the executable")
    extent = parser.add_mutually_exclusive_group()
    extent.add_argument("--quick", action="store_true", help="one failure of each kind, not three")
    extent.add_argument("--record", action="store_true", help="write the figures into the manual")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    try:
        packages.install([("etcd", "etcd-server"), *packages.GCC])
        figures = measure(os.path.abspath(options.raftnode), 1 if options.quick else 3)
    except (servers.Failed, packages.Missing) as error:
        sys.exit(str(error))
    print(table(figures))
    if options.record:
        text = f"On {os.cpu_count()} processors, which nodes, relays and clients share:\n\n{table(figures)}"
        PAGE.write_text(re.sub(r"(?s)(<!-- distance:.*?\n).*(<!-- end of)", rf"\1{text}\2", PAGE.read_text()))
    limits = {NEAR_MS: figures[NEAR_MS, "etcd"][WRITE], FAR_MS: 1.3 * (FAR_MS + SYNC_MS)}
    taken = {round_trip: figures[round_trip, "raftnode"][WRITE] for round_trip in limits}
    for round_trip, limit in limits.items():
        print(f"a {WRITE} at {round_trip} ms takes {taken[round_trip]:.2f} ms; the target is at most {limit:.2f} ms")
    sys.exit(any(taken[round_trip] > limit for round_trip, limit in limits.items()))


if __name__ == "__main__":
    main()
