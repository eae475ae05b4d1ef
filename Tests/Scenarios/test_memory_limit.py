"""Requests within the documented limits must not crash a node that has 1 GiB of memory."""

import json
import random
import re
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest
from harness.clients import framed
from harness.cluster import Cluster, eventually, with_memory
from harness.releases import WRITER_OF_OLD_LEVELS, build_release

MIB = 1 << 20
BIT = 400_000_000
# These tests write gigabytes, so a node may have to wait long for the disk.
PATIENT = ["--election-timeout", "10", "--request-timeout", "300"]


@pytest.fixture(scope="module")
def slow_disk(tmp_path_factory):
    """The environment in which each read of a file waits a millisecond."""
    library = tmp_path_factory.mktemp("library") / "slow_disk.so"
    source = Path(__file__).parents[2] / "Benchmarks/sizes/slow_disk.c"
    subprocess.run(["clang", "-shared", "-fPIC", "-o", library, source], check=True)
    return {"LD_PRELOAD": str(library)}


def expect_bits(cluster, count):
    for node in cluster.nodes:
        with node.redis(600) as client:
            assert [client.insist("GETBIT", f"k{n}", BIT).text for n in range(count)] == [b"1"] * count


@pytest.mark.parametrize("is_whole", [False, True], ids=["in chunks", "as level 8 stores them"])
def test_deleting_cold_long_values(raftnode, small, slow_disk, is_whole):
    keys = [f"k{n}" for n in range(32)]
    chance = random.Random(1)
    long, short = chance.randbytes(32 * MIB), chance.randbytes(4_000)
    with Cluster(raftnode, 1, arguments=PATIENT, starts=False) as cluster:
        node = cluster.nodes[0]
        cluster.start(*((build_release(WRITER_OF_OLD_LEVELS), ["--hold-level", "8"]) if is_whole else ()))
        with node.redis(600) as client:
            for number in range(300):
                client.insist("SET", f"a{number}", short)
            for key in keys:
                client.insist("SET", key, long)
        assert node.stop() == 0
        node.environment.update(slow_disk)
        cluster.start(small)
        with node.redis(600) as client:
            # These reads show the node that its disk is slow, so it starts to prefetch.
            for number in range(300):
                assert client.insist("GET", f"a{number}").text == short
            assert client.insist("DEL", *keys).text == b"32"
            assert client.insist("DBSIZE").text == b"300"


def test_transactions_delete_long_values_without_loading_them(small):
    keys = [f"k{n}" for n in range(12)]
    with Cluster(small, 1, arguments=PATIENT) as cluster:
        node = cluster.nodes[0]
        with node.redis(600) as client:
            for key in keys:
                client.insist("SETBIT", key, BIT, 1)
        assert node.stop() == 0
        cluster.start()
        with node.redis(600) as client:
            # The second command exceeds work-memory-limit, so the first is undone.
            assert client.transaction([["DEL", *keys[:9]], ["DEL", *keys[9:]]]).is_error
            expect_bits(cluster, 12)
            assert client.transaction([["DEL", *keys[:9]]]).items[0].text == b"9"
        peak = re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[0]
        assert 1_024 * int(peak) < 9 * BIT // 8


def test_pipeline_of_transactions_that_create_much_data(small):
    with Cluster(small, 3, arguments=PATIENT) as cluster:
        commands = [words for n in range(30) for words in (["MULTI"], ["SETBIT", f"k{n}", BIT, 1], ["EXEC"])]
        with cluster.await_leader().redis(600) as client:
            assert [reply.raw for reply in client.pipeline(commands)[2::3]] == [b"*1\r\n:0\r\n"] * 30
        cluster.kill()
        cluster.start()
        expect_bits(cluster, 30)


