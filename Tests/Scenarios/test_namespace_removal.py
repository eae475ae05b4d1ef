"""The life of a namespace as its operator sees it: showing, copying and removing it, and bringing it back."""

import json
import os
import pty
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import redis
from harness.cluster import Cluster
from harness.place import Place
from harness.redis_server import RedisServer

OWNER = "~* &* +@all resetdbs db={} owner"


def library(name: str, answer: str, function: str | None = None) -> str:
    return f"#!lua name={name}\nredis.register_function('{function or name}', function() return '{answer}' end)"


def call(client: redis.Redis, line: str, *rest: object) -> Any:
    return client.execute_command(*line.split(), *rest)  # type: ignore[no-untyped-call]


class Teams:
    """A node with an admin, and owners of the namespaces `shop` and `blog`. Each has a key and a library."""

    def __init__(self, place: Place) -> None:
        self.place = place
        self.port = place.cluster.nodes[0].port
        call(redis.Redis("127.0.0.1", self.port), "ACL SETUSER root on >secret ~* &* +@all")
        self.admin = self.connect("root")
        self.shop, self.blog = (self.add(name, OWNER.format(name)) for name in ("shop", "blog"))
        for name, client in (("shop", self.shop), ("blog", self.blog)):
            client.set("name", f"key-of-{name}")
            call(client, "FUNCTION LOAD", library("who", f"code-of-{name}"))
        self.log_in("root")

    def connect(self, user: str, database: Any = 0) -> redis.Redis:
        return redis.Redis("127.0.0.1", self.port, database, username=user, password="secret", socket_timeout=60)

    def add(self, user: str, rules: str, database: Any = 0) -> redis.Redis:
        call(self.admin, f"ACL SETUSER {user} reset on >secret {rules}")
        return self.connect(user, database)

    def log_in(self, user: str) -> None:
        self.place.environment |= {"RAFTNODE_USER": user, "RAFTNODE_PASSWORD": "secret"}

    def run(self, line: str, *rest: object, status: int = 0) -> subprocess.CompletedProcess[str]:
        return self.place.run(*line.split(), *rest, status=status)

    def show(self, namespace: str) -> Any:
        return json.loads(self.run(f"namespaces show {namespace} --json").stdout)

    def libraries(self, namespace: str) -> list[str]:
        return [each["name"] for each in self.show(namespace)["libraries"]]

    def start_archive(self) -> None:
        self.run("backup schedule --log-lag 1s", self.place.address)
        self.run("backup now")

    def history(self, options: str) -> list[Any]:
        return [json.loads(line) for line in self.run(f"history --json {options}").stdout.splitlines()]

    def revision(self, options: str) -> int:
        self.place.await_stored()
        return int(self.history(options)[0]["revision"])

    def restore(self, options: str, status: int = 0) -> subprocess.CompletedProcess[str]:
        return self.run(f"import {options}", self.place.address, status=status)

    def at_terminal(self, answer: bytes, line: str) -> tuple[int, str]:
        node = self.place.cluster.nodes[0]
        environment = {"RAFTNODE_ADDRS": node.address, **self.place.environment}
        ours, theirs = pty.openpty()
        os.write(ours, answer)
        words = [node.executable, *line.split()]
        done = subprocess.run(words, env=environment, stdin=theirs, stderr=theirs, timeout=60, check=False)
        shown = os.read(ours, 1 << 16).decode()
        os.close(ours)
        os.close(theirs)
        return done.returncode, shown


@pytest.fixture
def teams(raftnode: Path) -> Iterator[Teams]:
    with Cluster(raftnode, 1, store="memory") as cluster:
        yield Teams(Place(cluster))


