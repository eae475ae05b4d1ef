"""Kills or freezes the node that a Sentinel or Cluster client uses, and measures how long the client takes to carry on.

Each client is a program in `Tests/EndToEndTests/Programs`, with the configuration that the manual gives. For each key
on its standard input, it has the key set, tries again after errors, and then prints the key.
"""

import os
import select
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from harness.cluster import Cluster, NeverHappened, Node, eventually

PROGRAMS = Path(__file__).resolve().parents[2] / "Tests/EndToEndTests/Programs"
PAUSE_SECONDS_MAX = 2
# The time for which the programs wait for a reply.
TIMEOUT_SECONDS = 5
WRITE_COUNT = 100


@dataclass(frozen=True)
class Client:
    command: Sequence[str | Path]
    # The program that runs the jobs, if the client only queues them.
    worker: Sequence[str | Path] = ()
    # If this isn't 0, the node freezes instead of dying, and the client may wait so often for a reply of it.
    timeouts: int = 0


def python(name: str) -> list[str | Path]:
    return [sys.executable, PROGRAMS / "writers.py", name]


CLIENTS = {
    "sentinel_redis_py": Client(python("sentinel")),
    "sentinel_django": Client(python("django")),
    "sentinel_celery": Client(python("celery"), worker=python("celery-worker")),
    "sentinel_sidekiq": Client(
        ["ruby", PROGRAMS / "writer.rb", "push"], worker=["sidekiq", "-r", PROGRAMS / "writer.rb", "-c", "2"]
    ),
    "sentinel_predis": Client(["php", PROGRAMS / "writers.php", "predis"]),
    "cluster_redis_py": Client(python("cluster")),
    "cluster_phpredis": Client(["php", PROGRAMS / "writers.php", "phpredis"]),
    "cluster_glide": Client(python("glide")),
    # It waits for the master, and then for the same node as the first sentinel.
    "frozen_sentinel_redis_py": Client(python("sentinel"), timeouts=2),
    "frozen_cluster_redis_py": Client(python("cluster"), timeouts=2),
}


def start(command: Sequence[str | Path], nodes: Sequence[Node], stack: ExitStack) -> subprocess.Popen[bytes]:
    environment = {**os.environ, "PORTS": ",".join(str(node.port) for node in nodes)}
    process = stack.enter_context(
        subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
    )
    stack.callback(process.kill)
    return process


def count(node: Node, keys: Sequence[str]) -> int:
    with node.redis() as client:
        reply = client.call("EXISTS", *keys)
        return 0 if reply.is_error else int(reply.text)


def has_served_writes(node: Node) -> bool:
    with node.redis() as client:
        return b"cmdstat_set:" in client.insist("INFO", "commandstats").text


def freeze(node: Node) -> None:
    assert node.process
    node.process.send_signal(signal.SIGSTOP)


def write(writer: subprocess.Popen[bytes], key: str, witness: Node, fault: Callable[[], None] | None) -> None:
    """Has a key set, and waits until it's there. The fault happens while the write is under way."""
    assert writer.stdin and writer.stdout
    writer.stdin.write(f"{key}\n".encode())
    if fault:
        fault()
    if not select.select([writer.stdout], [], [], 60)[0] or writer.stdout.readline() != f"{key}\n".encode():
        raise NeverHappened(f"the client has never acknowledged {key}")
    eventually(f"{key} is set", lambda: count(witness, [key]))


def fail_over(client: Client, raftnode: str, store: str) -> str:
    """Returns a note, or raises an error if the client pauses too long or loses a write."""
    with Cluster(raftnode, store=store, is_steady=False) as cluster, ExitStack() as stack:
        leader = cluster.await_leader()
        others = [node for node in cluster.nodes if node is not leader]
        # The node that dies is also the first one that clients ask for the master.
        writer = start(client.command, [leader, *others], stack)
        if client.worker:
            start(client.worker, [leader, *others], stack)
        keys = [f"key-{number}" for number in range(WRITE_COUNT)]
        for key in keys[: WRITE_COUNT // 2]:
            write(writer, key, others[0], None)
        assert [node for node in cluster.nodes if has_served_writes(node)] == [leader], "the client uses another node"
        fault = partial(freeze if client.timeouts else Node.kill, leader)
        pauses: list[float] = []
        # A queue loses a job that its worker has taken but not received, as with Redis. So none is under way.
        if client.worker:
            fault()
        for key in keys[WRITE_COUNT // 2 :]:
            began = time.monotonic()
            write(writer, key, others[0], None if pauses else fault)
            pauses.append(time.monotonic() - began)
        assert [count(node, keys) for node in others] == [WRITE_COUNT] * 2, "an acknowledged write is lost"
        limit = PAUSE_SECONDS_MAX + client.timeouts * TIMEOUT_SECONDS
        assert max(pauses) <= limit, f"the client paused for {max(pauses):.2f} s"
        return f"(paused for {max(pauses):.2f} s)"