@pytest.mark.parametrize("form", ["command", "script", "watched transaction"])
def test_many_clients_that_create_much_data(small, form):
    def create(number, client):
        key = f"k{number}"
        commands = {
            "command": [["SETBIT", key, BIT, 1]],
            "script": [["EVAL", "return redis.call('setbit', KEYS[1], ARGV[1], 1)", 1, key, BIT]],
            "watched transaction": [["MULTI"], ["SETBIT", key, BIT, 1], ["EXEC"]],
        }
        return client.pipeline(commands[form])[-1].raw

    with Cluster(small, 1, arguments=PATIENT) as cluster, ExitStack() as stack, ThreadPoolExecutor(30) as pool:
        clients = [stack.enter_context(cluster.nodes[0].redis(600)) for _ in range(30)]
        for client in clients:
            client.insist("WATCH", "unchanged")
        # A command that ran twice would reply with the bit that it has set.
        assert all(reply.endswith(b":0\r\n") for reply in pool.map(create, range(30), clients))
        expect_bits(cluster, 30)


@pytest.mark.parametrize("is_transaction", [False, True])
def test_pipeline_that_creates_much_data_starves_no_client(small, is_transaction):
    with Cluster(small, 1, store="memory", arguments=PATIENT) as cluster:
        with cluster.nodes[0].redis(600) as hog, cluster.nodes[0].redis(600) as other:
            hog.insist("SETBIT", "long", BIT, 1)
            other.insist("WATCH", "unchanged")
            hog.send([["COPY", "long", "copy", "REPLACE"], ["INCR", "copies"]] * 100)
            hog.read()
            count = ["EVAL", "return tonumber(redis.call('get', 'copies') or 0)", 0]
            reply = other.transaction([count]).items[0] if is_transaction else other.insist(*count)
            assert int(reply.text) < 50


@pytest.mark.parametrize("is_transaction", [False, True])
def test_crowd_that_creates_much_data_starves_no_client(small, is_transaction):
    create = "redis.call('copy', KEYS[1], 'copy', 'replace') return redis.call('incr', 'copies')"
    count = ["EVAL", "return tonumber(redis.call('get', 'copies'))", 0]
    with Cluster(small, 1, store="memory", arguments=PATIENT) as cluster, ExitStack() as stack:
        other, *crowd = (stack.enter_context(cluster.nodes[0].redis(600)) for _ in range(61))
        other.insist("SETBIT", "long", BIT, 1)
        other.insist("WATCH", "unchanged")
        for client in crowd:
            client.send([["EVAL", create, 1, "long"]])
        eventually("the crowd has queued up", lambda: other.insist("EXISTS", "copies").text == b"1")
        reply = other.transaction([count]).items[0] if is_transaction else other.insist(*count)
        assert int(reply.text) < 30
        assert sorted(int(client.read().text) for client in crowd) == list(range(1, 61))


def test_small_writes_pass_large_ones_that_wait_for_flushes(small, tmp_path):
    library = tmp_path / "slow_flush.so"
    subprocess.run(["clang", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("slow_flush.c")], check=True)
    create = "redis.call('setbit', KEYS[1], ARGV[1], 1) return tonumber(redis.call('get', 'count') or 0)"
    with Cluster(small, 1, arguments=PATIENT, environment={"LD_PRELOAD": str(library)}) as cluster:
        with cluster.nodes[0].redis(600) as hog, cluster.nodes[0].redis(600) as other, ThreadPoolExecutor(1) as pool:
            replies = pool.submit(lambda: [hog.insist("EVAL", create, 1, f"k{n}", BIT) for n in range(7)])
            while not replies.done():
                other.insist("EVAL", "return redis.call('incr', 'count')", 0)
            counts = [int(reply.text) for reply in replies.result()]
            # Behind each large write in the log, only one or two small ones would run.
            assert counts[-1] - counts[-3] > 20


def test_postponed_writes_fail_at_the_request_timeout(small):
    create = "redis.call('copy', KEYS[1], 'copy', 'replace') return redis.call('incr', 'copies')"
    with Cluster(small, 1, store="memory", arguments=["--request-timeout", "3"]) as cluster, ExitStack() as stack:
        other, *crowd = (stack.enter_context(cluster.nodes[0].redis(600)) for _ in range(901))
        other.insist("SETBIT", "long", BIT, 1)
        for client in crowd:
            client.send([["EVAL", create, 1, "long"]])
        rejected = sum(client.read().raw.startswith(b"-LOADING") for client in crowd)
        assert rejected > 0
        assert int(other.insist("GET", "copies").text) <= len(crowd) - rejected


