"""Clients with long pipelines, slow or pausing clients, and the reasons for which a node drops a client."""

import json
import re
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import pytest
from harness.cluster import Cluster, eventually, with_memory

MIB = 1 << 20
VALUE = b"v" * MIB
TIMEOUT = ["--request-timeout", "2"]


@pytest.fixture
def start(small):
    with ExitStack() as stack:
        yield lambda *words: stack.enter_context(Cluster(small, 1, store="memory", arguments=words)).nodes[0]


def lines(requests):
    return b"".join(json.dumps(request).encode() + b"\n" for request in requests)


def drops(client):
    found = re.findall(r"raft_dropped_clients_(\w+):([1-9]\d*)", client.insist("INFO", "raft").text.decode())
    return {reason: int(count) for reason, count in found}


def await_timeout(node):
    """Returns once --request-timeout has passed on the node's clock. HTTP clients may never pause."""
    with node.redis() as client:
        client.socket.sendall(b"GET /livez HTTP/1.1\r\n")
        assert b" 408 " in client.input.read()


# Backpressure

PIPELINES = {
    "transactions": [["MULTI"], ["INCR", "n"], ["GET", "big"], ["EXEC"]],
    "commands": [["INCR", "n"], ["GET", "big"]],
    "watches": [["WATCH", "big"], ["GET", "big"], ["MULTI"], ["INCR", "n"], ["EXEC"]],
    "scripts": [["EVAL", "return {redis.call('incr', 'n'), redis.call('get', 'big')}", 0]],
    "collections": [["INCR", "n"], ["LRANGE", "list", 0, -1]],
    "blocking": [["INCR", "n"], ["RPUSH", "queue", 1], ["BLPOP", "queue", 0], ["GETEX", "big"]],
    "set-get": [["INCR", "n"], ["SET", "big", 1, "NX", "get"]],
}


def check_pipeline(node, commands, count, size, counter="n"):
    with node.redis() as client:
        client.send(commands * count)
        for number in range(1, count + 1):
            replies = b"".join(client.read().raw for _ in commands)
            assert len(replies) > size
            assert b":%d\r\n" % number in replies[:50] + replies[-50:]
        assert int(client.insist("GET", counter).text) == count


