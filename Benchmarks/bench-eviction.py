"""Runs situations in which a cache evicts on Redis, and on nodes with each store. Fails if the nodes miss a target."""

import argparse
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from harness.clients import Command, RedisClient
from harness.cluster import Cluster, eventually
from harness.redis_server import RedisServer, insist_all

VALUE = "v" * 100
# The clock of use in Redis counts whole seconds.
AGE_SECONDS = 1.1
# One round takes a few seconds, in which the speed of a shared machine can change by half.
ROUNDS = 8


def send(client: RedisClient, commands: Sequence[Command]) -> None:
    for start in range(0, len(commands), 500):
        insist_all(client, commands[start : start + 500])


def names(prefix: str, count: int) -> list[str]:
    return [f"{prefix}:{number}" for number in range(count)]


@dataclass
class Cache:
    """A server with two connections. In a cluster, they go to different nodes."""

    writer: RedisClient
    reader: RedisClient
    process: subprocess.Popen[bytes]
    age_seconds: float = 0

    def figure(self, name: str) -> int:
        return int(self.writer.insist("INFO").text.split(f"\n{name}:".encode())[1].split()[0])

    def begin(self, policy: str) -> None:
        self.writer.insist("CONFIG", "SET", "maxmemory", 0, "maxmemory-policy", policy)
        self.writer.insist("FLUSHALL")

    def limit(self, share: float = 1) -> int:
        limit = int(self.figure("used_memory") * share)
        self.writer.insist("CONFIG", "SET", "maxmemory", limit)
        return limit

    def overfill(self, commands: Sequence[Command], kept: Sequence[str]) -> tuple[int, int]:
        """Writes to a full cache. Returns how many of `kept` are evicted, and how many keys in all."""
        before = self.figure("evicted_keys")
        limit = self.limit()
        send(self.writer, commands)
        # Redis has evicted before it replies.
        eventually("the data fits", lambda: self.age_seconds > 0 or self.figure("used_memory") <= limit)
        self.writer.insist("CONFIG", "SET", "maxmemory", 0)
        return len(kept) - int(self.writer.insist("EXISTS", *kept).text), self.figure("evicted_keys") - before

    def processor_seconds(self) -> float:
        """Includes the threads that have ended."""
        fields = Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


@contextmanager
def cache(executable: str, store: str, nodes: int) -> Iterator[Cache]:
    if store == "Redis":
        with RedisServer() as server, server.client() as client:
            yield Cache(client, client, server.process, AGE_SECONDS)
        return
    with Cluster(executable, nodes, store=store, is_steady=False) as cluster:
        leader = cluster.await_leader()
        other = next((node for node in cluster.nodes if node is not leader), leader)
        assert leader.process
        with leader.redis() as writer, other.redis() as reader:
            yield Cache(writer, reader, leader.process)


def read_keys(cache: Cache) -> tuple[int, int]:
    """10,000 keys just read, beside 10,000 unused ones"""
    cache.begin("allkeys-lru")
    active = names("active", 10_000)
    send(cache.writer, [["SET", key, VALUE] for key in active + names("old", 10_000)])
    time.sleep(cache.age_seconds)
    send(cache.reader, [["GET", key] for key in active])
    return cache.overfill([["SET", key, VALUE] for key in names("new", 500)], active)


def locks(cache: Cache) -> tuple[int, int]:
    """1,000 fresh locks, beside 2,000 old pages"""
    cache.begin("volatile-lru")
    held = names("lock", 1_000)
    pages: list[Command] = [["SET", key, VALUE * 100, "EX", 3_600] for key in names("page", 2_010)]
    send(cache.writer, pages[:2_000])
    time.sleep(cache.age_seconds)
    send(cache.reader, [["SET", key, "me", "NX", "EX", 300] for key in held])
    return cache.overfill(pages[2_000:], held)


def other_uses(cache: Cache) -> tuple[int, int]:
    """300 keys used only by XREADGROUP, SORT or SET NX"""
    cache.begin("allkeys-lru")
    streams, lists, strings = (names(prefix, 100) for prefix in ("jobs", "list", "mutex"))
    send(cache.writer, [["XGROUP", "CREATE", key, "g", 0, "MKSTREAM"] for key in streams])
    send(cache.writer, [["RPUSH", key, 2, 1] for key in lists])
    send(cache.writer, [["SET", key, VALUE] for key in strings + names("old", 5_000)])
    time.sleep(cache.age_seconds)
    send(cache.reader, [["XREADGROUP", "GROUP", "g", "c", "STREAMS", key, ">"] for key in streams])
    send(cache.reader, [["SORT", key] for key in lists])
    send(cache.reader, [["SET", key, "me", "NX"] for key in strings])
    return cache.overfill([["SET", key, VALUE] for key in names("new", 1_000)], streams + lists + strings)