def test_in_memory_node_stops_a_pipeline_at_its_data_limit(small):
    with Cluster(small, 1, store="memory", arguments=PATIENT) as cluster, cluster.nodes[0].redis(600) as client:
        replies = client.pipeline(["SETBIT", f"k{n}", BIT, 1] for n in range(30))
        stored = sum(reply.raw == b":0\r\n" for reply in replies)
        assert 5 <= stored <= 6
        assert all(reply.raw.startswith(b"-OOM") for reply in replies[stored:])
        expect_bits(cluster, stored)


@pytest.mark.parametrize("form", ["transaction", "script"])
def test_in_memory_node_gives_up_its_snapshots_for_a_command(small, form):
    script = "local t = {} for i = 1, 7 do t[i] = string.rep('x', 5e7) end return #t"
    with Cluster(small, 1, store="memory", arguments=PATIENT) as cluster, cluster.nodes[0].redis(600) as client:
        with cluster.nodes[0].json(600) as operator:
            copies = []
            for _ in range(2):
                for number in range(5):
                    client.insist("SETBIT", f"k{number}", BIT, 1)
                copies.append(operator.insist({"type": "snapshot"})["data"]["id"])
                client.insist("FLUSHALL")
            for number in range(4):
                client.insist("SETBIT", f"other{number}", BIT, 1)
            if form == "script":
                assert client.insist("EVAL", script, 0).text == b"7"
            else:
                client.transaction([["SETBIT", f"k{number}", BIT, 1] for number in range(6)])
                expect_bits(cluster, 6)
            assert operator.ask({"type": "snapshot", "id": copies[0], "offset": 0})["error"]["code"] == "no_snapshot"


def test_in_memory_node_gives_up_a_snapshot_that_does_not_fit(small):
    arguments = [*PATIENT, "--data-bytes-max", "700MB"]
    with Cluster(small, 1, store="memory", arguments=arguments) as cluster, cluster.nodes[0].redis(600) as client:
        # A snapshot would share long values with the state, but it copies short ones.
        for _ in range(70):
            client.insist("RPUSH", "list", *[bytes(800)] * 10_000)
        with cluster.nodes[0].json(600) as operator:
            copy = operator.insist({"type": "snapshot"})["data"]["id"]
            assert operator.ask({"type": "snapshot", "id": copy, "offset": 0})["error"]["code"] == "no_snapshot"
        assert client.insist("LLEN", "list").text == b"700000"


def test_in_memory_node_reports_a_received_snapshot_that_does_not_fit(raftnode, tmp_path):
    with Cluster(raftnode, store="memory", arguments=["--log-bytes-max", "16MB"]) as cluster:
        leader = cluster.await_leader()
        member = next(node for node in cluster.nodes if node is not leader)
        member.kill()
        with leader.redis() as client:
            for number in range(300):
                client.insist("SET", f"k{number}", bytes(MIB))
        member.start(with_memory(raftnode, 256, tmp_path))
        eventually("the member names the cause", lambda: "too little free memory" in member.log)
        assert member.is_running
        member.kill()
        member.start(raftnode)
        member.await_ready()
        with member.redis() as client:
            assert client.insist("DBSIZE").text == b"300"


def test_plain_json_put_beyond_a_limit_is_not_acknowledged(raftnode):
    with Cluster(raftnode, 1) as cluster, cluster.nodes[0].json() as client:
        setting = ["config", "set", "work-memory-limit", "1MiB"]
        subprocess.run([raftnode, *setting, "--ip", cluster.nodes[0].address], check=True)
        client.insist({"type": "put", "key": "k", "value": "old"})
        assert client.ask({"type": "put", "key": "k", "value": "x" * 2 * MIB})["error"]["code"] == "too_large"
        assert client.insist({"type": "get", "key": "k"})["data"]["value"] == "old"


def test_long_values_that_compress_well(small):
    value = bytes(50_000_000)
    with Cluster(small, 1, arguments=PATIENT) as cluster, cluster.nodes[0].redis(600) as client:
        for number in range(30):
            client.insist("SET", f"k{number}", value)
        assert client.insist("DBSIZE").text == b"30"
        assert client.insist("GET", "k0").text == value


