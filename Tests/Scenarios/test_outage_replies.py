"""What a Redis client sees of a node that stops, or has no majority. A real Redis is the control."""

import itertools
import os
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress

import pytest
import redis
from harness.clients import RedisClient
from harness.cluster import Cluster, eventually
from harness.redis_server import RedisServer
from redis.backoff import NoBackoff
from redis.retry import Retry

SWIFT_GREETING = [["HELLO", 3, "SETNAME", "raftnode-store"], ["SELECT", 1]]


def errors_until_closed(client, commands):
    errors = []
    with suppress(ConnectionError):
        for command in itertools.cycle(commands):
            errors += [reply.text for reply in [client.call(*command)] if reply.is_error]
    return errors


def errors_during(stop, port):
    """The error replies of clients that push and pop, or are blocked, until their server has stopped."""
    work = [[["RPUSH", "jobs", "a"], ["BRPOP", "jobs", 1], ["INCR", "rounds"]]] * 8 + [[["BRPOP", "none", 0]]] * 2
    with ThreadPoolExecutor(len(work)) as pool, ExitStack() as stack:
        witness, *clients = (stack.enter_context(RedisClient(port)) for _ in range(len(work) + 1))
        results = pool.map(errors_until_closed, clients, work)
        try:
            start = int(witness.insist("INCR", "rounds").text)
            eventually("the clients work", lambda: int(witness.insist("GET", "rounds").text) > start + 20)
        finally:
            stop()
        return [error for errors in results for error in errors]


def test_no_client_sees_an_error_during_a_rolling_restart(raftnode):
    with RedisServer() as server:
        assert errors_during(server.process.terminate, server.port) == []
    with Cluster(raftnode) as cluster:
        for node in cluster.nodes:
            assert errors_during(node.stop, node.port) == []
            node.start()
            node.await_ready()
            eventually("all nodes vote, and keep up", cluster.is_settled)


@contextmanager
def alone(cluster, node):
    others = [each.process for each in cluster.nodes if each is not node]
    for process in others:
        process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, process.pid, os.WSTOPPED)
    yield
    for process in others:
        process.send_signal(signal.SIGCONT)
    node.await_ready()


def is_loading(port):
    with RedisClient(port) as client:
        return b"\nloading:1" in client.insist("INFO", "persistence").text


@pytest.mark.parametrize("style", ["tryagain", "loading"])
def test_a_node_without_a_majority(raftnode, style):
    with Cluster(raftnode, arguments=["--request-timeout", "5"]) as cluster, ExitStack() as stack:
        leader = cluster.await_leader()
        with leader.json() as operator:
            operator.insist({"type": "config", "name": "outage-replies", "value": style})
        blocked, writer, taker, leaver, witness = (stack.enter_context(leader.redis()) for _ in range(5))
        witness.insist("RPUSH", "jobs", "a", "b", "c")
        blocked.send([["BLPOP", "none", 0]])
        eventually("it is blocked", lambda: b"blocked_clients:1" in witness.insist("INFO", "clients").text)
        with alone(cluster, leader):
            taker.send([["BRPOP", "jobs", 0]])
            leaver.send([["BLPOP", "jobs", 0]])
            writer.send([["ECHO", "before"], ["INCR", "n"], ["ECHO", "after"]])
            leaver.close()
            assert blocked.input.readline() == b""
            eventually("the node is cut off", lambda: is_loading(leader.port))
            refusal = b"-LOADING not executed: "
            for command in (["SET", "a", 1], ["GET", "a"], ["WATCH", "a"], ["BRPOP", "jobs", 0], ["AUTH", "a", "b"]):
                with leader.redis() as client:
                    assert client.call(*command).raw.startswith(refusal), command
            with leader.redis() as client:
                assert client.pipeline([*SWIFT_GREETING, ["SET", "a", 1]])[-1].raw.startswith(b"-TRYAGAIN")
            # A leader that has stepped down by then hasn't appended the write.
            assert writer.read().text == b"before"
            assert taker.input.readline()[: len(refusal)] in (b"", refusal)
            if style == "tryagain":
                assert writer.read().raw.startswith((b"-UNKNOWN", refusal)) and writer.read().text == b"after"
            else:
                assert writer.input.readline()[: len(refusal)] in (b"", refusal)
            with pytest.raises(redis.BusyLoadingError):
                redis.Redis(port=leader.port, retry=Retry(NoBackoff(), 0)).set("a", 1)
        # This write follows the two pops, so they have run.
        eventually("a write succeeds", lambda: not witness.call("SET", "a", 1).is_error)
        jobs = ["LRANGE", "jobs", 0, -1]
        eventually("no job is lost", lambda: [job.text for job in witness.insist(*jobs).items] == [b"a", b"b", b"c"])
