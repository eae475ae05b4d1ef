"""Measures what storing the log costs: at most a tenth of the throughput, and 64 MiB of a node's memory."""

import argparse
import json
import signal
import statistics
import sys
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

from harness.cluster import FIXED_BUFFERS, Cluster
from harness.place import Place
from living import accounts


def measure(options: argparse.Namespace, lag: str) -> tuple[float, float]:
    """Returns the writes per second of a new cluster, and the peak memory of its largest node in MiB."""
    arguments = FIXED_BUFFERS if options.store == "database" else []
    cluster = Cluster(options.raftnode, store=options.store, arguments=arguments, is_steady=False)
    with cluster, ThreadPoolExecutor() as pool:
        place = Place(cluster)
        place.schedule("--log-lag", lag)
        load = ["--duration", options.seconds, "--reads", 0, "--clients", 64, "--keys", 10_000, "--json"]
        run, peak = pool.submit(place.run, "bench", *load), 0
        while wait([run], 0.05).not_done:
            peak = max(peak, *(accounts.figure(node, "status", "RssAnon") for node in cluster.nodes))
        if lag != "off" and (not place.pieces() or place.state()["log"]["failure"] or place.state()["log"]["dropped"]):
            sys.exit(f"the stored log has not kept up: {place.state()['log']}")
        return json.loads(run.result().stdout)["throughput"], peak / 1_024


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--raftnode", type=Path, default=Path(__file__).parents[1] / ".build/release/raftnode")
    parser.add_argument("--store", choices=["database", "memory"], default="database")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=15, help="the length of each measurement")
    # `make bench` also passes the arguments of bench-backup.py.
    options = parser.parse_known_args()[0]
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    ratios, growth = [], []
    print("writes/s without the log      with  ratio  additional memory, MiB")
    for _ in range(options.rounds):
        # With this lag, even a slow cluster stores a piece within the measurement.
        without, stored = measure(options, "off"), measure(options, f"{max(options.seconds, 1):.0f}s")
        ratios.append(stored[0] / without[0])
        growth.append(stored[1] - without[1])
        print(f"{without[0]:24.0f}  {stored[0]:8.0f}  {ratios[-1]:5.2f}  {growth[-1]:22.1f}", flush=True)
    print(f"with the log, the throughput is times {statistics.median(ratios):.2f}, for {max(growth):.0f} MiB")
    sys.exit(statistics.median(ratios) < 0.9 or max(growth) > 64)


if __name__ == "__main__":
    main()
