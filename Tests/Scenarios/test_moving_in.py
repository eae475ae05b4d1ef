"""Moves one database of a real Redis into a namespace, and starts nodes in the directory of a Redis."""

import shlex
import shutil
import signal
import subprocess

import pytest
from harness.cluster import Cluster, eventually
from harness.redis_server import RedisServer, insist_all
from test_moving import run

FILLING = [
    *(["SET", "zero", 0], ["SELECT", 1], ["SET", "text", 1], ["RPUSH", "list", "a", "b"]),
    *(["SELECT", 20], ["SET", "twenty", 20], ["SELECT", 1]),
]
NAMESPACES = (0, 1, 2, 3, "db20", "shop")


def keys(node):
    """The keys of each namespace that has any."""
    found = {}
    with node.redis() as client:
        for namespace in NAMESPACES:
            client.insist("SELECT", namespace)
            found[namespace] = sorted(key.text.decode() for key in client.insist("KEYS", "*").items)
    return {namespace: names for namespace, names in found.items() if names}


@pytest.fixture
def node(raftnode):
    with Cluster(raftnode, 1, store="memory") as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def source():
    with RedisServer("redis-server", "--databases", 32, "--appendonly", "yes", "--appendfsync", "always") as server:
        with server.client() as client:
            insist_all(client, FILLING)
            yield server, client


@pytest.mark.parametrize("form", ["address", "server", "rdb", "aof"])
def test_any_database_moves_to_any_namespace(node, source, form):
    server, _ = source
    with node.redis() as client:
        insist_all(client, [["SET", "kept", 1], ["SELECT", 2], ["SET", "flushed", 1]])
    path = {"rdb": server.save(), "aof": server.folder / "appendonlydir"}.get(form, server.url)

    def database(number):
        return [f"{path}/{number}"] if form == "address" else [path, "--database", number]

    assert "imported: 2 keys" in run(node, "import", *database(1), "--into", 2, "--flush")
    assert "differences: 0" in run(node, "import", *database(1), "--into", 2, "--compare")
    assert "differences: 3" in run(node, "import", *database(20), "--into", 2, "--compare", status=1)
    run(node, "import", *database(0), "--into", "shop")
    run(node, "import", *database(20))
    assert "no keys in database 5" in run(node, "import", *database(5))
    assert keys(node) == {0: ["kept"], 2: ["list", "text"], "db20": ["twenty"], "shop": ["zero"]}


def test_an_address_that_ends_with_0_copies_only_that_database(node, source):
    with node.redis() as client:
        insist_all(client, [["SELECT", 1], ["SET", "ours", 1]])
    output = run(node, "import", f"{source[0].url}/0", "--flush")
    assert keys(node) == {0: ["zero"], 1: ["ours"]} and "leave out /0" in output
    run(node, "import", source[0].url, "--flush")
    assert keys(node) == {0: ["zero"], 1: ["list", "text"], "db20": ["twenty"]}


def test_a_wrong_database_is_named(node, source):
    url = source[0].url
    for arguments, cause in [
        ([f"{url}/32"], "its last one is 31"),
        ([f"{url}/one"], "the number of a database"),
        ([f"{url}/-1"], "the number of a database"),
        ([f"{url}/1", "--database", 2], "--database names another"),
        ([url, "--database", "one"], "the number of a database"),
    ]:
        assert cause in run(node, "import", *arguments, status=64)
    assert keys(node) == {}


def test_a_followed_database_switches_while_the_others_get_writes(node, source, tmp_path):
    server, client = source
    output = tmp_path / "output"
    command = [node.executable, "import", f"{server.url}/1", "--into", "2", "--follow", "--ip", node.address]
    with output.open("w") as file, subprocess.Popen(command, stdout=file, stderr=file) as follower:
        try:
            eventually("it follows", lambda: "imported: 2 keys" in output.read_text())
            for changes, expected in [
                ("MOVE text 0; COPY list copy DB 1; COPY list away DB 3", ["copy", "list"]),
                ("SELECT 0; MOVE zero 1; COPY text back DB 1; FLUSHDB", ["back", "copy", "list", "zero"]),
                ("SWAPDB 0 3; SWAPDB 1 20", ["twenty"]),
                ("FLUSHALL; SELECT 1; SET last 1; SELECT 0", ["last"]),
            ]:
                insist_all(client, [change.split() for change in changes.split(";")])
                eventually(f"{changes} arrives", lambda wanted=expected: keys(node) == {2: wanted})

            def is_safe():
                client.insist("INCR", "busy")
                return "safe to switch" in output.read_text().splitlines()[-1]

            eventually("it is safe", is_safe)
            follower.send_signal(signal.SIGTERM)
            eventually("it ends", lambda: client.insist("INCR", "busy") and follower.poll() is not None)
            assert follower.returncode == 0, output.read_text()
        finally:
            follower.kill()
    assert keys(node) == {2: ["last"]}


def test_a_namespace_of_a_backup_moves_to_another(node, tmp_path):
    file = tmp_path / "snapshot"
    with node.redis() as client:
        insist_all(client, FILLING[:4])
    run(node, "snapshot", "save", file)
    run(node, "import", file, "--namespace", 1, "--into", "shop", "--yes")
    run(node, "import", file, "--namespace", 1, "--match", "t*", "--into", 0, "--yes")
    for arguments, cause in [
        (["--into", 3], "--into needs --namespace"),
        (["--database", 1], "with --namespace"),
        (["--namespace", 1, "--into", 3, "--include", "all"], "copies only keys"),
        (["--namespace", 1, "--into", 16], "last database is 15"),
    ]:
        assert cause in run(node, "import", file, *arguments, status=64)
    assert keys(node) == {0: ["text", "zero"], 1: ["list", "text"], "shop": ["list", "text"]}


@pytest.mark.parametrize("store", ["memory", None, "database"])
@pytest.mark.parametrize("names", ["dump.rdb", "appendonlydir, dump.rdb"])
def test_a_node_names_the_files_of_redis_in_its_volume(raftnode, source, store, names):
    server, _ = source
    server.save()
    with Cluster(raftnode, 1, store=store, starts=False) as cluster:
        node = cluster.nodes[0]
        volume = node.folder / "old redis"
        shutil.copytree(server.folder, volume)
        if "appendonlydir" not in names:
            shutil.rmtree(volume / "appendonlydir")
        options = ["--volume", str(volume)]
        node.start(extra=options)
        # The folder has the log of Redis too, and a durable node shares its directory with no such file.
        if store != "memory":
            assert node.await_end() != 0
            options = shlex.split(node.log.partition("as with ")[2].partition(". Once")[0])
            node.start(extra=options)
        (line,) = eventually("it tells", lambda: [line for line in node.log.splitlines() if "files of Redis" in line])
        if store == "memory":
            assert "with --start-empty" in line and node.stop() == 0
            node.start(extra=[*options, "--start-empty"])
        node.await_ready()
        assert f"doesn't load: {names}." in line
        advised = shlex.split(line.rpartition(": raftnode ")[2])
        assert advised[1] == str(volume / names.split(",")[0])
        subprocess.run([raftnode, *advised], check=True, capture_output=True)
        assert keys(node) == {0: ["zero"], 1: ["list", "text"], "db20": ["twenty"]}