def test_a_removal_asks_first_and_takes_only_that_namespace(teams: Teams) -> None:
    teams.run("config set maxmemory 64MiB --namespace shop")
    teams.add("both", "~* +@all resetdbs db=shop,blog")
    contents = "keys: 1\nusers: shop\nsettings: maxmemory 64MiB\nlibraries: who (1 function)\n"
    assert teams.run("namespaces show shop").stdout == contents
    assert teams.run("namespaces").stdout.startswith("NAMESPACE")
    blog = teams.show("blog")

    status, shown = teams.at_terminal(b"n\n", "namespaces remove shop")
    assert status == 1
    assert contents in shown.replace("\r", "") and "--provision" in shown
    teams.log_in("blog")
    teams.run("namespaces remove shop", status=75)
    teams.log_in("root")
    assert teams.shop.get("name") == b"key-of-shop"

    assert teams.at_terminal(b"y\n", "namespaces remove shop")[0] == 0
    assert teams.show("shop") == {"namespace": "shop", "keys": 0, "users": [], "libraries": [], "settings": {}}
    assert teams.show("blog") == blog
    assert call(teams.admin, "ACL USERS") == [b"blog", b"both", b"default", b"root"]
    assert "had no keys" in teams.run("namespaces remove shop").stdout
    teams.admin.set("first", 1)
    removed = json.loads(teams.run("namespaces remove 0 --json").stdout)
    assert (removed["namespace"], removed["keys"], teams.admin.get("first")) == ("default", 1, None)


def test_an_admin_manages_the_libraries_of_a_namespace(teams: Teams, tmp_path: Path) -> None:
    file = tmp_path / "who.lua"
    file.write_text(library("who", "é"))
    teams.run("namespaces load-library shop", file)
    assert [call(each, "FCALL who 0") for each in (teams.shop, teams.blog)] == ["é".encode(), b"code-of-blog"]
    assert teams.run("namespaces print-library shop who").stdout == file.read_text()
    file.write_text("return 1")
    assert "Missing library metadata" in teams.run("namespaces load-library shop", file, status=75).stderr
    teams.run("namespaces delete-library shop who")
    assert (teams.libraries("shop"), teams.libraries("blog")) == ([], ["who"])
    assert "has no library who" in teams.run("namespaces print-library shop who", status=1).stderr


@pytest.mark.parametrize("way", ["--undo", "--before"])
def test_an_import_brings_a_removed_namespace_back(teams: Teams, way: str) -> None:
    teams.run("config set maxmemory 64MiB --namespace shop")
    teams.add("reader", "%R~a:* ~b:* &news +@read -keys resetdbs db=shop >second off")
    teams.start_archive()
    before, users = teams.show("shop"), call(teams.admin, "ACL LIST")
    teams.run("namespaces remove shop")
    teams.blog.set("name", "later")
    call(teams.blog, "FUNCTION FLUSH")
    revision = teams.revision("--command delnamespace")
    lines = teams.run("history --namespace shop --command delnamespace").stdout.splitlines()[1:]
    assert [line.split(maxsplit=2)[2].split() for line in lines] == [
        f"root delnamespace shop {what}".split() for what in ("(all keys)", "(users, settings and functions)")
    ]

    choice = f"{way} {revision} --namespace shop"
    keys_only = teams.restore(choice, status=int(way == "--undo"))
    assert "left out: 1 setting, 1 library and 2 users of the namespace shop" in keys_only.stderr
    only_keys = {**before, "users": [], "libraries": [], "settings": {}}
    assert teams.show("shop") == only_keys
    assert "would restore: the user shop of shop" in teams.restore(f"{choice} --include all --dry-run").stdout
    teams.restore(f"{choice} --include functions")
    assert teams.show("shop") == {**only_keys, "libraries": before["libraries"]}
    teams.restore(f"{choice} --include all")
    assert teams.show("shop") == before
    assert call(teams.admin, "ACL LIST") == users
    assert call(teams.connect("shop"), "FCALL who 0") == b"code-of-shop"
    assert (teams.blog.get("name"), teams.libraries("blog")) == (b"later", [])
    again = json.loads(teams.restore(f"{choice} --include all --json").stdout)
    assert [each["action"] for each in again["included"]] == ["equal"] * 4


