"""A recovery, a restore and an empty start happen once, although their options stay or come back."""

import json
import random
import re
import shutil
import socket
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
from harness.cluster import Cluster, Node, eventually
from harness.place import Place


def run(node: Node, *words: object, **variables: str) -> subprocess.CompletedProcess[str]:
    environment = {"RAFTNODE_ADDRS": node.address, "AWS_EC2_METADATA_DISABLED": "true"} | node.environment | variables
    command = [str(node.executable), *map(str, words)]
    return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)


def recover(node: Node, *words: str, **variables: str) -> subprocess.CompletedProcess[str]:
    """The command of a pod in maintenance. The chart of 0.7 sets no ID."""
    return run(node, "recover", "--force-new-cluster", "--volume", node.volume, "--yes", *words, **variables)


def is_ready(node: Node) -> bool:
    with closing(HTTPConnection(node.address, timeout=30)) as connection:
        connection.request("GET", "/readyz")
        return connection.getresponse().status == 200


def problems(node: Node) -> dict[str, str]:
    report = json.loads(run(node, "status", "--json").stdout or "{}")
    return {each["code"]: f"{each['what']} {each['do']}" for each in report.get("troubles", [])}


def await_problem(node: Node, code: str) -> str:
    return eventually(f"status reports {code}", lambda: problems(node).get(code), 40)


def lose(*nodes: Node) -> None:
    for node in nodes:
        node.kill()
    for node in nodes:
        shutil.rmtree(node.volume, ignore_errors=True)


def test_no_recovery_beside_a_running_majority(raftnode: Path, tmp_path: Path) -> None:
    key = tmp_path / "cluster.key"
    subprocess.run([raftnode, "key", "new", key], check=True, capture_output=True)
    variables = {"RAFTNODE_KEY": str(key), "RAFTNODE_PLAIN_CLIENTS": "all"}
    with Cluster(raftnode, environment=variables) as cluster:
        first, _, last = cluster.nodes
        add = [raftnode, "user", "add", "root", "--role", "admin", "--ip", first.address, "--key", key]
        subprocess.run(add, input=b"secret\n", check=True, capture_output=True)
        assert last.stop() == 0
        before = run(last, "check", last.volume).stdout
        refused = recover(last)
        assert (refused.returncode, "a majority of the cluster" in refused.stderr) == (1, True)
        assert run(last, "check", last.volume).stdout == before
        # A copy at another address is a cluster of its own.
        assert recover(last, "--ip", "127.0.0.1:1").returncode == 0


def test_a_recovery_runs_once_and_a_second_cluster_is_not_ready(raftnode: Path) -> None:
    with Cluster(raftnode) as cluster:
        survivor, *others = cluster.nodes
        cluster.kill()
        lose(*others)
        assert recover(survivor, RAFTNODE_RECOVERY_ID="3").returncode == 0
        recovered = run(survivor, "check", survivor.volume).stdout
        # The pod restarts in maintenance.
        assert recover(survivor, RAFTNODE_RECOVERY_ID="3").returncode == 0
        assert run(survivor, "check", survivor.volume).stdout == recovered
        survivor.start()
        survivor.await_ready()
        for node in others:
            node.start()
        eventually("all vote", cluster.is_settled)

        # A rollback stops all nodes, so none can object.
        cluster.kill()
        again = recover(survivor, RAFTNODE_RECOVERY_ID="3")
        assert (again.returncode, "has already run" in again.stderr) == (1, True)

        assert recover(survivor).returncode == 0
        for node in cluster.nodes:
            node.start()
        eventually("it says so", lambda: "refuses requests" in problems(survivor).get("second_cluster", ""))
        eventually("only the majority is ready", lambda: [*map(is_ready, cluster.nodes)] == [False, True, True], 20)
        assert "not_ready" in run(survivor, "put", "color", "red", "--patience", "1").stderr
        lose(*others)
        eventually("the survivor is ready", lambda: is_ready(survivor))


def test_a_survivor_is_ready_beside_a_minority(raftnode: Path) -> None:
    with Cluster(raftnode, 5) as cluster:
        survivor, *others = cluster.nodes
        cluster.kill()
        assert recover(survivor).returncode == 0
        for node in [survivor, *others[:2]]:
            node.start()
        survivor.await_ready()
        for node in others[:2]:
            found = re.compile(rf"{node.address}\b.*different clusters")
            eventually("it finds the old member", lambda found=found: found.search(survivor.log))
        assert is_ready(survivor)
        others[2].start()
        eventually("it yields to a majority", lambda: not is_ready(survivor), 20)


