"""Measures how well namespaces are isolated, and the hit rate of LFU beside Redis. Fails if the nodes miss a target."""

import argparse
import itertools
import random
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Sequence

from harness.clients import RedisClient
from harness.cluster import Cluster, Node, eventually
from harness.redis_server import RedisServer, insist_all

VALUE = "v" * 1_000
KEYS, CACHED, REQUESTS, SCAN_EVERY, SCAN_KEYS = 100_000, 10_000, 400_000, 50_000, 20_000


def figure(client: RedisClient, name: str) -> int:
    return int(client.insist("INFO").text.split(f"\n{name}:".encode())[1].split()[0])


def configure(node: Node, namespace: str, values: dict[str, object]) -> None:
    with node.json() as client:
        client.insist({"type": "config", "namespace": namespace, "value": values, "force": True})


def look_aside(client: RedisClient, keys: Sequence[str]) -> int:
    """Reads keys, and stores the missing ones. Returns the number of hits."""
    hits = 0
    for start in range(0, len(keys), 100):
        part = keys[start : start + 100]
        replies = client.pipeline(["GET", key] for key in part)
        missing = [key for key, reply in zip(part, replies, strict=True) if len(reply.text) != len(VALUE)]
        insist_all(client, [["SET", key, VALUE] for key in missing])
        hits += len(part) - len(missing)
    return hits


def hit_rate(client: RedisClient, limit: Callable[[int], object]) -> float:
    """Returns the percentage of hits among Zipf-distributed reads, which scans of twice the cache interrupt."""
    generator = random.Random(1)
    names = [f"key:{number:06}" for number in range(KEYS)]
    generator.shuffle(names)
    weights = list(itertools.accumulate(rank**-0.99 for rank in range(1, KEYS + 1)))
    look_aside(client, [f"old:{number:06}" for number in range(CACHED)])
    limit(figure(client, "raft_namespace_used_memory" if is_node(client) else "used_memory"))
    hits = []
    for turn in range(REQUESTS // SCAN_EVERY):
        hits.append(look_aside(client, generator.choices(names, cum_weights=weights, k=SCAN_EVERY)))
        look_aside(client, [f"s{turn:02}:{number:06}" for number in range(SCAN_KEYS)])
    return 100 * sum(hits[2:]) / (REQUESTS - 2 * SCAN_EVERY)


def is_node(client: RedisClient) -> bool:
    return b"server_name:raftnode" in client.insist("INFO", "server").text


def node_hit_rate(executable: str, store: str, policy: str) -> float:
    with Cluster(executable, 3, store=store) as cluster:
        leader = cluster.await_leader()
        configure(leader, "default", {"maxmemory-policy": policy})
        with next(node for node in cluster.nodes if node is not leader).redis() as client:
            return hit_rate(client, lambda size: configure(leader, "default", {"maxmemory": size}))


def redis_hit_rate(policy: str) -> float:
    with RedisServer("redis-server", "--maxmemory-policy", policy) as server, server.client() as client:
        return hit_rate(client, lambda size: client.insist("CONFIG", "SET", "maxmemory", size))


def longest_wait(node: Node, work: Callable[[], object]) -> float:
    """Returns the longest write of another namespace during some work, in milliseconds."""
    waits, done = [0.0], threading.Event()

    def write() -> None:
        with node.redis() as client:
            while not done.wait(0.002):
                start = time.monotonic()
                client.insist("SET", "flag", 1)
                waits.append(time.monotonic() - start)

    thread = threading.Thread(target=write)
    thread.start()
    try:
        work()
    finally:
        done.set()
        thread.join()
    return 1_000 * max(waits)


def pauses(executable: str, store: str, keys: int) -> tuple[float, bool]:
    """Limits and flushes a large namespace. Returns the longest wait beside that, and whether the leader has stayed."""
    with Cluster(executable, 3, store=store, is_steady=False) as cluster:
        leader = cluster.await_leader()
        fill = f"-p {leader.port} --dbnum 1 -r 2000000000 -c 4 -P 100 -n {keys}"
        fill += f" SET page:__rand_int__ {'v' * 100} EX 9999"
        subprocess.run(["redis-benchmark", "-h", "127.0.0.1", *fill.split()], check=True, capture_output=True)
        leader = cluster.await_leader()
        term = leader.status()["term"]

        with leader.redis() as client:
            client.insist("SELECT", 1)

            def measure() -> None:
                start = time.monotonic()
                configure(leader, "1", {"maxmemory": "1gb"})
                expected = int(client.insist("DBSIZE").text) * (2 * 25 + 19 + 100 + 8)
                eventually("the namespace is measured", lambda: figure(client, "used_memory") == expected, 300)
                print(f"  {keys:,} keys are measured in {time.monotonic() - start:.1f} s")

            def flush() -> None:
                start = time.monotonic()
                client.insist("FLUSHDB")
                print(f"  FLUSHDB takes {1_000 * (time.monotonic() - start):.0f} ms")
                eventually("the expiries are gone", lambda: figure(client, "raft_cluster_used_memory") < 1e5, 300)
                print(f"  their expiries are gone after {time.monotonic() - start:.1f} s")

            waits = [longest_wait(leader, work) for work in (lambda: time.sleep(3), measure, flush)]
        print("  the longest write beside nothing, measuring, flushing: " + ", ".join(f"{ms:.0f} ms" for ms in waits))
        return max(waits[1:]), leader.status()["term"] == term


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("raftnode", help="the executable")
    parser.add_argument("--keys", type=int, default=1_000_000, help="the size of the namespace that is flushed")
    options = parser.parse_args()
    expected, missed = redis_hit_rate("allkeys-lfu"), []
    print(f"Redis: hits with LFU {expected:.1f} %, with LRU {redis_hit_rate('allkeys-lru'):.1f} %", flush=True)
    for store in ("memory", "database"):
        rate = node_hit_rate(options.raftnode, store, "allkeys-lfu")
        print(f"{store}: hits with LFU {rate:.1f} %", flush=True)
        if rate < expected - 2:
            missed.append(f"{store}: the hit rate")
        wait, has_stayed = pauses(options.raftnode, store, options.keys)
        if wait > 250:
            missed.append(f"{store}: a pause of {wait:.0f} ms")
        if not has_stayed:
            missed.append(f"{store}: an election")
    if missed:
        sys.exit("missed: " + "; ".join(missed))


if __name__ == "__main__":
    main()
