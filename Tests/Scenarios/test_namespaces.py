"""Several applications in one cluster, as their clients and its operators see it."""

import base64
import json
import os
import re
import subprocess
import sys
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest
import redis
import rq
from django.conf import settings as django_settings
from django_redis.cache import RedisCache
from harness.browser import Browser
from harness.cluster import Cluster, eventually
from harness.redis_server import RedisServer, insist_all
from harness.shell import Shell

ROOT = Path(__file__).parents[2]
MIB = 1 << 20


@pytest.fixture
def single(raftnode, tmp_path):
    with Cluster(raftnode, 1, store="memory") as cluster, Shell(raftnode, tmp_path, [cluster.nodes[0].port]) as shell:
        yield cluster.nodes[0], shell


def connect(node, database, **options):
    return redis.Redis("127.0.0.1", node.port, db=database, socket_timeout=60, **options)


def uses(shell, status=0):
    return {row["name"]: row for row in json.loads(shell.run("raftnode namespaces --json", status))["namespaces"]}


def problems(shell):
    status = json.loads(shell.run("raftnode status --json || true"))
    return {each["code"] for each in status["troubles"]}


def test_the_manual_moves_three_servers_into_one_cluster(raftnode, tmp_path):
    text = (ROOT / "Docs/operating/namespaces.md").read_text().split("## From three Redis servers")[1]
    commands = text.split("```sh\n")[1].split("```")[0]
    ((check, expected),) = re.findall(r"(?m)^Check: `(.*?)` prints `(.*?)`", text)
    with ExitStack() as stack:
        cluster = stack.enter_context(Cluster(raftnode))
        shell = stack.enter_context(Shell(raftnode, tmp_path, [node.port for node in cluster.nodes]))
        for name in ("cache", "sessions", "queue"):
            server = stack.enter_context(RedisServer())
            with server.client() as client:
                insist_all(client, [["SET", "owner", name], ["RPUSH", name, 1, 2]])
            commands = commands.replace(f"redis://{name}:6379", server.url)
        assert not re.search(r"://(?!127\.0\.0\.1:)|--ip", commands), "a command would dial another host"
        assert re.search(r"(?m)^1 +2 .* 256MiB +allkeys-lru ", shell.run(commands))
        assert shell.run(check).strip() == expected
        owners = [connect(cluster.nodes[2], database).get("owner") for database in range(4)]
        assert owners == [None, b"cache", b"sessions", b"queue"]


def test_an_import_into_a_namespace_touches_no_other(single):
    node, shell = single
    for database in (0, 3, "shop"):
        connect(node, database).set("kept", 1)
    with RedisServer() as server, server.client() as client:
        insist_all(client, [["SET", "a", 1], ["SELECT", 3], ["SET", "b", 1]])
        assert "--into takes only database 0" in shell.run(f"raftnode import {server.url} --into shop --flush", 1)
        assert [connect(node, database).keys() for database in (0, 3, "shop")] == [[b"kept"], [b"kept"], [b"a"]]
        client.insist("FLUSHDB")
        assert "differences: 0" in shell.run(f"raftnode import {server.url} --into shop --compare")


def test_a_followed_copy_stays_in_its_namespace(single):
    node, shell = single
    connect(node, 0).set("b", "kept")
    with RedisServer() as server, server.client() as client:
        client.insist("SET", "a", 1)
        follower = shell.start(f"exec raftnode import {server.url} --into 2 --follow > output")
        eventually("it follows", lambda: any("following" in line for line in shell.lines("output")))
        client.insist("COPY", "a", "b", "DB", 0, "REPLACE")
        eventually("the copy arrives", lambda: connect(node, 2).get("b") == b"1")
        client.insist("MOVE", "a", 3)
        assert follower.wait(60) != 0 and "--into takes only database 0" in follower.communicate()[0]
    assert [connect(node, database).mget("a", "b") for database in (0, 3)] == [[None, b"kept"], [None, None]]