@pytest.mark.parametrize("protocol", ["redis", "json"])
def test_many_large_requests_arrive_at_once(small, protocol):
    value = "v" * 6 * MIB
    with Cluster(small, 1, arguments=PATIENT) as cluster, ExitStack() as stack:
        node = cluster.nodes[0]
        clients = [stack.enter_context(node.redis(600)) for _ in range(12)]
        requests = [
            framed(["SET", f"k{n}", value])
            if protocol == "redis"
            else json.dumps({"type": "put", "key": f"k{n}", "value": value}).encode() + b"\n"
            for n in range(12)
        ]
        for client, request in zip(clients, requests, strict=True):
            client.socket.sendall(request[:-100])
        for client, request in zip(clients, requests, strict=True):
            client.socket.sendall(request[-100:])
            reply = client.read_line()
            assert reply == b"+OK\r\n" if protocol == "redis" else "error" not in json.loads(reply)
        with node.redis() as client:
            assert client.insist("DBSIZE").text == b"12"


def memory_of(node):
    with node.redis() as client:
        return {name.decode(): int(value) for name, value in re.findall(rb"(\w+):(\d+)\r", client.insist("INFO").text)}


def test_many_clients_stop_near_the_data_limit_of_in_memory_nodes(small):
    def create(number):
        # The requests arrive one after the other, so each gets an entry of its own.
        with cluster.nodes[number % 3].redis(600) as client:
            return client.call("SETBIT", f"k{number}", BIT, 1).raw

    with Cluster(small, 3, store="memory", arguments=PATIENT) as cluster, ThreadPoolExecutor(45) as pool:
        replies = list(pool.map(create, range(45)))
        assert all(reply == b":0\r\n" or reply.startswith(b"-OOM") for reply in replies)
        # Six values exceed the limit, and each other node may have had one under way.
        assert 6 <= replies.count(b":0\r\n") <= 8
        assert all(node.is_running for node in cluster.nodes)


def test_each_in_memory_node_receives_a_huge_transaction_at_once(small):
    with Cluster(small, 3, store="memory", arguments=PATIENT) as cluster, ExitStack() as stack:
        leader = cluster.await_leader()
        clients = [stack.enter_context(node.redis(600)) for node in cluster.nodes]
        for number in range(5):
            clients[0].insist("SETBIT", f"k{number}", BIT, 1)
        expect_bits(cluster, 5)
        for place, client in enumerate(clients):
            client.pipeline([["MULTI"], *(["SETBIT", f"{place}-{n}", BIT, 1] for n in range(7))])
        leader.process.send_signal(signal.SIGSTOP)
        for node, client in zip(cluster.nodes, clients, strict=True):
            client.send([["EXEC"]])
            if node is not leader:
                await_command(node, "exec")
        leader.process.send_signal(signal.SIGCONT)
        assert sorted(len(client.read().items) for client in clients) == [0, 0, 7]
        expect_bits(cluster, 5)


def await_command(node, name):
    with node.redis() as client:
        eventually(f"{name} has arrived", lambda: f"cmd={name}".encode() in client.insist("CLIENT", "LIST").text)


@pytest.mark.parametrize("form", ["DUMP", "get", "scan"])
def test_long_values_are_encoded_for_many_clients(small, form):
    requests = {"get": {"type": "get", "key": "long"}, "scan": {"type": "scan", "prefix": "k", "values": True}}

    def read(_):
        if form in requests:
            with node.json(600) as client:
                return len(json.dumps(client.insist(requests[form])))
        with node.redis(600) as client:
            return len(client.insist("DUMP", "long").text)

    # The log drops the SET at the next heartbeat. With a long election timeout, it would keep the room of a reply.
    arguments = ["--request-timeout", "300", "--data-bytes-max", "700MB"]
    with Cluster(small, 1, store="memory", arguments=arguments) as cluster, ThreadPoolExecutor(8) as pool:
        node = cluster.nodes[0]
        with node.redis(600) as client:
            client.insist("SET", "long", "v" * 60 * MIB)
            for number in range(9):
                client.insist("COPY", "long", f"k{number}")
        assert all(length > 60 * MIB for length in pool.map(read, range(8)))


