"""Versions of keys, through the commands and the JSON protocol. `VersionModelTests` checks what they contain."""

import json
import os
import pty
import subprocess

import pytest
from harness.cluster import Cluster, eventually
from harness.shell import Shell


@pytest.fixture
def single(raftnode, tmp_path):
    with Cluster(raftnode, 1, store="memory") as cluster, Shell(raftnode, tmp_path, [cluster.nodes[0].port]) as shell:
        shell.run("raftnode config set keep-versions 20 --namespace default")
        yield cluster.nodes[0], shell


def put(node, key, value):
    with node.json() as client:
        return client.insist({"type": "put", "key": key, "value": value, "version": True})["version"]


def test_diff_shows_fields_and_lines(single):
    node, shell = single
    put(node, "text", "one\ntwo\nthree")
    good = put(node, "db", {"pool": {"size": 10}, "a b": [1], "same": 1})
    put(node, "db", {"pool": {"size": 20}, "a b": [1, "\x1b"], "same": 1})
    put(node, "text", "one\n2\nthree")
    lines = shell.run(f"raftnode diff --prefix '' --from {good}").splitlines()
    assert lines[0].startswith(f"--- db (revision {good}, 2") and lines[0].endswith(", by default)")
    assert [line for line in lines if line[1] == " "] == [
        "- $.pool.size: 10",
        "+ $.pool.size: 20",
        '+ $["a b"][1]: "\\u001b"',
        '- 2: "two"',
        '+ 2: "2"',
    ]


def test_a_revert_asks_and_fails_if_the_key_changes_meanwhile(single):
    node, shell = single
    good = put(node, "k", "good")
    put(node, "k", "bad")
    for answer, meanwhile, status, value in [("n", None, 1, "bad"), ("y", "other", 1, "other"), ("y", None, 0, "good")]:
        ours, theirs = pty.openpty()
        command = [node.executable, "revert", "k", "--to", str(good), "--ip", node.address]
        with subprocess.Popen(command, stdin=theirs, stderr=theirs, stdout=subprocess.DEVNULL) as process:
            os.close(theirs)
            shown = b""
            while b"[y/N]" not in shown:
                shown += os.read(ours, 4096)
            assert b'+ "good"' in shown
            if meanwhile:
                put(node, "k", meanwhile)
            os.write(ours, f"{answer}\n".encode())
            assert process.wait(60) == status
        os.close(ours)
        assert shell.run("raftnode get k --raw") == value


def test_long_and_binary_values_come_in_pages(single):
    node, shell = single
    with node.redis() as client:
        for number in range(4):
            client.insist("SET", "k", bytes([250 + number]) * 1_500_000)
        client.pipeline([["SET", f"many/{number}", number] for number in range(1_100)])
        versions = [json.loads(line) for line in shell.run("raftnode history k --json").splitlines()]
        assert [version["value_base64"][:2] for version in versions] == ["+v", "+/", "/P", "/f"]
        first = versions[0]["revision"]
        shell.run(f"raftnode get k --at {first} --raw >first")
        assert (shell.folder / "first").read_bytes() == b"\xfa" * 1_500_000
        assert len(shell.run(f"raftnode diff --prefix many/ --from {first} --json").splitlines()) == 1_100
        assert json.loads(shell.run(f"raftnode revert --prefix '' --to {first} --json"))["reverted"] == 1_101
        assert client.call("DBSIZE").raw == b":1\r\n"


def test_bad_requests_name_their_cause(single):
    node, shell = single
    good = put(node, "k", 1)
    with node.json() as client:
        for request, code in [
            ({"type": "get_at", "key": "k"}, "bad_moment"),
            ({"type": "get_at", "key": "k", "at": good + 10**12}, "bad_moment"),
            ({"type": "get_at", "key": "k", "at": "2020-01-01T00:00:00Z"}, "not_kept"),
            ({"type": "history", "key": "k", "namespace": "other"}, "no_versions"),
            ({"type": "erase_versions", "prefix": "k"}, "bad_key"),
            ({"type": "revert", "key": "k", "prefix": "", "to": good}, "bad_key"),
            ({"type": "revert", "key": "k", "to": good, "if_version": 1}, "bad_condition"),
            ({"type": "revert", "key": "k", "to": good, "ifUnchangedSince": 1}, "misspelled_field"),
            ({"type": "revert", "key": "k", "to": good, "if_unchanged_since": 1}, "condition_failed"),
            ({"type": "config", "name": "keep-versions", "value": 1}, "bad_config"),
        ]:
            assert client.ask(request)["error"]["code"] == code, request
    assert "not_kept" in shell.run("! raftnode get k --at '1h ago'")
    assert "--namespace" in shell.run("! raftnode config set keep-versions 5")


def test_history_still_reads_the_log_archive(raftnode, tmp_path):
    with Cluster(raftnode, 1) as cluster, Shell(raftnode, tmp_path, [cluster.nodes[0].port]) as shell:
        (tmp_path / "bucket").mkdir()
        shell.run(f"raftnode backup schedule {(tmp_path / 'bucket').as_uri()} --every 1h && raftnode backup now")
        shell.run("raftnode config set keep-versions 5 -n kept; raftnode put k 1 -n kept; raftnode put k 2 -n plain")
        assert "VALUE" in shell.run("raftnode history k -n kept")
        shell.run("raftnode put k 3 -n kept; raftnode put other 4 -n kept")
        first = json.loads(shell.run("raftnode history k -n kept --limit 1 --json"))["revision"]
        shell.run(f"raftnode revert --prefix '' --to {first} -n kept")
        assert shell.run("raftnode history -n kept --command revert").count(" revert ") == 2
        for arguments in ("-n kept --archive", "-n plain"):
            assert "NAMESPACE" in shell.run(f"raftnode history k {arguments}")


def test_a_reset_takes_settings_that_the_namespace_lacks(single):
    _, shell = single
    shell.run("raftnode config set work-limit 1s -n app; raftnode config reset -n app")
    shell.run("raftnode config reset keep-versions -n app")


@pytest.mark.parametrize("protocol", ["redis", "json"])
def test_renewals_do_not_grow_a_full_cluster(single, protocol):
    node, shell = single
    value = "x" * 2_000
    shell.run("raftnode config set keep-versions 1000 --namespace default")
    with node.redis() as redis, node.json() as client:

        def renew():
            if protocol == "redis":
                assert redis.insist("EXPIRE", "session", 900).text == b"1"
            else:
                client.insist({"type": "put", "key": "session", "value": value, "if_value": value, "ttl": 900})

        def count():
            return len(client.insist({"type": "history", "key": "session"})["data"])

        def renewal_adds_a_version():
            before = count()
            renew()
            return count() > before

        redis.insist("SET", "session", value, "EX", 900)
        assert renewal_adds_a_version()
        shell.run("raftnode config set maxmemory 1000")
        # A node looks at the settings that other clients have changed every 50 ms.
        eventually("the cluster is full", lambda: redis.call("SET", "other", 1).is_error)
        eventually("versions stop growing", lambda: not renewal_adds_a_version())
        assert not any(renewal_adds_a_version() for _ in range(10)) and count() < 1000
        shell.run("raftnode config set maxmemory 0")
        eventually("versions grow again", renewal_adds_a_version)