def django_cache(node, database):
    if not django_settings.configured:
        django_settings.configure()
    return RedisCache(f"redis://127.0.0.1:{node.port}/{database}", {})


def test_a_flooded_cache_takes_nothing_from_sessions_and_jobs_during_a_failover(raftnode, tmp_path):
    limit, page = 8 * MIB, os.urandom(16 << 10)
    pages = 10 * limit // len(page)
    with Cluster(raftnode) as cluster, Shell(raftnode, tmp_path, [node.port for node in cluster.nodes]) as shell:
        shell.run(f"""
            raftnode config set maxmemory-policy allkeys-lru && raftnode config set maxmemory 16MiB
            raftnode config set maxmemory {limit} --namespace 1
            for number in 2 3; do raftnode config set maxmemory-policy noeviction --namespace $number; done
        """)
        leader = cluster.await_leader()
        one, other = (node for node in cluster.nodes if node is not leader)
        cache, sessions, queue = django_cache(one, 1), django_cache(other, 2), rq.Queue(connection=connect(other, 3))
        sessions.set_many({f"session:{number}": {"user": number} for number in range(200)}, timeout=600)
        lock = sessions.lock("report", timeout=600)
        assert lock.acquire(blocking=False)
        jobs = [queue.enqueue("math.isqrt", number**2, result_ttl=600) for number in range(300)]
        worker = shell.start(
            f"{sys.executable} -m rq.cli worker --burst --quiet -w rq.SimpleWorker -u redis://127.0.0.1:{other.port}/3"
        )
        done, sizes = threading.Event(), []

        def flood(start):
            for number in range(start, pages, 4):
                cache.set(f"page:{number}", page, timeout=600)
                if number == pages // 2:
                    leader.kill()

        def renew():
            observer = connect(one, 1)
            while not done.is_set():
                assert sessions.touch(f"session:{len(sizes) % 200}", 600)
                sizes.append(observer.info("memory")["used_memory"])

        with ThreadPoolExecutor(5) as pool:
            renewing = pool.submit(renew)
            try:
                list(pool.map(flood, range(4)))
            finally:
                done.set()
            renewing.result()
        assert worker.wait(120) == 0, worker.communicate()[0]
        assert not leader.is_running
        assert [job.return_value(refresh=True) for job in jobs] == list(range(300))
        assert len(sessions.get_many([f"session:{number}" for number in range(200)])) == 200 and lock.owned()
        print(f"the cache's peak is {max(sizes) / limit:.3f} times its limit")
        assert 0.9 * limit < max(sizes) < 1.1 * limit
        evicted = {name: row["evicted"] for name, row in uses(shell, 1).items()}
        assert evicted["1"] > 0.85 * pages and evicted["2"] == evicted["3"] == 0


def test_clients_see_their_namespace(single):
    node, shell = single
    shell.run("raftnode config set maxmemory 1MiB -n 1 && raftnode config set maxmemory-policy allkeys-lfu -n 1")
    cache, plain = connect(node, 1), connect(node, 0)
    plain.set("long", bytes(2 * MIB))
    assert cache.config_get("maxmemory*") == {"maxmemory": str(MIB), "maxmemory-policy": "allkeys-lfu"}
    assert plain.config_get("maxmemory-policy") == {"maxmemory-policy": "noeviction"}
    memory = cache.info("memory")
    assert [memory[name] for name in ("used_memory", "maxmemory", "maxmemory_policy")] == [0, MIB, "allkeys-lfu"]
    assert plain.info("memory")["used_memory"] == memory["raft_cluster_used_memory"] > 2 * MIB
    with pytest.raises(redis.ResponseError, match="raftnode config set maxmemory-policy VALUE --namespace 1"):
        cache.config_set("maxmemory-policy", "allkeys-lru")
    assert re.search(r"maxmemory +1MiB +namespace\n.*\nwork-limit +5s +cluster", shell.run("raftnode config get -n 1"))
    shell.run("raftnode config reset maxmemory-policy --namespace 1")
    assert cache.config_set("maxmemory-policy", "volatile-lru")
    assert shell.run("raftnode config get maxmemory-policy") == "volatile-lru\n"
    assert "a setting of the whole cluster" in shell.run("raftnode config set databases 20 --namespace 1", 64)