def test_largest_requests_take_turns(small):
    def store(number):
        with cluster.nodes[number % 3].redis(600) as client:
            return client.call("SET", f"k{number}", value).raw

    value = bytes(64 * MIB)
    with Cluster(small, 3, arguments=PATIENT) as cluster, ThreadPoolExecutor(9) as pool:
        assert list(pool.map(store, range(9))) == [b"+OK\r\n"] * 9


def test_long_replies_wait_for_slow_readers(small):
    value = bytes(60 * MIB)
    with Cluster(small, 1, arguments=PATIENT) as cluster, ExitStack() as stack, ThreadPoolExecutor(20) as pool:
        node = cluster.nodes[0]
        clients = [stack.enter_context(node.redis(600)) for _ in range(20)]
        clients[0].insist("SET", "long", value)
        for client in clients:
            client.send([["GET", "long"]])
        eventually("the unread replies hold much memory", lambda: memory_of(node)["raft_mem_replies"] > 256 * MIB)
        with node.redis() as other:
            assert other.insist("INCR", "short").text == b"1"
        assert all(pool.map(lambda client: client.read().text == value, clients))


def test_long_reads_wait_for_memory_as_long_as_the_request_timeout(raftnode, tmp_path):
    # With these sizes, a read has room to start, but none to encode its value beside the unread replies.
    executable, value = with_memory(raftnode, 512, tmp_path), "v" * 44 * MIB
    with Cluster(executable, 1, store="memory", arguments=PATIENT) as cluster, ExitStack() as stack:
        node = cluster.nodes[0]
        with node.redis(600) as client:
            client.insist("SET", "long", value)
        readers = [stack.enter_context(node.json(600)) for _ in range(10)]
        for client in readers:
            client.socket.sendall(json.dumps({"type": "get", "key": "long"}).encode() + b"\n")
        eventually("the unread replies hold much memory", lambda: memory_of(node)["raft_mem_replies"] > 64 * MIB)
        # This is the pause of the readers. It is longer than a read waits with the default timeout.
        time.sleep(20)
        with ThreadPoolExecutor(len(readers)) as pool:
            errors = pool.map(lambda client: json.loads(client.read_line()).get("error"), readers)
            assert list(errors) == [None] * len(readers)


def test_a_command_waits_for_a_reader_that_pauses(small):
    with Cluster(small, 1, store="memory", arguments=PATIENT) as cluster, ExitStack() as stack:
        node = cluster.nodes[0]
        writer, *readers = (stack.enter_context(node.redis(600)) for _ in range(4))
        for number in range(4):
            writer.insist("SETBIT", f"long{number}", BIT, 1)
        for client in readers:
            client.send([["MGET", "long0", "long1"]])
        eventually("the unread replies hold much memory", lambda: memory_of(node)["raft_mem_replies"] > 256 * MIB)
        count = writer.send([["MULTI"], *(["SETBIT", f"k{number}", BIT, 1] for number in range(7)), ["EXEC"]])
        # This is the pause of the readers. It is longer than a command waits for other memory.
        time.sleep(4.5)
        assert [len(client.read().items) for client in readers] == [2] * 3
        assert len([writer.read() for _ in range(count)][-1].items) == 7


def test_small_writes_pass_the_large_ones_of_their_address(raftnode):
    with Cluster(raftnode, 3, arguments=PATIENT) as cluster, ExitStack() as stack:
        leader = cluster.await_leader()
        followers = [node for node in cluster.nodes if node is not leader]
        observer, other, *crowd = (stack.enter_context(leader.redis(600)) for _ in range(10))
        for node in followers:
            node.process.send_signal(signal.SIGSTOP)
        for number, client in enumerate(crowd):
            client.send([["APPEND", f"k{number}", bytes(5 * MIB)]])
        eventually("all have arrived", lambda: observer.insist("CLIENT", "LIST").text.count(b"cmd=append") == 8)
        other.send([["EVAL", "return redis.call('exists', unpack(KEYS))", 8, *(f"k{n}" for n in range(8))]])
        eventually("the small one has arrived", lambda: b"cmd=eval" in observer.insist("CLIENT", "LIST").text)
        for node in followers:
            node.process.send_signal(signal.SIGCONT)
        assert other.read().text == b"0"
        assert [int(client.read().text) for client in crowd] == [5 * MIB] * 8


