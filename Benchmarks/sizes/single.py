"""The parts that measure one node with a database."""

import json
import random
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from statistics import fmean

from harness.cluster import Cluster, Node, eventually
from harness.redis_server import RedisServer

from .loads import VALUE_BYTES, Cost, Plan, Row, Server, await_idle, measured, mebibytes, sending, sets, shuffled, write

# A new cluster soon verifies all its data, which would count as the cost of whichever requests run then.
UNVERIFIED = ["--verify", "off"]


def small_cache(plan: Plan) -> list[str]:
    """32 MiB for three million keys, and the same share of other sizes."""
    return ["--cache-bytes", str(max((32 << 20) * plan.keys // 3_000_000, 1 << 20)), *UNVERIFIED]


def request_costs(plan: Plan, server: Server, keys: int, writes: int) -> dict[str, Cost]:
    costs: dict[str, Cost] = {}
    reads = writes // 4
    with measured(server, writes) as costs["an overwrite"]:
        write(server, random.choices(range(keys), k=writes))
    with measured(server, reads) as costs["`GET`"]:
        plan.bench([server], keys=keys, requests=reads, reads=1, pipeline=32)
    return costs


def redis(plan: Plan) -> Iterator[Row]:
    def costs(server: Server) -> dict[str, Cost]:
        with measured(server, plan.keys) as loading:
            write(server, shuffled(plan.keys))
        # Fewer writes could end before the compactions that they cause.
        return {"a new key": loading, **request_costs(plan, server, plan.keys, plan.keys)}

    with RedisServer("redis-server", "--appendonly", "yes", "--appendfsync", "always") as server:
        theirs = costs(server)
        # This ends a child that rewrites the log. It would outlive the server, and keep writing to its folder.
        with server.client() as client:
            client.insist("CONFIG", "SET", "appendonly", "no")
    with Cluster(plan.raftnode, 1, arguments=UNVERIFIED) as cluster:
        node = cluster.nodes[0]
        assert node.process
        ours = costs(node)
        peak, memory = mebibytes(f"{node.process.pid}/status", "VmHWM"), mebibytes("meminfo", "MemTotal")
    for kind, target in ("a new key", 2.5), ("an overwrite", 4.5), ("`GET`", 2.5):
        yield ours[kind].compared(theirs[kind], f"{kind}, to synced Redis", target)
    if not (written := ours["an overwrite"].written):
        raise RuntimeError("the system counted no writes: set TMPDIR to a folder on a disk")
    yield Row("bytes written, to bytes overwritten", written / VALUE_BYTES, 5, f"{written:,.0f} and {VALUE_BYTES}")
    yield Row("the node's peak memory, to the machine's", peak / memory, 0.25, f"{peak:,} and {memory:,} MiB")


def table_bytes(node: Node) -> int:
    return sum(node.file_sizes("data-*/*.sst").values())


def whole_cycles(sizes: list[int]) -> slice:
    """Returns the turns after the first one that shrank the files, up to the last such one, or else all turns.

    `sizes` has the size before the first turn and after each. A merge may come only once in millions of writes, so
    the cost of other turns would depend on where they end.
    """
    ends = [turn for turn in range(1, len(sizes)) if sizes[turn] < sizes[turn - 1]]
    return slice(ends[0], ends[-1]) if len(ends) > 1 else slice(None)


def growth(plan: Plan) -> Iterator[Row]:
    """The sizes take turns, because a machine's speed varies, and so does the number of files that each read asks."""
    few, many, turns = plan.keys // 3, plan.keys // 3 * 10, 36
    with ExitStack() as stack:
        clusters = {n: stack.enter_context(Cluster(plan.raftnode, 1, arguments=small_cache(plan))) for n in (few, many)}
        nodes = {keys: cluster.nodes[0] for keys, cluster in clusters.items()}
        for keys, node in nodes.items():
            write(node, range(keys))
            # This fills the upper levels with keys from everywhere, as in a database that has been in use.
            write(node, random.choices(range(keys), k=keys // 10))
            await_idle(node)
        sizes = {keys: [table_bytes(node)] for keys, node in nodes.items()}
        costs: dict[int, list[dict[str, Cost]]] = {keys: [] for keys in nodes}
        for _ in range(turns):
            for keys, node in nodes.items():
                costs[keys].append(request_costs(plan, node, keys, few // 4))
                sizes[keys].append(table_bytes(node))
        (plan.output / "growth.json").write_text(json.dumps({"sizes": sizes, "costs": costs}, default=vars))
        counted = {keys: costs[keys][whole_cycles(sizes[keys])] for keys in nodes}
        for kind in costs[few][0]:
            small, large = (Cost(fmean(turn[kind].seconds for turn in counted[keys])) for keys in nodes)
            row = large.compared(small, f"{kind}: {many:,} keys, to {few:,}", 1.5)
            totals = [sum(turn[kind].seconds for turn in costs[keys]) for keys in nodes]
            row.note = f"in {len(counted[many])} and {len(counted[few])} rounds"
            row.note += f" (ratio of all {turns}: {totals[1] / totals[0]:.2f})"
            yield row
        yield restart(clusters[many], many)


def restart(cluster: Cluster, keys: int) -> Row:
    """Kills a node while it writes the file of a flush, when it has the most to apply again."""
    node = cluster.nodes[0]
    # The first flush would still hold keys that were loaded in order, and are cheap to apply.
    write(node, random.choices(range(keys), k=keys // 15))
    await_idle(node)
    with sending(node, sets(random.choices(range(keys), k=500_000))):
        eventually("the node flushes", lambda: any(node.volume.glob("data-*/next-table")))
        node.kill()
    start = time.monotonic()
    cluster.start()
    return Row("seconds from `kill -9` during a flush to the first read", time.monotonic() - start, 5, f"{keys:,} keys")


def disk(plan: Plan) -> Iterator[Row]:
    seconds = max(plan.seconds / 200, 0.5)
    with Cluster(plan.raftnode, 1, arguments=small_cache(plan)) as cluster:
        nodes, library = cluster.nodes, cluster.folder / "slow_disk.so"
        subprocess.run(["cc", "-shared", "-fPIC", Path(__file__).with_name("slow_disk.c"), "-o", library], check=True)
        write(nodes[0], range(plan.keys))
        yield restart(cluster, plan.keys)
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
        figures = f"{cached:,.0f} and {alone:,.0f} µs"
        yield Row("slow disk: a cached `GET` beside 50 clients, to an uncached one alone", cached / alone, 1, figures)
        for name, reads in ("GET", 1), ("SET", 0):
            one, many = (plan.bench(nodes, reads=reads, duration=seconds, clients=n)["throughput"] for n in (1, 50))
            figures = f"{many:,.0f} and {one:,.0f} per second"
            yield Row(f"slow disk: `{name}` from 50 clients, to one", many / one, 10, figures, is_minimum=True)


def values(plan: Plan) -> Iterator[Row]:
    count = max(plan.keys // 1_000, 10)
    with Cluster(plan.raftnode, 1, arguments=UNVERIFIED) as cluster, cluster.nodes[0].redis() as client:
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
        yield costs[name, 12_000_000].compared(costs[name, 12_000], f"`{name}` on 12 MB, to 12 kB", 2)


def eviction(plan: Plan) -> Iterator[Row]:
    """Replaces all of a full cache, in turns with filling an empty one. Fewer writes could end before their merges."""
    numbers, fifth = shuffled(2 * plan.keys), plan.keys // 5
    plain: list[float] = []
    evicting: list[float] = []
    with ExitStack() as stack:
        empty, full = (stack.enter_context(Cluster(plan.raftnode, 1, arguments=UNVERIFIED)).nodes[0] for _ in range(2))
        for node in empty, full:
            with node.redis() as client:
                client.insist("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        write(full, numbers[plan.keys :])
        await_idle(full)
        client = stack.enter_context(full.redis())
        client.insist("CONFIG", "SET", "maxmemory", client.insist("INFO").text.split(b"\nused_memory:")[1].split()[0])
        for part in range(5):
            for node, seconds in (empty, plain), (full, evicting):
                with measured(node, fifth) as cost:
                    write(node, numbers[part * fifth : (part + 1) * fifth])
                seconds.append(cost.seconds)
        if int(client.insist("DBSIZE").text) > 1.02 * plan.keys:
            raise RuntimeError("the node has evicted too few keys for a measurement")
    row = Cost(fmean(evicting)).compared(Cost(fmean(plain)), "a `SET` that evicts, to a plain one", 3)
    ranges = (f"{min(half) * 1e6:.1f} to {max(half) * 1e6:.1f}" for half in (evicting, plain))
    row.note = f"in fifths: {', and '.join(ranges)}"
    yield row
