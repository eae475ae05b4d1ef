"""A blocking pop whose client has given up loses no job, with the default settings."""

import socket
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path

import pytest
from harness.clients import Command, RedisClient
from harness.cluster import Cluster, eventually
from test_outage_replies import alone

JOBS = [b"%d" % number for number in range(10)]


@pytest.fixture
def cluster(raftnode: Path) -> Iterator[Cluster]:
    """The leader outlasts a hang of its followers, so it commits the pops when they return."""
    with Cluster(raftnode, store="memory", arguments=["--election-timeout", "4"]) as cluster:
        yield cluster


@pytest.fixture
def admin(cluster: Cluster) -> Iterator[RedisClient]:
    with cluster.await_leader().redis() as client:
        yield client


def give_up(cluster: Cluster, pipelines: Sequence[Sequence[Command]], first: Command = ("PING",), after: float = 1.1):
    """Each worker sends a pipeline while the followers hang, and leaves. Returns once those have run."""
    leader = cluster.await_leader()
    with ExitStack() as stack:
        workers = [stack.enter_context(leader.redis()) for _ in pipelines]
        for worker in workers:
            worker.insist(*first)
        stack.enter_context(alone(cluster, leader))
        for worker, pipeline in zip(workers, pipelines, strict=True):
            worker.send(pipeline)
        time.sleep(after)
        for worker in workers:
            worker.close()
        # The node notices their end before it answers a later connection.
        leader.status()
    with leader.redis() as client:
        client.insist("DEL", "none")


def await_items(client: RedisClient, command: str, expected: list[bytes]) -> None:
    def items() -> list[bytes]:
        return sorted(item.text for item in client.insist(*command.split()).items)

    eventually(f"{command} has all jobs again", lambda: items() == sorted(expected), 15)


@pytest.mark.parametrize("after", [0.2, 1.1])
def test_ten_workers_give_up(cluster: Cluster, admin: RedisClient, after: float) -> None:
    admin.insist("RPUSH", "jobs", *JOBS)
    give_up(cluster, [[["BLPOP", "jobs", 0]]] * 10, after=after)
    await_items(admin, "LRANGE jobs 0 -1", JOBS)


def test_every_blocking_pop_in_a_pipeline(cluster: Cluster, admin: RedisClient) -> None:
    scored = [word for job in JOBS for word in (job + b".5", job)]
    admin.insist("RPUSH", "jobs", *JOBS)
    admin.insist("RPUSH", "single", 1)
    admin.insist("ZADD", "ranked", *scored)
    lines = "INCR n; BLPOP none jobs 0; BRPOP jobs 0; BLMPOP 0 1 jobs LEFT COUNT 3; BLMPOP 0 1 jobs RIGHT"
    lines += "; BZPOPMIN ranked 0; BZPOPMAX ranked 0; BZMPOP 0 1 ranked MIN COUNT 2"
    lines += "; MULTI; BLPOP single 0; INCR n; EXEC"
    give_up(cluster, [[line.split() for line in lines.split(";")]])
    await_items(admin, "LRANGE jobs 0 -1", JOBS)
    await_items(admin, "ZRANGE ranked 0 -1 WITHSCORES", scored)
    assert [job.text for job in admin.insist("LRANGE", "jobs", 0, -1).items] == JOBS
    assert [admin.insist(*words).text for words in (["GET", "n"], ["LLEN", "single"])] == [b"2", b"0"]


def test_a_worker_that_may_not_push(cluster: Cluster, admin: RedisClient) -> None:
    admin.insist("RPUSH", "jobs", *JOBS)
    admin.insist("ACL", "SETUSER", "worker", "on", ">secret", "~jobs", "+blpop")
    give_up(cluster, [[["BLPOP", "jobs", 0]]], ["AUTH", "worker", "secret"])
    await_items(admin, "LRANGE jobs 0 -1", JOBS)


def test_a_job_waits_for_room_in_its_namespace(cluster: Cluster, admin: RedisClient) -> None:
    admin.insist("RPUSH", "jobs", *JOBS)
    admin.insist("SET", "ballast", bytes(100_000))
    with cluster.await_leader().json() as operator:
        operator.insist({"type": "config", "namespace": "default", "name": "maxmemory", "value": "50kb"})
    eventually("the namespace is full", lambda: admin.call("SET", "a", 1).is_error)
    give_up(cluster, [[["BLPOP", "jobs", 0]]])
    assert admin.insist("LLEN", "jobs").text == b"9"
    admin.insist("DEL", "ballast")
    await_items(admin, "LRANGE jobs 0 -1", JOBS)


def test_a_script_that_ends_its_input_gets_its_job(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store="memory") as cluster, cluster.nodes[0].redis() as script:
        script.send([["RPUSH", "jobs", "a"], ["BLPOP", "jobs", 0]])
        script.socket.shutdown(socket.SHUT_WR)
        assert script.read().text == b"1" and script.read().items[1].text == b"a"


def test_a_stopping_node_leaves_a_worker_a_second_to_record_its_job(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store="memory") as cluster:
        node = cluster.nodes[0]
        with node.redis() as popper, node.redis() as recorder:
            recorder.insist("RPUSH", "jobs", *JOBS)
            start = time.monotonic()
            popper.insist("BRPOP", "jobs", 0)
            node.process.terminate()
            with pytest.raises(OSError):
                while time.monotonic() < start + 60:
                    recorder.call("HSET", "taken", "job", 1)
            # The node counts whole milliseconds.
            assert time.monotonic() - start > 0.99
        assert node.await_end() == 0