def test_a_full_namespace_is_named_in_errors_and_in_the_status(single):
    node, shell = single
    shell.run("raftnode config set maxmemory 10kb --namespace 0")
    full = connect(node, 0)
    full.set("long", bytes(11_000))
    with pytest.raises(redis.OutOfMemoryError, match='of namespace "default"'):
        full.set("more", 1)
    for watches in (False, True):
        with full.pipeline() as transaction, pytest.raises(redis.ResponseError, match='of namespace "default"'):
            if watches:
                transaction.watch("other")
                transaction.multi()
            transaction.delete("long").set("more", 1).execute()
    with node.json() as client:
        error = client.ask({"type": "put", "key": "more", "value": 1})["error"]
        assert (error["code"], error["outcome"]) == ("data_full", "not_executed")
        client.insist({"type": "put", "namespace": "shop", "key": "more", "value": 1})
    assert full.keys() == [b"long"] and uses(shell)["default"]["rejected"] == 4
    eventually("status warns", lambda: problems(shell) == {"namespace_full"})
    (advice,) = re.findall(r"raftnode config set .*", shell.run("raftnode status || true"))
    shell.run(advice)
    assert full.set("more", 1)
    shell.run("raftnode config set maxmemory 11.5KiB --namespace default")
    eventually("status warns early", lambda: problems(shell) == {"namespace_almost_full"})
    with node.json() as client:
        assert "'default'" in client.ask({"type": "config", "namespace": "0", "value": {}})["error"]["message"]
        client.insist({"type": "config", "namespace": "default", "value": {"maxmemory": "1024GiB"}, "force": True})
    eventually("status warns of the sum", lambda: problems(shell) == {"limits_exceed_capacity"})


def test_a_confined_user_cannot_raise_its_limits(single):
    node, shell = single
    shell.run("raftnode config set maxmemory 1MiB --namespace shop")
    connect(node, 0).execute_command("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all", "db=shop")
    for name, value in (("maxmemory", 0), ("maxmemory-policy", "allkeys-lru")):
        with pytest.raises(redis.ResponseError, match="only a user with all namespaces"):
            connect(node, 0, username="app", password="secret").config_set(name, value)
    for command in ("set maxmemory 1GiB", "reset"):
        output = shell.run(f"RAFTNODE_PASSWORD=secret raftnode config {command} -n shop --user app || true")
        assert "only a user with all namespaces" in output
    assert shell.run("raftnode config get maxmemory --namespace shop") == "1MiB\n"