@pytest.mark.parametrize("name", PIPELINES)
def test_a_pipeline_with_more_replies_than_memory_is_answered(start, name):
    node = start()
    with node.redis() as client:
        client.insist("SET", "big", VALUE)
        client.insist("RPUSH", "list", *[VALUE[: MIB // 16]] * 16)
    check_pipeline(node, PIPELINES[name], 200, MIB)


@pytest.mark.parametrize(("clients", "count", "size"), [(8, 400, 100_000), (12, 12, 2 * MIB), (1, 10, 20 * MIB)])
def test_clients_of_a_follower_get_every_reply(small, clients, count, size):
    with Cluster(small, 3, store="memory") as cluster, ThreadPoolExecutor(clients) as pool:
        leader = cluster.await_leader()
        node = next(node for node in cluster.nodes if node is not leader)
        with node.redis() as client:
            for number in range(clients):
                client.insist("SET", f"big{number}", b"v" * size)

        def check(number):
            check_pipeline(node, [["INCR", number], ["GET", f"big{number}"]], count, size, counter=number)

        list(pool.map(check, range(clients)))


def test_json_reads_of_long_values_are_answered(start):
    value = "v" * 10 * MIB
    node = start()
    with node.json() as client:
        client.insist({"type": "put", "key": "big", "value": value})
        client.socket.sendall(lines([{"type": "get", "key": "big"}] * 17 + [{"type": "delete", "key": "big"}]))
        client.input.peek(1)
        # This read ends after those that have started.
        node.await_ready()
        for _ in range(17):
            assert len(client.read_line()) > len(value)
        assert json.loads(client.read_line())["data"] is True


def test_a_json_read_between_writes_returns_a_value_that_has_just_grown(start):
    node = start()
    put, get = {"type": "put", "key": "other", "value": 1}, {"type": "get", "key": "big"}
    with node.json() as client, node.redis() as writer:
        client.insist(put)
        writer.insist("SET", "source", VALUE)
        for _ in range(50):
            writer.insist("SET", "big", "short")
            writer.send([["COPY", "source", "big", "REPLACE"]])
            client.socket.sendall(lines([put, get, put]))
            assert [json.loads(client.read_line()).get("error") for _ in range(3)] == [None] * 3
            writer.read()


# Clients that write before they read


@pytest.mark.parametrize("half_closes", [False, True])
def test_a_redis_client_may_write_everything_before_it_reads(start, half_closes):
    key, count = "k" * 100, 200_000
    with start().redis() as client:
        client.insist("SET", key, VALUE[:300])
        reply = client.insist("GET", key).raw
        client.send([["GET", key]] * count)
        if half_closes:
            client.socket.shutdown(socket.SHUT_WR)
        assert client.input.read(count * len(reply)).count(reply) == count


@pytest.mark.parametrize("half_closes", [False, True])
def test_a_json_client_may_write_everything_before_it_reads(start, half_closes):
    key, count = "k" * 2_000, 30_000
    with start().json() as client:
        client.insist({"type": "put", "key": key, "value": 7})
        client.socket.sendall(lines([{"type": "get", "key": key}]) * count)
        if half_closes:
            client.socket.shutdown(socket.SHUT_WR)
        assert all(client.read_line().endswith(b'"value":7}}\n') for _ in range(count))
        if half_closes:
            assert client.input.read() == b""


# Pauses


def test_a_client_may_pause_in_a_request_only_after_its_login(start):
    node = start(*TIMEOUT)
    with node.redis() as redis, node.json() as client, node.redis() as inline:
        halves = [(redis, b"*1\r\n$4\r\nPI", b"NG\r\n"), (client, b'{"type":', b'"ping"}'), (inline, b"P", b"ING\r\n")]
        for connection, first, _ in halves:
            connection.socket.sendall(first)
        await_timeout(node)
        for connection, _, second in halves:
            connection.socket.sendall(second)
            assert re.search(b"PONG|is_alive", connection.read_line())

        redis.insist("ACL", "SETUSER", "admin", "on", ">secret", "~*", "&*", "+@all")
        redis.insist("AUTH", "admin", "secret")
        redis.insist("ACL", "SETUSER", "default", "off")
        redis.socket.sendall(b"PI")
        for _, first, _ in halves:
            with node.redis() as stranger:
                stranger.socket.sendall(first)
                assert b"did not arrive whole" in stranger.input.read()
        redis.socket.sendall(b"NG\r\n")
        assert redis.read().text == b"PONG"
        assert drops(redis) == {"request_timeout": 4}


@pytest.mark.parametrize("half_closes", [False, True])
def test_a_client_may_pause_before_it_reads(start, half_closes):
    node = start(*TIMEOUT)
    with node.redis() as redis, node.json() as client:
        redis.insist("SET", "big", VALUE * 12)
        redis.send([["GET", "big"]])
        client.socket.sendall(lines([{"type": "get", "key": "big", "keep": True}]))
        for connection in (redis, client):
            if half_closes:
                connection.socket.shutdown(socket.SHUT_WR)
            connection.input.peek(1)
        for _ in range(3):
            await_timeout(node)
        assert len(client.read_line()) > 12 * MIB
        assert len(redis.read().text) == 12 * MIB


def test_a_paused_client_makes_room_for_a_larger_active_one(raftnode, tmp_path):
    # From 2 GiB, clients have a fixed limit of 256 MiB, which the paused ones almost fill.
    executable = with_memory(raftnode, 2_048, tmp_path)
    with Cluster(executable, 1, store="memory", arguments=TIMEOUT) as cluster, ExitStack() as stack:
        node = cluster.nodes[0]
        active, *paused = (stack.enter_context(node.redis()) for _ in range(126))
        for client in paused:
            client.socket.sendall(b"*2\r\n$4\r\nECHO\r\n$%d\r\n" % (3 * MIB) + VALUE * 2)
        # Each MiB of a request earns another second.
        for _ in range(3):
            await_timeout(node)
        assert len(active.insist("ECHO", VALUE * 10).text) == 10 * MIB
        assert 0 < drops(active)["memory"] < 30


# Drops


def test_idle_clients_time_out_as_in_redis(start):
    node = start()
    with ExitStack() as stack:
        subscriber, monitor, blocked, watcher, silent, idle = (stack.enter_context(node.redis()) for _ in range(6))
        subscriber.insist("SUBSCRIBE", "news")
        monitor.insist("MONITOR")
        blocked.send([["BLPOP", "queue", 0]])
        watcher.socket.sendall(lines([{"type": "watch", "key": "k"}]))
        watcher.read_line()
        pooled = stack.enter_context(node.json())
        pooled.insist({"type": "ping"})
        assert idle.call("CONFIG", "SET", "timeout", -1).text.endswith(b"between 0 and 2147483647 inclusive")
        idle.insist("CONFIG", "SET", "timeout", 2)
        since = time.monotonic()
        assert idle.insist("CONFIG", "GET", "timeout").items[1].text == b"2"
        assert idle.input.read() == b""
        assert time.monotonic() - since >= 1.99
        assert silent.input.read() == pooled.input.read() == b""
        with node.redis() as client:
            client.insist("CONFIG", "SET", "timeout", 0)
            client.pipeline([["PUBLISH", "news", 1], ["RPUSH", "queue", 1], ["SET", "k", 1]])
            assert all(each.read_line() for each in (subscriber, monitor, blocked, watcher))
            assert drops(client) == {"idle_timeout": 3}


def test_each_reason_for_a_drop_is_counted_and_logged(start):
    node = start("--max-clients", "8", *TIMEOUT)
    with node.redis() as client, ExitStack() as stack:
        for request in (b"*x\r\n", b"{]", b"\x80", b"QUIT\r\n", b'{"type":"ping"}'):
            with node.redis() as other, suppress(ConnectionResetError):
                other.socket.sendall(request)
                other.input.read()
        with node.redis() as other:
            client.insist("CLIENT", "KILL", "ID", other.insist("CLIENT", "ID").text)
        with node.redis() as other:
            other.insist("SUBSCRIBE", "news")
            for _ in range(256):
                client.insist("PUBLISH", "news", VALUE[: MIB // 16])
            eventually("the subscriber is dropped", lambda: "unread_replies" in drops(client))
        scraper = stack.enter_context(node.redis())
        while not stack.enter_context(node.redis()).call("PING").is_error:
            pass
        expected = {"protocol_error": 3, "killed": 1, "unread_replies": 1, "max_clients": 1}
        assert drops(client) == expected
        scraper.socket.sendall(b"GET /metrics HTTP/1.0\r\n\r\n")
        metrics = scraper.input.read().decode()
        eventually("the last drop is logged", lambda: "(max_clients, " in node.log)
        for reason, count in expected.items():
            assert f'raftnode_dropped_clients_total{{reason="{reason}"}} {count}\n' in metrics
            assert re.search(rf"dropped client 127.0.0.1:\d+: .* \({reason}, 1 since", node.log)
