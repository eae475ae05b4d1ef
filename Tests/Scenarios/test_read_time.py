"""Reads see the current time, although the log's time advances only with entries."""

import time
from json import loads

import pytest
from harness.cluster import Cluster, eventually

NULL = b"$-1\r\n"


@pytest.fixture(scope="module")
def cluster(raftnode):
    with Cluster(raftnode) as cluster:
        yield cluster


def now():
    return int(time.time() * 1000)


def pass_time(milliseconds):
    while now() <= milliseconds:
        time.sleep(0.001)


READS = {
    "get": lambda redis, _: redis.insist("GET", "k").raw == NULL,
    "transaction": lambda redis, _: redis.transaction([["GET", "k"]]).items[0].raw == NULL,
    "script": lambda redis, _: redis.insist("EVAL_RO", "return redis.call('get', 'k')", 0).raw == NULL,
    "long script": lambda redis, _: (
        redis.insist("EVAL_RO", "for i = 1, 300000 do end return redis.call('get', 'k')", 0).raw == NULL
    ),
    "keys": lambda redis, _: not redis.insist("KEYS", "k").items,
    "field": lambda redis, _: redis.insist("HGET", "h", "f").raw == NULL,
    "json": lambda _, json: "brief" not in str(json.insist({"type": "get", "key": "k"})),
    "json scan": lambda _, json: "'k'" not in str(json.insist({"type": "scan"})),
}


@pytest.mark.parametrize("kind", READS)
def test_data_is_gone_right_after_its_expiry(cluster, kind):
    for node in cluster.nodes * 2:
        with node.redis() as redis, node.json() as json:
            end = now() + 70
            redis.transaction(
                [["SET", "k", "brief", "PXAT", end], ["HSET", "h", "f", 1], ["HPEXPIREAT", "h", end, "FIELDS", 1, "f"]]
            )
            pass_time(end)
            assert READS[kind](redis, json)


@pytest.mark.parametrize("commands", [[["GET", "k"]], [["MULTI"], ["GET", "k"], ["EXEC"]]])
def test_a_key_expires_while_the_majority_is_down(raftnode, commands):
    with Cluster(raftnode) as cluster:
        # A leader that survived would have a tick in its log.
        leader = cluster.await_leader()
        node = next(node for node in cluster.nodes if node is not leader)
        others = [other for other in cluster.nodes if other is not node]
        with node.redis() as client:
            client.insist("SET", "k", "v", "PX", 300)
        for other in others:
            other.kill()
        pass_time(now() + 3000)
        for other in others:
            other.start()
        # Until there is a leader, a read may be refused. The first answer counts.
        assert eventually("a read is answered", lambda: answer(node, commands)).raw.endswith(NULL)


def answer(node, commands):
    with node.redis() as client:
        reply = client.pipeline(commands)[-1]
    return None if reply.is_error else reply


def test_pipelined_json_reads_keep_their_order_around_an_expiry(cluster):
    requests = b'{"type":"scan","prefix":"brief","keep":true}\n{"type":"scan","prefix":"other","keep":true}\n'
    for node in cluster.nodes * 2:
        with node.redis() as redis, node.json() as json:
            end = now() + 70
            redis.insist("SET", "brief", "v", "PXAT", end)
            pass_time(end)
            json.socket.sendall(requests)
            first, second = loads(json.read_line()), loads(json.read_line())
            assert first["data"] == [] and first["index"] <= second["index"]


@pytest.mark.parametrize("command", ["EVAL", "EVAL_RO"])
def test_time_passes_during_a_slow_script_in_a_pipeline(cluster, command):
    clock = "return redis.call('time')"
    slow = "local s = 'x' for i = 1, 20 do s = s .. s end for i = 1, 200 do local t = s .. i end " + clock
    with cluster.nodes[0].redis() as client:
        before, after = client.pipeline([[command, slow, 0], [command, clock, 0]])
        assert [] < [int(part.text) for part in before.items] < [int(part.text) for part in after.items]


def test_remaining_lifetimes_are_current(cluster):
    for node in cluster.nodes:
        with node.redis() as client:
            end = now() + 600_000
            client.transaction(
                [["SET", "k", "v", "PXAT", end], ["HSET", "h", "f", 1], ["HPEXPIREAT", "h", end, "FIELDS", 1, "f"]]
            )
            pass_time(now() + 150)
            most = end - now()
            key, fields = client.transaction([["PTTL", "k"], ["HPTTL", "h", "FIELDS", 1, "f"]]).items
            assert end - now() <= int(key.text) == int(fields.items[0].text) <= most


def test_scripts_see_the_time_and_fresh_random_numbers_without_an_entry(raftnode):
    with Cluster(raftnode) as cluster:
        with cluster.nodes[0].redis() as client:
            client.insist("SET", "k", "v")
        pass_time(now() + 300)
        numbers = []
        for node in cluster.nodes:
            with node.redis() as client, node.json() as json:
                revision = json.insist({"type": "scan"})
                start = now()
                seconds, micros = client.insist("EVAL_RO", "return redis.call('time')", 0).items
                assert start <= int(seconds.text) * 1000 + int(micros.text) // 1000 <= now()
                script = "return {math.random(1e9), math.random(1e9)}"
                numbers += [client.insist("EVAL_RO", script, 0).raw for _ in range(10)]
                assert json.insist({"type": "scan"}) == revision
        assert len(set(numbers)) == 30