def test_an_ignored_restore_is_reported_after_a_recovery(raftnode: Path, tmp_path: Path) -> None:
    with Cluster(raftnode, 1) as cluster:
        (node,) = cluster.nodes
        snapshot = tmp_path / "saved.snapshot"
        assert run(node, "snapshot", "save", snapshot).returncode == 0
        eventually("the node has recorded its start", (node.volume / "ORIGIN").exists)
        assert node.stop() == 0
        assert recover(node).returncode == 0
        node.start(extra=["--restore-from", str(snapshot)])
        await_problem(node, "restore_ignored")

        lose(node)
        assert run(node, "snapshot", "restore", snapshot, "--volume", node.volume, "--ip", node.address).returncode == 0
        for _ in range(2):
            node.start(extra=["--restore-from", str(snapshot)])
            node.await_ready()
            node.await_quiet_log()
            assert "restore_ignored" not in problems(node)
            assert node.stop() == 0


class Site:
    """Nodes that declare backups to a directory. Each start takes the options of the moment, as variables."""

    def __init__(self, cluster: Cluster, destination: str, name: str) -> None:
        self.cluster = cluster
        self.first = min(cluster.nodes, key=lambda node: node.address)
        self.place = Place(cluster)
        self.place.address = destination
        provision = cluster.folder / "provision"
        provision.write_text(f"backup schedule {destination} --log-lag 1s\n")
        self.fixed = {"RAFTNODE_PROVISION": str(provision), "RAFTNODE_CLUSTER_NAME": name}

    def start(self, **options: str) -> None:
        self.cluster.kill()
        for node in self.cluster.nodes:
            node.environment = self.fixed | {f"RAFTNODE_{name.upper()}": value for name, value in options.items()}
            node.start()

    def lose(self) -> None:
        lose(*self.cluster.nodes)

    def color(self) -> str:
        self.first.await_ready()
        eventually("the node is ready", lambda: is_ready(self.first))
        return json.loads(run(self.first, "get", "color").stdout) or ""

    def store(self, color: str) -> str:
        """Sets the color, waits until it is in the destination, and returns the cluster's ID."""
        self.color()
        identifier: str = self.first.status()["cluster"]
        eventually(
            "there is a backup", lambda: (self.place.state()["last"] or {}).get("name", "").startswith(identifier)
        )
        self.place.run("put", "color", color)
        self.place.await_stored()
        return identifier

    def refusal(self) -> str:
        assert self.first.await_end() == 64
        return self.first.log.rpartition("backups of several clusters")[2]


@contextmanager
def site(
    raftnode: Path, destination: str, name: str = "prod", count: int = 1, store: str | None = "database"
) -> Iterator[Site]:
    with Cluster(raftnode, count, store=store, starts=False) as cluster:
        yield Site(cluster, destination, name)


@pytest.fixture
def destination(tmp_path: Path) -> str:
    return tmp_path.as_uri()


@pytest.mark.parametrize(("name", "store"), [("prod", "database"), ("", "database"), ("", None)])
def test_empty_nodes_wait_beside_their_backups(raftnode: Path, destination: str, name: str, store: str | None) -> None:
    with site(raftnode, destination, name, count=3, store=store) as prod:
        prod.start()
        lost = prod.store("blue")
        prod.lose()
        prod.start()
        for node in prod.cluster.nodes:
            assert f"--ignore-backups-of {lost}" in await_problem(node, "bootstrap_waits")
            assert node.status()["cluster"] is None
        prod.start(restore_from=destination, restore_at="latest")
        assert prod.color() == "blue"
        eventually("status finds no problem", lambda: run(prod.first, "status").returncode == 0)


def test_a_cache_starts_and_warns(raftnode: Path, destination: str) -> None:
    with site(raftnode, destination, store="memory") as prod:
        prod.start()
        lost = prod.store("blue")
        assert not problems(prod.first)
        prod.lose()
        prod.start()
        assert prod.color() == ""
        assert lost in await_problem(prod.first, "started_empty")