def test_the_manual_brings_a_namespace_back_with_the_user_default(teams: Teams) -> None:
    page = Path(__file__).parents[2] / "Docs/operating/point-in-time-recovery.md"
    text = page.read_text().split("## Bring a namespace back")[1]
    find, undo = re.findall(r"(?m)^raftnode (.*)", text.split("```")[1])
    ((check, expected),) = re.findall(r"(?m)^Check: `raftnode (.*?)` prints `(.*?)`", text)
    teams.start_archive()
    teams.run("namespaces remove shop")
    teams.place.await_stored()
    revision = teams.run(find).stdout.splitlines()[1].split()[1]
    teams.run(re.sub(r"s3://\S+ --undo \d+", f"{teams.place.address} --undo {revision}", undo))
    assert expected in teams.run(check).stdout

    call(teams.admin, "ACL SETUSER default resetdbs db=0")
    users, copy = call(teams.admin, "ACL LIST"), teams.place.cluster.folder / "copy"
    teams.run("snapshot save", copy)
    assert "default is switched off" in teams.run("namespaces remove 0").stderr
    teams.run("import --namespace 0 --include users", copy)
    # Only the flag that Redis adds with `reset` differs.
    assert [line.replace(b" sanitize-payload", b"") for line in call(teams.admin, "ACL LIST")] == [
        line.replace(b" sanitize-payload", b"") for line in users
    ]


def test_an_import_leaves_alone_what_others_have_made_since(teams: Teams, tmp_path: Path) -> None:
    teams.start_archive()
    teams.run("namespaces remove shop")
    teams.add("shop", OWNER.format("blog"))
    (tmp_path / "who.lua").write_text(library("who", "newer"))
    teams.run("namespaces load-library shop", tmp_path / "who.lua")
    revision = teams.revision("--command delnamespace")
    done = teams.restore(f"--undo {revision} --include all", status=1)
    assert "incomplete for 1 library and 1 user" in done.stderr
    assert "newer" in teams.run("namespaces print-library shop who").stdout
    done = teams.restore(f"--before {revision} --namespace shop --include users", status=1)
    assert "not imported: the user shop of shop: a user of that name exists" in done.stderr
    assert teams.show("blog")["users"] == ["blog", "shop"]


def test_history_and_undo_keep_an_owner_within_its_namespace(teams: Teams) -> None:
    teams.admin.mset({"name": "first", "copy": "first"})
    teams.start_archive()
    call(teams.admin, "FUNCTION LOAD", library("common", "shared"))
    call(teams.blog, "PUBLISH name hello")
    call(teams.shop, "PUBLISH name hello")
    call(teams.shop, "FUNCTION FLUSH")
    call(teams.shop, "FUNCTION LOAD", library("other", "wrong", function="who"))
    teams.shop.flushall()
    teams.admin.delete("copy")
    # These two name database 0, but must not count as later writes to the admin's key.
    call(teams.blog, "COPY name copy DB 0")
    with pytest.raises(redis.ResponseError):
        call(teams.blog, "MOVE copy 0")
    call(teams.shop, "PUBLISH name hello")
    first = teams.revision("--command function")

    def listed(options: str) -> list[tuple[str, str | None]]:
        return [(each["command"], each["namespace"]) for each in teams.history(options) if each["revision"] >= first]

    commands = ["publish", "function-flush", "function-load", "flushall", "publish"]
    assert listed("--namespace shop") == [(command, "shop") for command in commands]
    assert listed("--by blog --all-writes") == [("publish", "blog"), ("copy", "blog"), ("move", "blog")]
    assert listed("--by root --command function") == [("function-load", None)]

    teams.restore(f"--undo {first}-latest --by shop --include functions")
    assert (teams.shop.get("name"), call(teams.shop, "FCALL who 0")) == (b"key-of-shop", b"code-of-shop")
    assert (teams.libraries("shop"), teams.admin.get("copy")) == (["who"], None)
    done = teams.restore(f"--undo {first}-latest --by root --command del,function", status=1)
    assert "not undone: 1 change of the cluster's" in done.stderr
    assert (teams.admin.get("copy"), teams.blog.get("copy")) == (b"first", b"key-of-blog")


