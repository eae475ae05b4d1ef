"""Checks work of real size on three nodes: memory, growth, long reads, eviction, slow commands and failover.

A line with a verdict begins with `ok` or `MISS`. After a miss, the status is 1.
"""

import argparse
import itertools
import random
import statistics
import string
import subprocess
import sys
import time
from collections import OrderedDict
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial

from harness.bystanders import Bystanders, MemoryPeaks
from harness.clients import Command, RedisClient, encoded
from harness.cluster import FIXED_BUFFERS, Cluster, Node, eventually
from harness.redis_server import RedisServer

MIB = 1 << 20
LETTERS = (string.ascii_letters + string.digits + "+_").encode()


def wire(*commands: Command) -> bytes:
    return b"".join(
        b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in map(encoded, words))
        for words in commands
    )


def short_writes(count: int) -> bytes:
    return b"".join(b"*3\r\n$3\r\nSET\r\n$11\r\nkey:%07d\r\n$7\r\n%07d\r\n" % (n, n) for n in range(count))


def exchange(node: Node | RedisServer, request: bytes, ending: bytes) -> int:
    """Sends a request, and discards replies until they end in certain bytes. Returns their size."""
    with RedisClient(node.port) as client, ThreadPoolExecutor(1) as pool:
        sending = pool.submit(client.socket.sendall, request)
        buffer, tail, size = bytearray(MIB), b"", 0
        while not tail.endswith(ending):
            count = client.socket.recv_into(buffer)
            tail = (tail + buffer[max(0, count - 512) : count])[-512:]
            size += count
            if count == 0 or b"\r\n-" in b"\r\n" + tail and tail.endswith(b"\r\n") or b'"error"' in tail:
                raise RuntimeError(f"the replies end with {tail[-200:]!r}")
        sending.result()
    return size


def call(node: Node | RedisServer, request: bytes) -> int:
    """Sends commands, and returns the size of their replies."""
    return exchange(node, request + wire(["ECHO", "the end"]), b"$7\r\nthe end\r\n")


@dataclass
class Cost:
    """What a request took. The peaks are those of its own node, the leader, and the third node."""

    seconds: float
    peaks: list[int]
    elections: int
    errors: list[str]
    longest_wait: float

    @property
    def is_harmless(self) -> bool:
        return self.elections == 0 and not self.errors

    def __str__(self) -> str:
        errors = f"{len(self.errors)} errors" + "".join(f" ({error})" for error in self.errors[:1])
        return f"{self.seconds:.1f} s, {self.elections} elections; others: {errors}, waited {self.longest_wait:.2f} s"


