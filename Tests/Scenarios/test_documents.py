"""JSON documents through both protocols, the shell, exports and imports."""

import json

import pytest
from harness.clients import framed
from harness.cluster import Cluster
from harness.shell import Shell

DOCUMENT = '{"pool":{"size":5,"ratio":1.10},"hosts":[],"id":12345678901234567890123}'


@pytest.fixture(scope="module")
def cluster(raftnode):
    with Cluster(raftnode) as started:
        yield started


def code(reply):
    return reply.get("error", {}).get("code")


def test_both_protocols_edit_one_value(cluster):
    with cluster.nodes[0].json() as client, cluster.nodes[1].redis() as redis:

        def ask(kind, **fields):
            return client.ask({"type": kind, "key": "both", **fields})

        assert ask("get_path", path="a")["data"] == {"values": [], "version": 0}
        assert code(ask("put_path", path="a", value=1)) == "no_such_path"
        version = ask("merge", value={"a": {"b": 1, "gone": None}, "indent": []}, version=True)["version"]
        assert ask("get_path", path="indent")["data"] == {"values": [[]], "version": version}
        redis.insist("JSON.ARRAPPEND", "both", "indent", "1.50")
        redis.insist("EXPIRE", "both", 1000)
        assert code(ask("merge", value={"a": None}, if_version=version)) == "condition_failed"
        assert ask("put_path", path="$.a.c", value=None)["data"] is True
        assert ask("merge", path="a", value={"b": None, "d": {"e": None}})["data"] is True
        assert redis.insist("GET", "both").text == b'{"a":{"c":null,"d":{}},"indent":[1.50]}'
        assert int(redis.insist("TTL", "both").text) > 0
        assert ask("get_path", path="$.a.*", consistency="stale")["data"]["values"] == [None, {}]
        assert ask("get", path="a")["data"]["path"] == "a"
        assert code(ask("get_path", path="$[")) == code(ask("put_path", value=1)) == "bad_path"
        assert code(ask("merge", value={}, ttl=5)) == "bad_ttl"
        assert code(ask("merge", value={}, Path="a")) == "misspelled_field"
        deep = json.loads("[" * 126 + "]" * 126)
        assert code(ask("put_path", path="a.d", value=deep)) == "document_too_deep"
        redis.insist("HSET", "hash", "f", 1)
        assert code(ask("get_path", key="hash", path="f")) == "not_a_document"
        operations = [{"type": "merge", "key": key, "value": {"a": None}} for key in ("both", "hash")]
        assert code(client.ask({"type": "batch", "ops": operations})) == "not_a_document"
        assert ask("get_path", path="a.c")["data"]["values"] == [None]


def test_watches_and_notifications_see_edits(cluster):
    node = cluster.nodes[2]
    with node.redis() as client, node.redis() as listener, node.json() as watcher:
        client.insist("CONFIG", "SET", "notify-keyspace-events", "Kd")
        listener.insist("SUBSCRIBE", "__keyspace@0__:seen")
        watcher.insist({"type": "watch", "key": "seen"})
        client.insist("JSON.SET", "seen", "$", '{"n":1}')
        replies = client.transaction([["JSON.NUMINCRBY", "seen", "n", 1], ["JSON.TYPE", "seen", "n"]])
        assert [reply.text for reply in replies.items] == [b"2", b"integer"]
        client.insist("JSON.FORGET", "seen", "n")
        assert [listener.read().items[2].text for _ in range(3)] == [b"json.set", b"json.numincrby", b"json.del"]
        assert b'{"n":1}' in watcher.read_line() and b'{"n":2}' in watcher.read_line()
        assert client.insist("MODULE", "LIST").items[0].items[1].text == b"ReJSON"


def test_users_need_the_permissions_of_the_commands(raftnode):
    with Cluster(raftnode, 1, store="memory") as own, own.nodes[0].redis() as admin, own.nodes[0].json() as client:
        admin.insist("JSON.MSET", "mine", "$", '{"a":1}', "other", "$", '{"a":2}')
        admin.insist("ACL", "SETUSER", "app", "on", ">secret", "~mine", "+@json", "-json.merge")
        client.insist({"type": "login", "user": "app", "password": "secret"})
        for key, expected in ("mine", [None, None, "forbidden"]), ("other", ["forbidden"] * 3):
            fields = {"key": key, "path": "a", "value": 3}
            assert [code(client.ask({"type": t, **fields})) for t in ("get_path", "put_path", "merge")] == expected
        with own.nodes[0].redis() as app:
            app.insist("AUTH", "app", "secret")
            for line in "JSON.MGET mine other $", "JSON.MSET mine $ 1 other $ 1", "JSON.DEBUG MEMORY other":
                assert app.call(*line.split()).text.startswith(b"NOPERM"), line


def test_the_shell_reads_and_writes_paths(raftnode, cluster, tmp_path):
    with Shell(raftnode, tmp_path, [node.port for node in cluster.nodes]) as shell:
        shell.run(f"raftnode put app '{DOCUMENT}'; raftnode put app --path pool.size 20")
        shell.run("raftnode put app --path name db")
        assert shell.run("raftnode get app --path '$.pool.*'; raftnode get app --path name --raw") == "20\n1.10\ndb"
        assert shell.run("raftnode get app --path none", status=1) == ""
        version = shell.run("raftnode get app --path name --show-version").split("\t")[0]
        shell.run(f"raftnode put app --path name --if-version {version} --document 1")
        shell.run(f"raftnode put app --path name --if-version {version} 2", status=1)
        assert "selects nothing" in shell.run("raftnode put app --path no.such 1 || true")
        assert shell.run("raftnode get app") == DOCUMENT.replace(":5", ":20")[:-1] + ',"name":1}\n'


@pytest.mark.parametrize("option", ["", "--json-as-strings"])
def test_exports_and_imports_carry_documents(raftnode, tmp_path, option):
    with Cluster(raftnode, 1, store="memory") as own, own.nodes[0].redis() as client:
        client.insist("JSON.SET", "app", "$", DOCUMENT)
        client.insist("EXPIRE", "app", 1000)
        with Shell(raftnode, tmp_path, [own.nodes[0].port]) as shell:
            assert ("1 JSON document" in shell.run(f"raftnode export {option} dump.rdb")) == (not option)
            client.insist("FLUSHALL")
            shell.run("raftnode import dump.rdb")
        assert client.insist("GET", "app").text.decode() == DOCUMENT
        assert client.insist("JSON.TYPE", "app").text == b"object"
        assert int(client.insist("TTL", "app").text) > 0


def test_an_import_replays_the_edits_in_an_append_only_file(raftnode, tmp_path):
    lines = [f"JSON.SET app $ {DOCUMENT}", "JSON.NUMINCRBY app pool.size 1", "JSON.MSET n $ 1 text $ \"a\""]
    (tmp_path / "appendonly.aof").write_bytes(b"".join(framed(line.split()) for line in lines))
    with Cluster(raftnode, 1, store="memory") as own, Shell(raftnode, tmp_path, [own.nodes[0].port]) as shell:
        shell.run("raftnode import appendonly.aof")
        output = shell.run("for key in app n text; do raftnode get $key; done")
        assert output.split() == [DOCUMENT.replace(":5", ":6"), "1", '"a"']