@pytest.mark.parametrize("mebibytes", [256, 1_024])
def test_in_memory_node_serves_the_large_requests_of_release_0_6(raftnode, tmp_path, mebibytes):
    with Cluster(with_memory(raftnode, mebibytes, tmp_path), 1, store="memory", arguments=PATIENT) as cluster:
        node = cluster.nodes[0]
        eventually("the leader limits commands", lambda: memory_of(node)["raft_command_memory_limit"] > 0)
        with node.redis(600) as client:
            if mebibytes == 256:
                client.insist("SET", "k", bytes(28 * MIB))
                assert client.insist("GET", "k").text == bytes(28 * MIB)
            else:
                assert len(client.transaction([["SETBIT", f"k{n}", BIT, 1] for n in range(10)]).items) == 10
                expect_bits(cluster, 10)


def test_smallest_member_limits_commands(raftnode, tmp_path):
    def transaction():
        with cluster.nodes[0].redis(600) as client:
            return client.transaction([["SETBIT", f"k{n}", BIT, 1] for n in range(4)])

    def status():
        command = [raftnode, "status", "--ip", cluster.nodes[0].address]
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout

    def limit():
        return memory_of(cluster.nodes[0])["raft_command_memory_limit"]

    with Cluster(raftnode, 3, arguments=["--request-timeout", "300"], starts=False) as cluster:
        tiny = cluster.nodes[2]
        tiny.executable = with_memory(Path(raftnode).resolve(), 256, tmp_path)
        cluster.start()
        eventually("the leader limits commands", lambda: 0 < limit() < 128 * MIB)
        assert b"set by the memory of the smallest member" in transaction().text
        eventually("status warns", lambda: f"{tiny.address} has 256" in status())
        assert tiny.stop() == 0
        tiny.start(Path(raftnode).resolve())
        eventually("the limit rises", lambda: not 0 < limit() < 512 * MIB)
        assert len(transaction().items) == 4


@pytest.mark.parametrize("mebibytes", [None, 1_024], ids=["without a limit", "under ulimit -d"])
def test_scattered_deletions_return_memory_and_split_no_mappings(raftnode, tmp_path, mebibytes):
    def resident():
        return 1_024 * int(re.findall(r"RssAnon:\s*(\d+)", (process / "status").read_text())[0])

    def mappings():
        return len((process / "maps").read_text().splitlines())

    executable = with_memory(raftnode, mebibytes, tmp_path) if mebibytes else raftnode
    # The log shares the values, so it must be short for a deletion to free them.
    arguments = [*PATIENT, "--log-bytes-max", "8MB"]
    with Cluster(executable, 1, store="memory", arguments=arguments) as cluster, cluster.nodes[0].redis(600) as client:
        process = Path(f"/proc/{cluster.nodes[0].process.pid}")
        empty, first_mappings = resident(), mappings()
        batches = [range(start, start + 500) for start in range(0, 20_000, 500)]
        for batch in batches:
            assert {reply.raw for reply in client.pipeline(["SET", n, bytes(4_000)] for n in batch)} == {b"+OK\r\n"}
        full = resident()
        for batch in batches:
            assert client.insist("DEL", *batch[::2]).text == b"250"
        # glibc returns only the pages that lie wholly within a free block, and these values leave it none.
        if b"<jemalloc>" in raftnode.read_bytes():
            eventually("the deleted values' pages are returned", lambda: resident() < full - 20 * MIB)
        # A mapping for each remaining value would reach `vm.max_map_count` with less than 1 GiB of data.
        assert mappings() < first_mappings + 1_000
        client.insist("FLUSHALL")
        eventually("the other pages are returned", lambda: resident() < empty + 32 * MIB)
        client.insist("SET", "long", bytes(60 * MIB))
