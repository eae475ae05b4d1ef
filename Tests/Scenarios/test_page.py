"""Tests the status page in Chromium, the rights to its data, and the log lines that name who changed what."""

import base64
import http.client
import json
import shutil
from contextlib import closing
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pytest
from harness.browser import Browser
from harness.clients import RedisClient
from harness.cluster import Cluster, Node, eventually

MARKUP = "<img/src=x/onerror=window.hacked=1>"
PLAIN = (MARKUP, "</script><script>hacked=1</script>", "\"'`${hacked=1}", "a&key=b#c?d=%41+ e", "__proto__", "W" * 900)
# Each key, and the text that must stand for it.
HOSTILE = {name.encode(): name for name in PLAIN} | {
    b"": "(empty)",
    b"\xff\x00\r\n": r"\xff\x00\x0d\x0a",
    rb"\xff": r"\\xff",
    "größe🔑\u202etxt".encode(): r"größe🔑\xe2\x80\xaetxt",
}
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
        ("", "/keys", 403),
        ("", "/login", 401),
        ("default", "/keys", 403),
        ("watcher", "/keys", 403),
        ("app", "/keys?key=secret:key", 403),
        ("app", "/keys?key=secret:write", 403),
        ("app", "/keys?namespace=secrets", 403),
        ("app", "/keys?key=app:1", 200),
        ("app", "/keys?key=app:%", 404),
        ("app", "/keys?cursor=x", 400),
        ("app", "/keys?key=app:1&cursor=9223372036854775807", 400),
    ):
        assert fetch(node, path, user)[0] == status, (user, path, fetch(node, path, user))
    assert [key["name"] for key in data(node, "/keys", "app")["keys"]] == ["app:1", "secret:write"]
    assert "secret:key" not in fetch(node, "/activity")[1]
    for path in ("/activity", "/namespaces"):
        assert "secret" in str(data(node, path))
        for user in ("watcher", "app"):
            assert not any(name in str(data(node, path, user)) for name in ("secret", "root")), (path, user)
    assert f":{client.socket.getsockname()[1]}" not in str(data(node, "/activity", "watcher"))


def check_values(node: Node, client: RedisClient) -> None:
    """Each type shows all of its members once, part by part."""
    members = [f"member-{number}" for number in range(600)]
    for command in ("RPUSH k {}", "SADD k {}", "HSET k {} 1", "ZADD k 1 {}", "XADD k * f {}"):
        client.pipeline([["DEL", "k"], *(command.format(member).split() for member in members)])
        parts = [data(node, "/keys?key=k")]
        while parts[-1]["cursor"] != "0":
            parts.append(data(node, f"/keys?key=k&cursor={quote(parts[-1]['cursor'])}"))
        words = [word for part in parts for row in part["rows"] for word in " ".join(row).split()]
        assert sorted(word for word in words if "member" in word) == sorted(members), command


def check_browser(node: Node, client: RedisClient, browser: Browser) -> None:
    client.insist("ACL", "SETUSER", "root", "on", ">sesame", *USERS["root"].split())
    client.insist("AUTH", "root", "sesame")
    client.insist("CONFIG", "SET", "slowlog-log-slower-than", 0)
    client.pipeline([["SELECT", MARKUP], ["CLIENT", "SETNAME", MARKUP], ["MSET", *range(20)], ["FLUSHDB"]])
    for place, key in enumerate(sorted(HOSTILE)):
        client.insist("SET", key, f"{MARKUP} {place}.")
    browser.resize(360, 800)
    browser.call("Page.navigate", url=f"http://root:sesame@{node.address}/login")
    browser.await_text("body", "ok")
    browser.call("Page.navigate", url=f"http://{node.address}/")
    eventually("the client shows", lambda: client.call("PING") and MARKUP in "".join(browser.texts("#clients")))
    for part in ("#events", "#slow", "#namespaces a"):
        browser.await_text(part, MARKUP)
    browser.await_text("#user", "root")
    browser.await_text("#charts li", "MiB")
    fits = "document.documentElement.scrollWidth <= innerWidth"
    assert browser.run(fits)
    browser.click("#namespaces a[href*=onerror]")
    names = eventually("the keys are listed", lambda: browser.texts("#found a"))
    assert names == [HOSTILE[key] for key in sorted(HOSTILE)], names
    for place, name in enumerate(names):
        browser.click("#found a", place)
        browser.await_text("#value", f"{MARKUP} {place}.")
        assert browser.texts("#key") == [name] and browser.run(fits), name
    browser.run(r"document.getElementById('match').value = '\\xff*'")
    browser.click("#search button")
    eventually("the pattern finds one key", lambda: browser.texts("#found a") == [r"\xff\x00\x0d\x0a"])
    assert browser.run("!window.hacked && !document.querySelector('main img, main script')")
    node.kill()
    browser.await_text("#state", "does not answer")
    assert not browser.faults, browser.faults


def check_without_users(node: Node, client: RedisClient) -> None:
    for command in ("SET a 1", "SET b 1 PX 1", "MGET a a c"):
        client.insist(*command.split())
    assert data(node, "/keys?key=a", "")["rows"] == [["1"]]
    for host, status in (("site.example:80", 403), ("127.0.0.1.example", 403), ("[::1]:1", 200), (node.address, 200)):
        assert fetch(node, "/keys", host=host)[0] == status, host
    lines = ("keyspace_hits_total 2\n", "keyspace_misses_total 1\n", "expired_keys_total 1\n")
    eventually("the metrics count", lambda: all(line in fetch(node, "/metrics")[1] for line in lines))
    client.insist("SELECT", 1)
    for command in ["FLUSHDB"] * 120 + ["FLUSHALL"]:
        client.insist(command)
    eventually("a flood doesn't hide a real flush", lambda: "flushed all namespaces (1 key)" in node.log)


@pytest.mark.skipif(not shutil.which("chromium"), reason="there is no chromium")
def test_keys_in_a_browser(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store="memory", arguments=["--browse-keys"]) as cluster:
        node = cluster.nodes[0]
        with node.redis() as client, Browser() as browser:
            check_without_users(node, client)
            check_browser(node, client, browser)


def test_logs_and_permissions(raftnode: Path) -> None:
    with Cluster(raftnode, store="memory") as cluster:
        node = cluster.nodes[0]
        assert fetch(node, "/keys")[0] == fetch(node, "/keys", "default")[0] == 403
        with node.redis() as client:
            check_log(cluster, client)
            check_rights(node, client)
            check_values(node, client)