def test_a_whole_backup_keeps_libraries_and_keys_in_their_namespaces(teams: Teams, tmp_path: Path) -> None:
    teams.admin.set("first", 1)
    teams.run("snapshot save", tmp_path / "copy")
    for client in (teams.shop, teams.blog):
        call(client, "FUNCTION FLUSH")
        client.flushall()
    teams.log_in("shop")
    teams.run("import", tmp_path / "copy", status=1)
    assert teams.shop.keys() == [b"name"] and teams.shop.get("name") == b"key-of-shop"
    first = teams.add("first", OWNER.format(0))
    first.flushall()
    teams.log_in("first")
    teams.run("import --namespace 0", tmp_path / "copy")
    assert first.keys() == [b"first"]
    teams.log_in("root")
    assert "left out: 2 libraries and 2 users of namespaces" in teams.run("import", tmp_path / "copy").stderr
    teams.run("import --include functions", tmp_path / "copy")
    assert [call(each, "FCALL who 0") for each in (teams.shop, teams.blog)] == [b"code-of-shop", b"code-of-blog"]
    assert call(teams.admin, "FUNCTION LIST") == []


def test_an_export_has_no_code_of_another_namespace(teams: Teams, tmp_path: Path) -> None:
    call(teams.admin, "FUNCTION LOAD", library("common", "code-of-all"))
    call(teams.admin, "FUNCTION LOAD", library("older", "code-of-former", function="WHO"))
    call(teams.add("app", "~* +@all resetdbs db=3", 3), "FUNCTION LOAD", library("who", "code-of-app"))

    def export(options: str, status: int) -> tuple[set[str], str]:
        file = tmp_path / f"export{options.replace(' ', '')}"
        errors = teams.run(f"export {options}", file, status=status).stderr
        names = ("all", "former", "app", "shop", "blog")
        return {name for name in names if f"code-of-{name}".encode() in file.read_bytes()}, errors

    codes, errors = export("--namespace shop", 0)
    assert codes == {"shop"} and "left out: 2 shared libraries" in errors
    codes, errors = export("--namespace 3", 1)
    assert codes == {"app", "all"} and 'not exported: the shared library "older"' in errors
    assert export("--namespace 4", 0)[0] == {"all", "former"}
    codes, errors = export("", 1)
    assert codes == {"all", "former"} and errors.count('not exported: the library "who"') == 3

    # A team's deployment replaces the library that it once loaded as a shared one.
    call(teams.add("jobs", "~* +@all resetdbs db=5", 5), "FUNCTION LOAD REPLACE", library("common", "code-of-app"))
    codes, errors = export("--namespace 5", 0)
    assert codes == {"app", "former"} and 'left out: the shared library "common"' in errors


def test_an_import_from_redis_gives_its_libraries_to_the_namespace(teams: Teams) -> None:
    teams.add("app", "~* +@all resetdbs db=3")
    with RedisServer() as server, server.client() as source:
        source.insist("FUNCTION", "LOAD", library("moved", "code-of-source"))
        teams.log_in("app")
        teams.run("import", server.url)
        source.insist("SET", "a", 1)
        teams.run("import --into 3 --flush --private-functions", server.url, status=75)
        teams.log_in("shop")
        teams.run("import", server.url)
        teams.log_in("root")
        teams.run("import --into wiki --private-functions", server.url)
        teams.run("import --into wiki --private-functions --compare", server.url)
        found = [teams.libraries(name) for name in ("3", "shop", "wiki", "blog")]
        assert found == [["moved"], ["moved", "who"], ["moved"], ["who"]]
        assert (teams.shop.get("a"), teams.admin.get("a"), call(teams.admin, "FUNCTION LIST")) == (b"1", None, [])
        teams.run("import --into 5", server.url)
        assert call(teams.admin, "FCALL moved 0") == b"code-of-source"


def test_status_notes_confined_users_who_share_a_channel(teams: Teams) -> None:
    def notes() -> list[str]:
        return [note for note in json.loads(teams.run("status --json").stdout)["notes"] if "channels" in note]

    for user, rules in {
        "one": "db=1 &jobs:* +@pubsub",
        "same": "db=1 &jobs:* +@pubsub",
        "apart": "db=2 &news +@pubsub",
        "deaf": "db=3 &* +@read",
        "locked": "db=4 &* +@pubsub off",
    }.items():
        call(teams.admin, f"ACL SETUSER {user} on nopass resetdbs {rules}")
    assert notes() == []
    call(teams.admin, "ACL SETUSER apart &*:stop")
    (note,) = notes()
    assert "apart, one and same" in note and "--role owner" in note
