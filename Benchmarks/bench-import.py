"""Compares `raftnode import` with `redis-cli --pipe`, each with the same data and three new nodes with databases.

It ends with status 1 if the import is slower, or takes 256 MiB of memory.
"""

import argparse
import os
import statistics
import subprocess
import sys
import time
from pathlib import Path

from harness.cluster import Cluster
from harness.redis_server import RedisServer
from importing.bulk import commands


def processor_seconds(cluster: Cluster) -> float:
    """The processor time of all nodes so far."""
    lines = [Path(f"/proc/{node.process.pid}/stat").read_text() for node in cluster.nodes if node.process]
    return sum(int(ticks) for line in lines for ticks in line.rsplit(")")[-1].split()[11:13]) / os.sysconf("SC_CLK_TCK")


def timed(command: list[str], source: Path) -> tuple[float, float]:
    """Returns the seconds that a command takes, and its peak memory in MiB."""
    start = time.monotonic()
    with source.open("rb") as stdin, subprocess.Popen(command, stdin=stdin, stdout=subprocess.DEVNULL) as process:
        _, status, usage = os.wait4(process.pid, 0)
    if status:
        sys.exit(f"{command[0]} has failed")
    return time.monotonic() - start, usage.ru_maxrss / 1_024


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("raftnode", help="the executable")
    parser.add_argument("--mebibytes", type=int, default=1_024, help="the size of the values together")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    results: dict[str, list[tuple[float, float]]] = {"redis-cli --pipe": [], "raftnode import": []}
    with RedisServer() as server:
        requests, keys = server.folder / "requests", 0
        with requests.open("wb") as file:
            for words in commands(options.mebibytes << 20):
                file.write(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words))
                keys += 1
        timed(["redis-cli", "-p", str(server.port), "--pipe"], requests)
        dump = server.save()
        server.client().insist("FLUSHALL")
        for _ in range(options.rounds):
            for name, found in results.items():
                with Cluster(options.raftnode, 3, is_steady=False) as cluster:
                    node = cluster.await_leader()
                    pipe = ["redis-cli", "-p", str(node.port), "--pipe", "--pipe-timeout", "0"]
                    load = [options.raftnode, "import", str(dump), "--ip", node.address, "--patience", "120"]
                    found.append(timed(load if name == "raftnode import" else pipe, requests))
                    print(f"{name}: {found[-1][0]:.1f} s; nodes used {processor_seconds(cluster):.1f} s", flush=True)
                    if int(node.redis().insist("DBSIZE").text) != keys:
                        sys.exit(f"{name} has lost keys")
    piped, imported = (statistics.median(seconds for seconds, _ in found) for found in results.values())
    memory = max(mebibytes for _, mebibytes in results["raftnode import"])
    print(f"{options.mebibytes} MiB in {keys} keys, median of {options.rounds} rounds")
    print(f"redis-cli --pipe  {piped:.1f} s")
    print(f"raftnode import   {imported:.1f} s, {piped / imported:.2f} times as fast, peak memory {memory:.0f} MiB")
    sys.exit(imported > piped or memory >= 256)


if __name__ == "__main__":
    main()
