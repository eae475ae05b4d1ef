"""The parts that measure one node with a database."""

import random
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.cluster import Cluster
from harness.redis_server import RedisServer

from .loads import VALUE_BYTES, Cost, Plan, Row, Server, await_idle, measured, shuffled, write


def small_cache(plan: Plan) -> list[str]:
    """32 MiB for three million keys, and the same share of other sizes."""
    return ["--cache-bytes", str(max((32 << 20) * plan.keys // 3_000_000, 1 << 20))]


def request_costs(plan: Plan, server: Server, name: str, keys: int) -> dict[str, Cost]:
    costs: dict[str, Cost] = {}
    with measured(server, keys) as costs["a new key"]:
        write(server, shuffled(keys))
    # Fewer writes could end before the compaction that they cause.
    with measured(server, keys) as costs["an overwrite"]:
        write(server, random.choices(range(keys), k=keys))
    with measured(server, plan.keys // 3) as costs["GET"]:
        plan.bench([server], keys=keys, requests=plan.keys // 3, reads=1, pipeline=32)
    print(f"{name}, {keys:,} keys:", "; ".join(f"{kind} {cost.seconds * 1e6:.1f} µs" for kind, cost in costs.items()))
    return costs


def redis(plan: Plan) -> Iterator[Row]:
    with RedisServer("redis-server", "--appendonly", "yes", "--appendfsync", "always") as server:
        theirs = request_costs(plan, server, "Redis", plan.keys)
    with Cluster(plan.raftnode, 1) as cluster:
        ours = request_costs(plan, cluster.nodes[0], "raftnode", plan.keys)
    for kind, target in ("a new key", 2.5), ("an overwrite", 4.5), ("GET", 2.5):
        yield Row(f"processor time to synced Redis: {kind}", ours[kind].seconds / theirs[kind].seconds, target)
    if not (written := ours["an overwrite"].written):
        raise RuntimeError("the system counted no writes: set TMPDIR to a folder on a disk")
    yield Row("bytes written for each byte overwritten", written / VALUE_BYTES, 5)


def growth(plan: Plan) -> Iterator[Row]:
    few = plan.keys // 3
    costs = []
    for keys in few, 10 * few:
        with Cluster(plan.raftnode, 1, arguments=small_cache(plan)) as cluster:
            costs.append(request_costs(plan, cluster.nodes[0], "a small cache", keys))
    for kind, cost in costs[0].items():
        yield Row(f"{10 * few:,} keys to {few:,}: {kind}", costs[1][kind].seconds / cost.seconds, 1.5)


def disk(plan: Plan) -> Iterator[Row]:
    seconds = max(plan.seconds / 120, 0.5)
    with Cluster(plan.raftnode, 1, arguments=small_cache(plan)) as cluster:
        nodes, library = cluster.nodes, cluster.folder / "slow_disk.so"
        subprocess.run(["cc", "-shared", "-fPIC", Path(__file__).with_name("slow_disk.c"), "-o", library], check=True)
        write(nodes[0], shuffled(plan.keys))
        # The last flush may call for a compaction, which must end while the disk is fast.
        for environment in {}, {"LD_PRELOAD": str(library)}:
            await_idle(nodes[0])
            nodes[0].stop()
            nodes[0].environment.update(environment)
            cluster.start()
        # This loads the indexes and filters.
        plan.bench(nodes, reads=1, duration=seconds)
        alone = plan.bench(nodes, reads=1, duration=seconds, clients=1)["latency_us"]["p50"]
        with ThreadPoolExecutor(1) as pool:
            others = pool.submit(plan.bench, nodes, reads=1, duration=seconds + 1)
            # At a fixed rate, the moment before the others connect can't supply most of the samples.
            cached = plan.bench(nodes, reads=1, duration=seconds, keys=1, clients=20, rate=100)["latency_us"]["p50"]
            others.result()
        yield Row("slow disk: a cached GET beside 50 clients, to an uncached one alone", cached / alone, 1)
        for name, reads in ("GET", 1), ("SET", 0):
            one, many = (plan.bench(nodes, reads=reads, duration=seconds, clients=n)["throughput"] for n in (1, 50))
            yield Row(f"slow disk: rate of 50 clients to one, {name}", many / one, 10, is_minimum=True)


def values(plan: Plan) -> Iterator[Row]:
    count = max(plan.keys // 1_000, 10)
    with Cluster(plan.raftnode, 1) as cluster, cluster.nodes[0].redis() as client:
        costs: dict[tuple[str, int], Cost] = {}
        for size in 12_000, 12_000_000:
            # At this rate of errors, an item takes 1.2 bytes.
            client.insist("BF.RESERVE", f"filter:{size}", "0.01", size * 5 // 6)
            client.insist("SETBIT", f"bits:{size}", 8 * size - 1, 1)
            await_idle(cluster.nodes[0])
            with measured(cluster.nodes[0], count) as costs["BF.ADD", size]:
                for item in range(count):
                    client.insist("BF.ADD", f"filter:{size}", item)
            with measured(cluster.nodes[0], count) as costs["SETBIT", size]:
                for _ in range(count):
                    client.insist("SETBIT", f"bits:{size}", random.randrange(8 * size), 1)
    for name in "BF.ADD", "SETBIT":
        yield Row(f"{name} on 12 MB, to 12 kB", costs[name, 12_000_000].seconds / costs[name, 12_000].seconds, 2)


def eviction(plan: Plan) -> Iterator[Row]:
    count = plan.keys // 2
    numbers = shuffled(3 * count)
    with Cluster(plan.raftnode, 1) as cluster, cluster.nodes[0].redis() as client:
        node = cluster.nodes[0]
        client.insist("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        write(node, numbers[:count])
        await_idle(node)
        with measured(node, count) as plain:
            write(node, numbers[count : 2 * count])
        client.insist("CONFIG", "SET", "maxmemory", client.insist("INFO").text.split(b"\nused_memory:")[1].split()[0])
        with measured(node, count) as evicting:
            write(node, numbers[2 * count :])
        if int(client.insist("DBSIZE").text) > 2.5 * count:
            raise RuntimeError("the node has evicted too few keys for a measurement")
    yield Row("an evicting SET to a plain one", evicting.seconds / plain.seconds, 3)
