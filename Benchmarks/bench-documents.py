"""Measures a change to one field of a document beside a SET of all of it, and how that cost grows with the document.
It also measures a SET with versions beside one without.

A cost is the processor time of all nodes for one request. Exits with 1 if a target is missed."""

import argparse
import json
import random
import sys
import time
from collections.abc import Callable, Iterator
from statistics import median

from harness.clients import Command, RedisClient
from harness.cluster import Cluster
from harness.redis_server import insist_all
from sizes.loads import Cost, Row, usage

ROUNDS = 3
KEPT_VERSIONS = 20
# The field in the middle, so that a search from either end covers half of the document.
PATH = "$.service.pool.size"
Request = Callable[[str], Command]


def document(size: int) -> str:
    """Returns settings of about a size, with short names and values, which take the longest to scan."""
    draw = random.Random(size)

    def section(number: int) -> tuple[str, object]:
        host = f"{draw.getrandbits(48):012x}.example.com"
        return f"backend{number}", {"host": host, "port": draw.randrange(65_536), "tls": True, "tags": ["a", "b"]}

    sections = [section(number) for number in range(size // 89)]
    sections.insert(len(sections) // 2, ("service", {"pool": {"size": 5}}))
    return json.dumps(dict(sections), separators=(",", ":"))


def cost(cluster: Cluster, client: RedisClient, keys: list[str], request: Request, depth: int, seconds: float) -> float:
    """Sends requests for some time, in pipelines of a depth, and returns the cost of one."""

    def spent() -> float:
        return sum(usage(node).seconds for node in cluster.nodes)

    before, count, end = spent(), 0, time.monotonic() + seconds
    while time.monotonic() < end:
        insist_all(client, [request(keys[(count + place) % len(keys)]) for place in range(depth)])
        count += depth
    # The followers and the disks finish their part.
    time.sleep(0.2)
    return (spent() - before) / count


def compare(cluster: Cluster, client: RedisClient, size: int, depth: int, seconds: float) -> tuple[int, Cost, Cost]:
    """Returns the size of a document, and the median costs of changing a field and of a SET, which take turns."""
    text = document(size)
    keys = [f"{size}:{number}" for number in range(max(min(1_000, 1_000_000 // size), 1))]
    insist_all(client, [["JSON.SET", f"document:{key}", "$", text] for key in keys])
    requests: list[Request] = [
        lambda key: ["JSON.SET", f"document:{key}", PATH, random.randrange(100)],
        lambda key: ["SET", f"string:{key}", text],
    ]
    rounds = [[cost(cluster, client, keys, request, depth, seconds) for request in requests] for _ in range(ROUNDS)]
    field, whole = (Cost(median(costs)) for costs in zip(*rounds, strict=True))
    client.insist("FLUSHALL")
    return len(text), field, whole


def compare_versions(cluster: Cluster, client: RedisClient, size: int, depth: int, seconds: float) -> Row:
    """Compares a SET in a namespace with versions and without, which take turns. Each write also removes a version."""
    keys, text = [f"versioned:{number}" for number in range(1_000)], "v" * size

    def measure(kept: int | None) -> float:
        with cluster.nodes[0].json() as admin:
            admin.insist({"type": "config", "namespace": "default", "name": "keep-versions", "value": kept})
        for _ in range(KEPT_VERSIONS):
            insist_all(client, [["SET", key, text] for key in keys])
        return cost(cluster, client, keys, lambda key: ["SET", key, text], depth, seconds)

    rounds = [[measure(kept) for kept in (KEPT_VERSIONS, None)] for _ in range(ROUNDS)]
    versioned, plain = (Cost(median(costs)) for costs in zip(*rounds, strict=True))
    client.insist("FLUSHALL")
    manner = "one at a time" if depth == 1 else f"in pipelines of {depth}"
    return versioned.compared(plain, f"`SET` of {size:,} bytes with versions to one without, {manner}", 2)


def rows(cluster: Cluster, client: RedisClient, seconds: float, largest: int) -> Iterator[Row]:
    _, field, whole = compare(cluster, client, 1_000, 100, seconds)
    yield field.compared(whole, "a field of 1 KB to `SET`, in pipelines of 100", 3)
    first_bytes, first, whole = compare(cluster, client, 1_000, 1, seconds)
    yield first.compared(whole, "a field of 1 KB to `SET`, one at a time", 3)
    for size in (size for size in (10_000, 100_000, 1_000_000, 10_000_000) if size <= largest):
        size_bytes, field, whole = compare(cluster, client, size, 1, seconds)
        growth = field.seconds / size_bytes / (first.seconds / first_bytes)
        figures = f"{field.seconds * 1e6:,.0f} µs, or {field.seconds * 1e9 / size_bytes:.1f} ns for each byte"
        note = f"`SET`: {whole.seconds * 1e6:,.0f} µs"
        yield Row(f"a field of {size // 1_000:,} KB to one of 1 KB, for each byte", growth, 1, figures, note=note)
    for size, depth in ((1_000, 1), (1_000, 100), (100, 100)):
        yield compare_versions(cluster, client, size, depth, seconds)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("executable")
    parser.add_argument("--store", default="log", choices=["memory", "log", "database"])
    parser.add_argument("--seconds", type=float, default=1.2, help="of each measurement")
    parser.add_argument("--largest", type=int, default=10_000_000, help="the bytes of the largest document")
    options = parser.parse_args()
    is_met = True
    print("| three nodes | processor time | ratio | target |\n|---|---|---|---|")
    with (
        Cluster(options.executable, store=options.store, arguments=["--verify", "off"]) as cluster,
        cluster.await_leader().redis() as client,
    ):
        for row in rows(cluster, client, options.seconds, options.largest):
            print(row, flush=True)
            is_met &= row.is_met
    return 0 if is_met else 1


if __name__ == "__main__":
    sys.exit(main())