def read_times(cache: Cache) -> str:
    times = []
    end = time.monotonic() + 1.5
    while (start := time.monotonic()) < end:
        cache.reader.insist("HGET", "hash:1", "a")
        times.append(1_000 * (time.monotonic() - start))
        time.sleep(0.002)
    return f"mean {statistics.mean(times):.2f} ms, longest {max(times):.1f} ms"


def expiring_fields(cache: Cache, count: int) -> str:
    cache.begin("volatile-lru")
    if cache.writer.call("HTTL", "none", "FIELDS", 1, "a").is_error:
        return "this version has no HEXPIRE"
    send(cache.writer, [["HSET", key, "a", 1, "b", 2] for key in names("hash", count)])
    send(cache.writer, [["HEXPIRE", key, 3_600, "FIELDS", 1, "a"] for key in names("hash", count)])
    before = read_times(cache)
    cache.limit(0.9)
    return f"{read_times(cache)}; with room: {before}"


def set_seconds(cache: Cache, count: int, suffix: str) -> float:
    """Returns the server's processor time for a pipelined SET of a new key."""
    host, port = cache.writer.socket.getpeername()
    # The suffix keeps the keys new, even if two runs draw the same numbers.
    options = f"-h {host} -p {port} -r 1000000000 -c 8 -P 32 -n {count} SET key:__rand_int__{suffix} {VALUE}"
    before = cache.processor_seconds()
    subprocess.run(["redis-benchmark", *options.split()], check=True, capture_output=True)
    return (cache.processor_seconds() - before) / count


def set_costs(executable: str, store: str, keys: int) -> tuple[float, float, float]:
    """Returns that time for a new server that fills up, while it evicts, and after its limit is lifted."""
    with cache(executable, store, nodes=1) as single:
        single.begin("allkeys-lru")
        plain = set_seconds(single, keys, "a")
        single.limit()
        full = set_seconds(single, keys, "b")
        if single.figure("evicted_keys") < keys * 0.8:
            raise RuntimeError(f"{store}: too few keys were evicted for a measurement")
        # The first figure began with an empty database, which has no files to search or to compact.
        single.writer.insist("CONFIG", "SET", "maxmemory", 0)
        return plain, full, set_seconds(single, keys // 2, "c")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("raftnode", help="the executable")
    parser.add_argument("--keys", type=int, default=200_000, help="the size of the cache in which SET is timed")
    options = parser.parse_args()
    scenes: list[Callable[[Cache], tuple[int, int]]] = [read_keys, locks, other_uses]
    shares: dict[object, float] = {}
    missed = []
    for store in ("Redis", "memory", "database"):
        print(store, flush=True)
        with cache(options.raftnode, store, nodes=3) as cluster:
            for scene in scenes:
                lost, evicted = scene(cluster)
                print(f"  {scene.__doc__}: {lost} of {evicted} victims were in use", flush=True)
                share = lost / max(evicted, 1)
                allowed = 0 if scene is locks else shares.setdefault(scene, share) + 0.01
                if store != "Redis" and (share > allowed or not evicted):
                    missed.append(f"{store}: {scene.__doc__}")
        rounds = [set_costs(options.raftnode, store, options.keys) for _ in range(ROUNDS)]
        plain, full, lifted = map(statistics.fmean, zip(*rounds, strict=True))
        ratios = ", ".join(f"{evicting / first:.1f}" for first, evicting, _ in rounds)
        print(f"  a SET that evicts: {full * 1e6:.1f} µs, {full / plain:.2f} times one that doesn't (rounds: {ratios})")
        print(f"    {full / lifted:.1f} times one after the limit is lifted")
        if store != "Redis" and full > 3 * plain:
            missed.append(f"{store}: the cost of SET")
        with cache(options.raftnode, store, nodes=1) as single:
            hashes = options.keys // 4
            print(f"  a read while full of {hashes:,} hashes with an expiring field: {expiring_fields(single, hashes)}")
    if missed:
        sys.exit("missed: " + "; ".join(missed))


if __name__ == "__main__":
    main()