def test_an_empty_start_is_never_taken_for_a_restore(raftnode: Path, tmp_path: Path) -> None:
    directory = tmp_path / "backups"
    directory.mkdir()
    with site(raftnode, directory.as_uri()) as prod:
        prod.start()
        lost = prod.store("blue")
        prod.lose()
        directory.rename(tmp_path / "away")
        prod.start(start_empty="true")
        assert prod.color() == ""
        (tmp_path / "away").rename(directory)
        assert lost in await_problem(prod.first, "started_empty")
        prod.place.run("backup", "now")

        prod.start(restore_from=directory.as_uri())
        assert prod.color() == ""
        await_problem(prod.first, "restore_ignored")
        # The empty cluster has the same name, and the newest backup.
        prod.lose()
        prod.start(restore_from=directory.as_uri())
        assert lost in prod.refusal()


def test_an_unlisted_destination_is_reported_until_it_is_listed(raftnode: Path, tmp_path: Path) -> None:
    directory = tmp_path / "backups"
    directory.mkdir()
    with site(raftnode, directory.as_uri()) as prod:
        prod.start()
        lost = prod.store("blue")
        prod.lose()
        directory.rename(tmp_path / "away")
        for _ in range(2):
            prod.start(start_empty="true")
            assert directory.as_uri() in await_problem(prod.first, "backups_unlisted")
            eventually("the directory has the mark", (prod.first.volume / "UNLISTED").exists)
        # As with new credentials, the listing first succeeds after a restart.
        prod.cluster.kill()
        (tmp_path / "away").rename(directory)
        prod.start()
        assert lost in await_problem(prod.first, "started_empty")
        assert "backups_unlisted" not in problems(prod.first)


def test_empty_nodes_wait_for_a_listing(raftnode: Path, tmp_path: Path) -> None:
    directory = tmp_path / "backups"
    with site(raftnode, directory.as_uri(), count=3) as prod:
        prod.start()
        advice = await_problem(prod.first, "bootstrap_waits")
        assert "cannot be listed" in advice and "--start-empty" in advice
        assert [node.status()["cluster"] for node in prod.cluster.nodes] == [None] * 3
        directory.mkdir()
        assert prod.color() == ""
        assert "bootstrap_waits" not in problems(prod.first)


