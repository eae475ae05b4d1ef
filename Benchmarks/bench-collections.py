"""Compares the memory of small collections on one memory node with that on Redis. Exits with 1 if a kind needs more
than 1.2 times as much."""

import argparse
import re
import sys

from harness.clients import RedisClient
from harness.cluster import Cluster
from harness.redis_server import RedisServer, insist_all

RATIO_MAX = 1.2
# The keys that fill a node's buffers and its history of changes, which don't grow with the data.
WARM_KEYS = 100_000
KINDS = {
    "a hash of 8 fields": ("HSET", " ".join(f"field{n} value{n}" for n in range(8))),
    "a set of 10 numbers": ("SADD", " ".join(str(1_000 * n) for n in range(10))),
    "a sorted set of 10": ("ZADD", " ".join(f"{n} member{n}" for n in range(10))),
    "a list of 10": ("RPUSH", " ".join(f"element{n}" for n in range(10))),
}


def resident_bytes(pid: int) -> int:
    with open(f"/proc/{pid}/status") as status:
        return 1024 * int(re.findall(r"RssAnon:\s*(\d+)", status.read())[0])


def bytes_per_key(client: RedisClient, kind: str, keys: int) -> float:
    """Returns the growth of a server's resident memory for each further key."""
    command, members = KINDS[kind]
    pid = int(re.findall(rb"process_id:(\d+)", client.insist("INFO", "server").text)[0])
    sizes = []
    for numbers in (range(WARM_KEYS), range(WARM_KEYS, WARM_KEYS + keys)):
        for start in range(0, len(numbers), 500):
            # Ascending names would fill the pages of a tree better than real ones do.
            names = (f"key:{number * 2_654_435_761 % 2**32:010}" for number in numbers[start : start + 500])
            insist_all(client, [[command, name, *members.split()] for name in names])
        sizes.append(resident_bytes(pid))
    return (sizes[1] - sizes[0]) / keys


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("executable")
    parser.add_argument("--server", default="redis-server", help="the Redis or Valkey to compare with")
    parser.add_argument("--keys", type=int, default=1_000_000, help="of each kind")
    options = parser.parse_args()
    if options.keys < 1:
        parser.error("--keys must be at least 1")
    print("| bytes for each key | raftnode | its `MEMORY USAGE` | Redis | ratio |\n|---|---|---|---|---|")
    ratios = []
    for kind in KINDS:
        with Cluster(options.executable, 1, store="memory") as cluster, cluster.nodes[0].redis() as client:
            own = bytes_per_key(client, kind, options.keys)
            reported = int(client.insist("MEMORY", "USAGE", f"key:{0:010}").text)
        with RedisServer(options.server) as server, server.client() as client:
            other = bytes_per_key(client, kind, options.keys)
        ratios.append(own / max(other, 1))
        print(f"| {kind} | {own:.0f} | {reported} | {other:.0f} | {ratios[-1]:.2f} |", flush=True)
    return 1 if max(ratios) > RATIO_MAX else 0


if __name__ == "__main__":
    sys.exit(main())
