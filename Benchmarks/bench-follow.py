"""Measures the pause of clients that switch from a Redis under constant writes to three nodes with databases.

It ends with status 1 if "safe to switch" comes more than five seconds after the last write, or the command takes more
than 256 MiB of memory.
"""

import argparse
import itertools
import random
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from harness.clients import Command, RedisClient
from harness.cluster import eventually
from harness.redis_server import insist_all
from importing.bulk import commands
from importing.stage import Stage


def write(client: RedisClient, keys: int, rate: int, is_over: threading.Event) -> tuple[float, float]:
    """Changes random strings and hashes, and counters. Returns the time of the last write, and the writes a second."""
    draw, count = random.Random(1), 0
    start = last = time.monotonic()
    while not is_over.wait(max(0, start + count / rate - time.monotonic())):
        batch: list[Command] = [["SET", f"key:{draw.randrange(keys) | 1}", draw.randbytes(1_024)] for _ in range(7)]
        batch.append(["HSET", f"key:{draw.randrange(keys) // 40 * 40}", draw.randrange(20), draw.randbytes(100)])
        batch += [["INCR", f"counter:{draw.randrange(100)}"], ["SET", f"session:{count}", 1, "EX", 10]]
        insist_all(client, batch)
        count, last = count + len(batch), time.monotonic()
    return last, count / (last - start)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("raftnode", type=Path, help="the executable")
    parser.add_argument("--mebibytes", type=int, default=1_024, help="the size of the values together")
    parser.add_argument("--rate", type=int, default=1_000, help="the writes a second")
    options = parser.parse_args()
    with ExitStack() as stack:
        stage = Stage(stack, options.raftnode.resolve(), "redis-server")
        (server, redis), data, is_over = stage.redis(), commands(options.mebibytes << 20), threading.Event()
        while batch := list(itertools.islice(data, 1_000)):
            insist_all(redis, batch)
        keys = int(redis.insist("DBSIZE").text)
        stage.cluster(3, "database", is_steady=False)
        writer = stack.enter_context(ThreadPoolExecutor()).submit(write, redis, keys, options.rate, is_over)
        stack.callback(is_over.set)
        start, follower = time.monotonic(), stage.start(server.url)
        for state in ("comparing", "following"):
            follower.await_state(state, seconds=3_600)
            print(f"{state} after {time.monotonic() - start:.0f} s", flush=True)
        time.sleep(10)
        eventually("the command keeps up", lambda: follower.states[-1] == "following")
        count = len(follower.states)
        is_over.set()
        last, rate = writer.result()
        follower.await_state("safe", after=count, seconds=3_600)
        pause = time.monotonic() - last
        memory = int(Path(f"/proc/{follower.process.pid}/status").read_text().split("VmHWM:")[1].split()[0]) / 1_024
        follower.stop()
        print(follower.errors, end="")
    print(f"{options.mebibytes} MiB in {keys} keys, {rate:.0f} writes a second")
    print(f"safe to switch {pause:.1f} s after the last write, peak memory {memory:.0f} MiB")
    sys.exit(pause > 5 or memory > 256)


if __name__ == "__main__":
    main()