def test_empty_nodes_wait_for_a_silent_destination(raftnode: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server, site(raftnode, "s3://bucket/prefix") as prod:
        prod.fixed |= {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{server.getsockname()[1]}"}
        prod.fixed |= {"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test"}
        prod.start()
        assert "has not answered" in await_problem(prod.first, "bootstrap_waits")


def test_empty_nodes_wait_for_a_bucket_that_denies_access(raftnode: Path) -> None:
    class Denying(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_error(403)

    with HTTPServer(("127.0.0.1", 0), Denying) as server, site(raftnode, "s3://bucket/prefix", "", store=None) as prod:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        prod.fixed |= {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{server.server_port}"}
        prod.fixed |= {"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test"}
        prod.start()
        assert "403" in await_problem(prod.first, "bootstrap_waits")
        prod.start(start_empty="true")
        assert prod.color() == ""
        server.shutdown()


def test_a_restarted_cache_is_never_taken_for_a_restore(raftnode: Path, destination: str) -> None:
    """Its terms follow the calendar, like those of a restored cluster."""
    with site(raftnode, destination, store="memory") as prod:
        prod.start()
        lost = prod.store("blue")
        prod.start()
        prod.store("")
        prod.lose()
        prod.first.arguments = []
        prod.start(restore_from=destination)
        assert lost in prod.refusal()


def test_a_restore_follows_the_name_through_disasters(raftnode: Path, destination: str) -> None:
    restore = {"restore_from": destination, "restore_at": "latest"}
    with site(raftnode, destination) as prod, site(raftnode, destination, "staging") as staging:
        prod.start()
        original = prod.store("first")
        staging.start(restore_from=f"{destination}/{original}")
        for before, after in [("first", "second"), ("second", "third"), ("third", "")]:
            staging.store("staging")
            prod.lose()
            prod.start(**restore)
            assert prod.color() == before
            if after:
                prod.store(after)
        assert not problems(prod.first)

        def names() -> set[str]:
            return set(json.loads(run(prod.first, "backup", "list", destination, "--json").stdout)["names"])

        # A cluster records its name after its first backup, which the last one may be making now.
        eventually("each backup has its cluster's name", lambda: names() == {"prod", "staging"})

        # Another point in time for the restored cluster is a new request.
        prod.start(restore_from=destination, restore_at="2026-01-31 14:03 UTC")
        await_problem(prod.first, "restore_ignored")

        listed = run(
            prod.first, "snapshot", "restore", destination, "--volume", prod.first.folder / "new", "--ip", "a:1"
        )
        assert (listed.returncode, "named prod" in listed.stderr, "named staging" in listed.stderr) == (64, True, True)


def test_a_copy_with_the_same_name_is_never_chosen(raftnode: Path, destination: str) -> None:
    with site(raftnode, destination) as prod, site(raftnode, destination) as copy:
        prod.start()
        original = prod.store("first")
        copy.start(restore_from=destination)
        copied = copy.store("staging")
        second = int(time.time())
        eventually("the second has passed, which names can't divide", lambda: int(time.time()) > second)
        prod.store("second")
        prod.lose()
        prod.start(restore_from=destination, restore_at="latest")
        assert [line.split()[0] for line in prod.refusal().splitlines()[1:3]] == [
            f"{destination}/{each}" for each in (original, copied)
        ]
        prod.start(restore_from=f"{destination}/{original}", restore_at="latest")
        assert prod.color() == "second"

        # That source stays in the options until the next disaster.
        restored = prod.store("third")
        prod.lose()
        prod.start(restore_from=f"{destination}/{original}", restore_at="latest")
        assert restored in await_problem(prod.first, "bootstrap_waits")


def test_a_copy_is_not_chosen_over_an_idle_original(raftnode: Path, destination: str) -> None:
    with site(raftnode, destination) as prod, site(raftnode, destination) as copy:
        prod.start()
        original = prod.store("first")
        prod.lose()
        copy.start(restore_from=destination)
        copied = copy.store("staging")
        prod.start(restore_from=destination, restore_at="latest")
        eventually("the node serves or refuses", lambda: not prod.first.is_running or is_ready(prod.first))
        assert not prod.first.is_running
        assert all(f"{destination}/{each}" in prod.refusal() for each in (original, copied))


def test_another_name_in_the_own_destination_is_not_chosen(raftnode: Path, destination: str) -> None:
    with site(raftnode, destination) as prod, site(raftnode, destination, "staging") as staging:
        staging.start()
        other = staging.store("staging")
        prod.start(restore_from=f"{destination}/", restore_at="latest")
        eventually("the node serves or refuses", lambda: not prod.first.is_running or is_ready(prod.first))
        assert not prod.first.is_running
        assert f"{destination}/{other}" in prod.refusal()
        prod.start(restore_from=destination, restore_at="latest", provision="")
        assert prod.color() == "staging"


def test_a_successor_under_another_name_is_no_copy(raftnode: Path, destination: str) -> None:
    with site(raftnode, destination, "blue") as blue, site(raftnode, destination, "green") as green:
        blue.start()
        source = f"{destination}/{blue.store('blue')}"
        green.start(restore_from=source)
        successor = green.store("green")
        second = int(time.time())
        eventually("the second has passed, which names can't divide", lambda: int(time.time()) > second)
        blue.place.run("backup", "now")
        blue.lose()
        green.lose()
        green.start(restore_from=source)
        eventually("the node serves or waits", lambda: is_ready(green.first) or "and wait" in green.first.log)
        assert not is_ready(green.first)
        assert successor in await_problem(green.first, "bootstrap_waits")


@pytest.mark.parametrize("seed", [1, 2])
def test_stale_choices_never_discard_data_silently(raftnode: Path, destination: str, seed: int) -> None:
    """After each disaster, the options are those of any earlier start, as after a rollback."""
    draw = random.Random(seed)
    with site(raftnode, destination) as prod:
        prod.start()
        revisions: list[dict[str, str]] = [{}]
        for number in range(4):
            latest = prod.store(f"color-{number}")
            prod.lose()
            prod.start(**draw.choice(revisions))
            eventually(
                "the node serves, waits or refuses",
                lambda: not prod.first.is_running or is_ready(prod.first) or "bootstrap_waits" in problems(prod.first),
            )
            if prod.first.is_running and is_ready(prod.first):
                assert prod.color() == f"color-{number}"
                continue
            choice = draw.choice(
                [{"ignore_backups_of": latest}, {"restore_from": f"{destination}/{latest}", "restore_at": "latest"}]
            )
            revisions += [choice, {"restore_from": destination, "restore_at": "latest"}]
            prod.start(**choice)
            assert prod.color() == (f"color-{number}" if "restore_from" in choice else "")