def test_operators_see_who_uses_what(raftnode, tmp_path):
    odd = 'a"b\\c\n<i>'
    with Cluster(raftnode, store="memory") as cluster, Shell(raftnode, tmp_path, [cluster.nodes[0].port]) as shell:
        for node in cluster.nodes:
            with node.redis() as client:
                insist_all(client, [["SELECT", 1], ["SET", "a", 1], ["GET", "a"]])
                insist_all(client, [["SELECT", odd], ["GET", "a"], ["SET", "b", 1]])
        with cluster.nodes[0].json() as client:
            for number in range(120):
                client.insist({"type": "put", "namespace": f"n{number}", "key": "k", "value": 1})
            client.insist({"type": "get", "namespace": "1", "key": "absent"})
            client.insist({"type": "config", "namespace": odd, "value": {"maxmemory": "1mb"}})
        rows = uses(shell)
        assert [[rows[name][field] for field in ("keys", "requests", "hits", "misses")] for name in ("1", odd)] == [
            [1, 7, 3, 1],
            [1, 6, 0, 3],
        ]
        assert len(shell.run("raftnode namespaces").splitlines()) == 1 + len(rows) == 123
        with urllib.request.urlopen(f"http://{cluster.nodes[0].address}/metrics", timeout=60) as answer:
            metrics = answer.read()
        assert metrics.count(b"\nraftnode_namespace_keys{") == 100
        assert rb'raftnode_namespace_limit_bytes{name="a\"b\\\\c\\x0a<i>"} 1048576' in metrics
        subprocess.run(["promtool", "check", "metrics"], input=metrics, check=True)
        with Browser() as browser:
            browser.open(cluster.nodes[0].address, "namespaces")
            browser.await_text("#namespaces tr", "1\xa0MiB0\xa0%noeviction20\xa0%00")
            assert not browser.faults and not browser.texts("#namespaces i")
        # Clients choose the names without settings, which may tell about their data.
        shell.run("echo sesame | raftnode user add prometheus --role monitor")
        login = {"Authorization": "Basic " + base64.b64encode(b"prometheus:sesame").decode()}
        request = urllib.request.Request(f"http://{cluster.nodes[0].address}/metrics", headers=login)
        with urllib.request.urlopen(request, timeout=60) as answer:
            names = re.findall(rb'(?m)^raftnode_namespace_keys\{name="(.)', answer.read())
        assert sorted(names) == [b"1", b"a"]


def test_a_provision_file_declares_settings_and_a_backup_keeps_them(raftnode, tmp_path):
    file = tmp_path / "provision"
    file.write_text("config set maxmemory 1MiB --namespace 0\nconfig set work-limit 1s --namespace='my app'\n")
    with ExitStack() as stack:
        cluster = stack.enter_context(Cluster(raftnode, 1, arguments=["--provision", str(file), "--databases", "64"]))
        shell = stack.enter_context(Shell(raftnode, tmp_path, [cluster.nodes[0].port]))
        limits = "raftnode config get maxmemory -n default; raftnode config get work-limit -n 'my app'"
        eventually("the file is applied", lambda: shell.run(limits) == "1MiB\n1s\n")
        file.write_text("config reset --namespace default\nconfig set reply-limit 2MiB --namespace 0\n")
        eventually("the change is applied", lambda: shell.run(limits) == "0\n1s\n")
        assert shell.run("raftnode config get reply-limit -n 0") == "2MiB\n"
        assert "config set databases 71" in shell.run("raftnode config set work-limit 1s -n 70")
        eventually("there are more databases", lambda: shell.run("raftnode config get databases") == "64\n")
        connect(cluster.nodes[0], 62).rpush("list", 1)
        assert connect(cluster.nodes[0], 0).info("keyspace")["db62"]["keys"] == 1
        shell.run("raftnode snapshot save saved && raftnode export dump.rdb")
        restored = stack.enter_context(Cluster(raftnode, 1, arguments=["--restore-from", str(tmp_path / "saved")]))
        copy = restored.nodes[0]
        assert shell.run(f"raftnode config get work-limit -n 'my app' --ip {copy.address}") == "1s\n"
        for source in ("dump.rdb", "saved"):
            connect(copy, 62).flushdb()
            shell.run(f"raftnode import {source} --ip {copy.address}")
            assert connect(copy, 62).lrange("list", 0, -1) == [b"1"]


def test_redis_cli_finds_hot_keys(single):
    node, shell = single
    shell.run("raftnode config set maxmemory-policy allkeys-lfu --namespace 1")
    with node.redis() as client:
        insist_all(client, [["SELECT", 1], *(["SET", f"key:{number}", 1] for number in range(300))])
        insist_all(client, [["GET", "key:7"]] * 500)
        assert client.pipeline([["SET", "new", 1], ["OBJECT", "FREQ", "new"]])[1].text == b"5"
    summary = shell.run(f"redis-cli -p {node.port} -n 1 --hotkeys").split("-------- summary -------")[1]
    assert re.findall(r"counter: (\d+)\s+keyname: (\S+)", summary)[0] in {("15", '"key:7"'), ("15", "key:7")}
