"""Tests the rights to the console's data, and the log lines that name who changed what."""

import base64
import http.client
import json
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

from harness.clients import RedisClient
from harness.cluster import Cluster, Node, eventually

USERS = {
    "root": "~* &* +@all",
    "watcher": "+info +dbsize",
    "app": "~app:* %W~secret:write db=default +@read +info +slowlog",
}


def fetch(node: Node, path: str, user: str = "", host: str = "localhost") -> tuple[int, str]:
    headers = {"Authorization": "Basic " + base64.b64encode(f"{user}:sesame".encode()).decode()} if user else {}

    def attempt() -> tuple[int, str] | None:
        with closing(http.client.HTTPConnection("127.0.0.1", node.port, timeout=60)) as connection:
            connection.request("GET", path, headers={"Host": host, **headers})
            response = connection.getresponse()
            return None if response.status == 503 else (response.status, response.read().decode())

    return eventually(f"{path} is available", attempt)


def data(node: Node, path: str, user: str = "root") -> Any:
    status, body = fetch(node, path, user)
    assert status == 200, (path, status, body)
    return json.loads(body)


def check_log(cluster: Cluster, client: RedisClient) -> None:
    def await_line(text: str) -> None:
        eventually(f"all nodes log {text}", lambda: all(text in node.log for node in cluster.nodes))

    eventually("all hear each other", lambda: all(len(data(n, "/activity", "")["nodes"]) == 3 for n in cluster.nodes))
    address = f"address 127.0.0.1:{client.socket.getsockname()[1]}, revision "
    # The admin comes last, because default then no longer manages users.
    for name, rules in reversed(USERS.items()):
        client.insist("ACL", "SETUSER", name, "on", ">sesame", *rules.split())
        await_line(f'added user "{name}": user "default", {address}')
    client.insist("AUTH", "root", "sesame")
    client.pipeline([["SELECT", 'secret"\n'], ["SET", "a", 1], ["EVAL", "redis.call('flushdb')", 0], ["SELECT", 0]])
    await_line(rf'flushed namespace "secret\x22\x0a" (1 key): user "root", {address}')
    with cluster.nodes[1].json() as other:
        other.insist({"type": "login", "user": "root", "password": "sesame"})
        other.insist({"type": "config", "name": "work-limit", "value": "5ms"})
        client.insist("SELECT", "undone")
        assert client.transaction([["FLUSHDB"], ["EVAL", "while true do end", 0]]).is_error
        other.insist({"type": "config", "name": "work-limit", "value": "5s"})
    await_line('changed work-limit from "5ms" to "5s": user "root", address 127.0.0.1:')
    client.insist("SELECT", 0)
    client.transaction([["MSET", "a", 1, "b", 2], ["FLUSHALL"]])
    await_line(f'flushed all namespaces (2 keys): user "root", {address}')
    client.insist("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    await_line(f'changed maxmemory-policy from "noeviction" to "allkeys-lru": user "root", {address}')

    def change_leases() -> bool:
        with cluster.await_leader().json() as operator:
            operator.ask({"type": "login", "user": "root", "password": "sesame"})
            return "error" not in operator.ask({"type": "lease", "on": True})

    eventually("lease reads are on", change_leases)
    await_line('turned lease reads on: user "root", address 127.0.0.1:')
    assert not any("sesame" in node.log or "undone" in node.log for node in cluster.nodes)


def check_rights(node: Node, client: RedisClient) -> None:
    client.insist("CONFIG", "SET", "slowlog-log-slower-than", 0)
    client.insist("MSET", "secret:key", 1, "secret:write", 2, "app:1", 3)
    client.pipeline([["SELECT", "secrets"], ["SET", "app:1", 1], ["SELECT", 0]])
    client.insist("ACL", "SETUSER", "default", "on")
    for user, path, status in (
        ("", "/login", 401),
        ("", "/users", 403),
        ("watcher", "/users", 403),
        ("watcher", "/charts", 200),
        ("app", "/users", 403),
        ("app", "/charts", 403),
        ("app", "/health", 200),
        ("root", "/users", 200),
    ):
        assert fetch(node, path, user)[0] == status, (user, path, fetch(node, path, user))
    assert "secret:key" not in fetch(node, "/activity")[1]
    assert "sesame" not in fetch(node, "/users", "root")[1]
    for path in ("/activity", "/namespaces"):
        assert "secret" in str(data(node, path))
        for user in ("watcher", "app"):
            assert not any(name in str(data(node, path, user)) for name in ("secret", "root")), (path, user)
    assert f":{client.socket.getsockname()[1]}" not in str(data(node, "/activity", "watcher"))


def check_without_users(node: Node, client: RedisClient) -> None:
    for command in ("SET a 1", "SET b 1 PX 1", "MGET a a c"):
        client.insist(*command.split())
    for host, status in (("site.example:80", 403), ("127.0.0.1.example", 403), ("[::1]:1", 200), (node.address, 200)):
        assert fetch(node, "/activity", host=host)[0] == status, host
    lines = ("keyspace_hits_total 2\n", "keyspace_misses_total 1\n", "expired_keys_total 1\n")
    eventually("the metrics count", lambda: all(line in fetch(node, "/metrics")[1] for line in lines))
    client.insist("SELECT", 1)
    for command in ["FLUSHDB"] * 120 + ["FLUSHALL"]:
        client.insist(command)
    eventually("a flood doesn't hide a real flush", lambda: "flushed all namespaces (1 key)" in node.log)


def test_without_users(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store="memory") as cluster, cluster.nodes[0].redis() as client:
        check_without_users(cluster.nodes[0], client)


def add_user(client: RedisClient, name: str, rules: str) -> None:
    client.insist("ACL", "SETUSER", name, "on", ">sesame", *rules.split())


def test_a_team_sees_nothing_of_others(raftnode: Path) -> None:
    paths = ("/activity", "/namespaces", "/users", "/settings")
    with Cluster(raftnode, 1, store="memory") as cluster, ExitStack() as stack:
        node = cluster.nodes[0]

        def connect(user: str) -> RedisClient:
            client = stack.enter_context(node.redis())
            client.insist("AUTH", user, "sesame")
            client.insist("CLIENT", "SETNAME", f"{user}-client")
            return client

        def seen(user: str) -> str:
            return json.dumps([data(node, path, user) for path in paths])

        add_user(stack.enter_context(node.redis()), "root", USERS["root"])
        root, operator = connect("root"), stack.enter_context(node.json())
        root.insist("CONFIG", "SET", "slowlog-log-slower-than", 0)
        operator.insist({"type": "login", "user": "root", "password": "sesame"})
        for team in ("shop", "blog"):
            operator.insist({"type": "config", "namespace": team, "value": {"maxmemory": "7mb"}})
            add_user(root, team, f"~* &* +@all owner resetdbs db={team}")
            add_user(root, f"{team}-app", f"~* +@read +@write +@connection +info resetdbs db={team}")
            connect(team).insist("SET", f"{team}-key", "private")
            connect(f"{team}-app").pipeline([["SELECT", team], ["SET", f"{team}-app-key", "private"]])
        add_user(root, "narrow", "~public:* +@read +info resetdbs db=shop")
        add_user(root, "both", "~* +@read +@connection resetdbs db=shop db=blog")
        for user in ("root", "both"):
            connect(user).pipeline([["SELECT", "shop"], ["GET", f"{user}-key"]])

        for user in ("shop", "shop-app"):
            text = seen(user)
            for own in ("SET shop-key", "SET shop-app-key", "shop-client", "shop-app-client", "narrow", "7340032"):
                assert own in text, (user, own)
            assert not any(word in text for word in ("blog", "root", "both", "private", '"events"', '"counts"')), text
        assert "~public" in seen("shop") and "~public" not in seen("shop-app")
        assert "shop-" not in fetch(node, "/activity", "narrow")[1]
        assert all(word in seen("root") for word in ("blog-key", "shop-key", "blog-client"))
        roles = {user["name"]: user["role"] for user in data(node, "/users")["users"]}
        assert [roles[name] for name in ("root", "default", "shop", "narrow")] == ["admin", "write", "owner", "read"]
        root.insist("ACL", "SETUSER", "blog", "-acl|list")
        assert fetch(node, "/users", "blog")[0] == 403
        for path in ("/health", "/charts", "/metrics"):
            assert fetch(node, path, "shop")[0] == 403, path

        # A new team with the same names doesn't see its predecessor's commands.
        operator.insist({"type": "namespace", "action": "remove", "namespace": "shop"})
        add_user(root, "shop", "~* &* +@all owner resetdbs db=shop")
        add_user(root, "shop-app", "~* +@read +info resetdbs db=shop")
        assert data(node, "/activity", "shop")["slow"] == data(node, "/activity", "shop-app")["slow"] == []


def test_logs_and_permissions(raftnode: Path) -> None:
    with Cluster(raftnode, store="memory") as cluster:
        node = cluster.nodes[0]
        with node.redis() as client:
            check_log(cluster, client)
            check_rights(node, client)