class Bench:
    """The parts, for one store. All requests go through a follower."""

    def __init__(self, executable: str, store: str) -> None:
        self.executable, self.store, self.misses = executable, store, 0
        # These bytes hardly compress, and hold nothing that looks like an error or needs an escape in JSON.
        self.noise = random.Random(1).randbytes(128 * MIB).translate(LETTERS * 4)

    def judge(self, is_met: bool, what: str, figures: str) -> None:
        self.misses += not is_met
        print(f"{'ok' if is_met else 'MISS':4}  {self.store:8}  {what:34}  {figures}", flush=True)

    @contextmanager
    def nodes(self) -> Iterator[list[Node]]:
        """Starts a cluster, and returns a follower, the leader, and the other follower."""
        arguments = FIXED_BUFFERS if self.store == "database" else []
        with Cluster(self.executable, 3, store=self.store, arguments=arguments, is_steady=False) as cluster:
            leader = cluster.await_leader()
            first, second = (node for node in cluster.nodes if node is not leader)
            yield [first, leader, second]

    def measure(self, nodes: Sequence[Node], request: Callable[[], object]) -> Cost:
        term = nodes[0].status()["term"]
        with Bystanders(nodes) as others:
            peaks, start = MemoryPeaks(nodes), time.monotonic()
            request()
            seconds = time.monotonic() - start
            for node in nodes:
                node.await_ready()
            # A database writes the value to its files after the reply.
            time.sleep(1.5 if self.store == "database" else 0.1)
        elections = max(node.status()["term"] for node in nodes) - term
        return Cost(seconds, peaks.growth(), elections, others.errors, others.percentile(1))

    def check_memory(self, what: str, nodes: Sequence[Node], size: int, request: Callable[[], object]) -> None:
        cost = self.measure(nodes, request)
        ratios = " ".join(f"{peak / size:.1f}" for peak in cost.peaks)
        self.judge(max(cost.peaks) <= 4 * size and cost.is_harmless, what, f"memory x {ratios}; {cost}")

    def check_write(self, what: str, nodes: Sequence[Node], request: bytes) -> None:
        self.check_memory(what, nodes, len(request), lambda: call(nodes[0], request))

    def check_read(self, what: str, nodes: Sequence[Node], size: int, command: Command) -> None:
        sizes: list[int] = []
        self.check_memory(what, nodes, size, lambda: sizes.append(call(nodes[0], wire(command))))
        if not size <= sizes[0] <= size + MIB:
            self.judge(False, what, f"the reply has {sizes[0]} bytes")

    def value(self) -> None:
        with self.nodes() as nodes:
            self.check_write("SET of 64 MiB", nodes, wire(["SET", "value", self.noise[: 64 * MIB]]))
            self.check_read("GET of 64 MiB", nodes, 64 * MIB, ["GET", "value"])
        with self.nodes() as nodes:
            put = b'{"type":"put","key":"value","value":"%s"}\n' % self.noise[: 64 * MIB - 2]
            self.check_memory("JSON put of 64 MiB", nodes, len(put), lambda: exchange(nodes[0], put, b"true}\n"))

    def transaction(self) -> None:
        size = MIB - 4_096
        writes: list[Command] = [["SET", n, self.noise[n * MIB : n * MIB + size]] for n in range(128)]
        with self.nodes() as nodes:
            self.check_write("transaction of 128 MiB", nodes, wire(["MULTI"], *writes, ["EXEC"]))
            self.check_read("reply of 255 MiB", nodes, 256 * size, ["MGET", *range(128), *range(128)])

    def commands(self) -> None:
        request = wire(["MULTI"]) + short_writes(1_000_000) + wire(["EXEC"])
        with self.nodes() as nodes:
            self.check_write("transaction of a million SETs", nodes, request)
            self.check_count(nodes, 1_000_000)

    def check_count(self, nodes: Sequence[Node], count: int) -> None:
        for node in nodes:
            with node.redis() as client:
                found = int(client.insist("DBSIZE").text) - int(client.insist("EXISTS", "bystander").text)
            if found != count:
                self.judge(False, "the number of keys", f"{found} at {node.address}, not {count}")

    def records(self) -> None:
        """Compares requests with Redis whose records take more memory than their bytes, so that no multiple holds."""
        pairs = [word for n in range(500_000) for word in (f"key:{n:07}", f"{n:07}")]
        jobs: list[Command] = []
        for job in pairs[:300_000:2]:
            jobs += [["HSET", job, "status", "queued", "data", "x" * 20], ["RPUSH", "queue", job]]
            jobs.append(["SET", f"lock:{job}", 1, "EX", 1_000])
        for what, request in {
            "MSET of 500,000 keys": wire(["MSET", *pairs]),
            "HSET of 500,000 fields": wire(["HSET", "key", *pairs]),
            "RPUSH of a million elements": wire(["RPUSH", "key", *pairs]),
            "ZADD of 200,000 members": wire(["ZADD", "key", *(n // 2 for n in range(400_000))]),
            "transaction of 150,000 jobs": wire(["MULTI"], *jobs, ["EXEC"]),
        }.items():
            with RedisServer() as redis:
                peaks = MemoryPeaks([redis])
                call(redis, request)
                theirs = peaks.growth()[0] / len(request)
            with self.nodes() as nodes:
                cost = self.measure(nodes, partial(call, nodes[0], request))
            peak = max(cost.peaks)
            figures = f"memory x {peak / len(request):.1f} ({peak / MIB:.0f} MiB), Redis x {theirs:.1f}"
            print(f"{'':4}  {self.store:8}  {what:34}  {figures}; {cost}", flush=True)
            if not cost.is_harmless:
                self.judge(False, what, "other clients have noticed it")

    def growth(self) -> None:
        kinds: dict[str, Callable[[int], Command]] = {
            "ZADD of 20,000 and 200,000": lambda tenths: ["ZADD", "k00", *(n // 2 for n in range(40_000 * tenths))],
            "SET of 6.4 and 64 MiB": lambda tenths: ["SET", "k00", self.noise[: 64 * MIB * tenths // 10]],
        }
        for what, command in kinds.items():
            short, little = self.time_and_peak(wire(command(1)), 40)
            long, much = self.time_and_peak(wire(command(10)), 4)
            figures = f"time x {long / short:.1f} ({long:.2f} s), memory x {much / little:.1f} ({much / MIB:.0f} MiB)"
            self.judge(long <= 12 * short and much <= 12 * little, what, figures)

    def time_and_peak(self, request: bytes, count: int) -> tuple[float, int]:
        """The mean time of a request for several keys, and the highest peak for the first, when no memory is reused.

        The keys stay. Otherwise, a database would drop small values before it has written them, but not large ones.
        """
        with self.nodes() as nodes:
            first = self.measure(nodes, lambda: call(nodes[0], request))
            seconds = first.seconds
            for number in range(1, count):
                other, start = request.replace(b"k00", b"k%02d" % number, 1), time.monotonic()
                call(nodes[0], other)
                seconds += time.monotonic() - start
        return seconds / count, max(first.peaks)

    def keys(self) -> None:
        with self.nodes() as nodes:
            self.load(nodes, 1_000_000)
            quiet, busy = [], []
            with Bystanders(nodes[:1], pause=0.001) as others:
                time.sleep(2)
                for _ in range(3):
                    start = time.monotonic()
                    time.sleep(1)
                    quiet.append((start, time.monotonic()))
                    while time.monotonic() < quiet[-1][1] + 1:
                        size = call(nodes[0], wire(["KEYS", "*"]))
                    busy.append((quiet[-1][1], time.monotonic()))
        before, during = (1_000 * others.percentile(0.99, periods) for periods in (quiet, busy))
        figures = f"p99 of others {before:.2f} ms before, {during:.2f} ms during; {len(others.errors)} errors"
        self.judge(during <= 2 * before and not others.errors and size > 18e6, "KEYS * over a million", figures)

    def load(self, nodes: Sequence[Node], count: int) -> None:
        requests = short_writes(count)
        with subprocess.Popen([sys.executable, "-c", "while True: pass"]) as hog:
            try:
                start = time.monotonic()
                command = ["redis-cli", "-p", str(nodes[0].port), "--pipe"]
                said = subprocess.run(command, input=requests, capture_output=True, check=False)
            finally:
                hog.kill()
        summary = (said.stdout.decode().splitlines() or [said.stderr.decode()])[-1]
        figures = f"{time.monotonic() - start:.1f} s; {summary}"
        self.judge(summary == f"errors: 0, replies: {count}", "--pipe beside a busy core", figures)
        self.check_count(nodes, count)

    def eviction(self) -> None:
        """Replays one Zipf trace on the cluster, on Redis with room for as many keys, and on an exact LRU list."""
        weights = list(itertools.accumulate(rank**-0.99 for rank in range(1, 50_001)))
        draw = random.Random(1)
        trace = [draw.choices(range(100_000, 150_000), cum_weights=weights, k=60) for _ in range(1_800)]
        filling: list[Command] = [["SET", key, "v" * 1_000] for key in range(200_000, 208_000)]
        with self.nodes() as nodes, RedisServer() as server, server.client() as redis, ExitStack() as stack:
            clients = [stack.enter_context(node.redis()) for node in nodes]
            clients[0].insist("CONFIG", "SET", "maxmemory", "5mb", "maxmemory-policy", "allkeys-lru")
            for start in range(0, len(filling), 50):
                clients[0].pipeline(filling[start : start + 50])
            time.sleep(0.2)
            room = int(clients[0].insist("DBSIZE").text)
            for start in range(0, room, 10):
                redis.pipeline(filling[start : start + 10])
            used = redis.insist("INFO", "memory").text.split(b"used_memory:")[1].split()[0]
            redis.insist("CONFIG", "SET", "maxmemory", used, "maxmemory-policy", "allkeys-lru")
            hits = [(cache(clients[n % 3], keys), cache(redis, keys)) for n, keys in enumerate(trace)]
            held, held_by_redis = (int(client.insist("DBSIZE").text) for client in (clients[0], redis))
        ours, theirs = (100 * statistics.mean(column[len(trace) // 3 :]) for column in zip(*hits, strict=True))
        exact = 100 * statistics.mean(list(exact_hits(trace, held))[len(trace) // 3 :])
        figures = f"{ours:.1f}% with {held} keys; Redis {theirs:.1f}% with {held_by_redis}; exact LRU {exact:.1f}%"
        self.judge(ours >= theirs - 5 and held <= 1.05 * held_by_redis, "hit rate of allkeys-lru", figures)

    def slow(self) -> None:
        with self.nodes() as nodes:
            setting = [self.executable, "config", "set", "work-limit", "600s", "--ip", nodes[0].address]
            subprocess.run(setting, stdout=subprocess.DEVNULL, check=True)

            def spin(count: int) -> Cost:
                script = wire(["EVAL", f"local x = 0 for i = 1, {count} do x = (x + i) % 7 end return x", 0])
                return self.measure(nodes, lambda: call(nodes[0], script))

            count = 10_000_000
            while (cost := spin(count)).seconds < 5 and cost.is_harmless:
                count = int(count * (6 if cost.seconds > 0.4 else 0.6) / cost.seconds)
        self.judge(cost.is_harmless, "a script of 5 s", str(cost))

    def failover(self) -> None:
        request = wire(["MULTI"], ["INCR", "count"], ["APPEND", "value", self.noise[: 64 * MIB]], ["EXEC"])
        with self.nodes() as (origin, leader, third), Bystanders([origin, third], pause=0.05) as others:
            first = leader.status()["applied"]
            with ThreadPoolExecutor(1) as pool:
                reply = pool.submit(call, origin, request)
                # The request has 129 parts, each in an entry.
                eventually("parts are applied", lambda: leader.status()["applied"] > first + 50)
                leader.kill()
                was_running = not reply.done()
                reply.result()
            found = [
                [reply.text for reply in node.redis().pipeline([["GET", "count"], ["STRLEN", "value"]])]
                for node in (origin, third)
            ]
        figures = f"it ran {found[0][0].decode()} time; others: {len(others.errors)} errors"
        is_once = found == [[b"1", encoded(64 * MIB)]] * 2
        self.judge(was_running and is_once and not others.errors, "leader killed within 64 MiB", figures)


def cache(client: RedisClient, keys: Sequence[int]) -> float:
    """Reads keys, stores the missing ones, and returns the share of hits."""
    replies = client.pipeline(["GET", key] for key in keys)
    missing = [key for key, reply in zip(keys, replies, strict=True) if len(reply.text) != 1_000]
    if refusals := [reply for reply in client.pipeline(["SET", key, "v" * 1_000] for key in missing) if reply.is_error]:
        raise RuntimeError(f"a cache has rejected a write: {refusals[0].text!r}")
    return 1 - len(missing) / len(keys)


def exact_hits(trace: Sequence[Sequence[int]], room: int) -> Iterator[float]:
    held: OrderedDict[int, None] = OrderedDict()
    for keys in trace:
        yield sum(key in held for key in keys) / len(keys)
        for key in keys:
            held[key] = None
            held.move_to_end(key)
        while len(held) > room:
            held.popitem(last=False)


def main() -> None:
    parts = ["value", "transaction", "commands", "records", "growth", "keys", "eviction", "slow", "failover"]
    stores = ["memory", "database"]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("raftnode", help="the executable")
    parser.add_argument("--only", nargs="+", choices=parts, default=parts, help="the parts to run")
    parser.add_argument("--store", nargs="+", choices=stores, default=stores)
    options = parser.parse_args()
    start, misses = time.monotonic(), 0
    for store in options.store:
        bench = Bench(options.raftnode, store)
        for part in options.only:
            try:
                getattr(bench, part)()
            except (RuntimeError, OSError) as error:
                bench.judge(False, part, str(error))
        misses += bench.misses
    print(f"{misses} missed, in {time.monotonic() - start:.0f} s")
    sys.exit(misses > 0)


if __name__ == "__main__":
    main()
