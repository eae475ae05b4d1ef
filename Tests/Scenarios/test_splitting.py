"""Splits with real processes and clients. `raftsim sites --only splits` has the failures at each step."""

import json
import select
import socket

import pytest
from harness.cluster import Cluster, eventually
from harness.place import Place
from harness.shell import Shell
from harness.sites import TwoSites
from splitting import split_under_load
from test_failing_over import insist
from test_sites import SiteOperator, add_node, run

SPLIT = ("site", "split", "queue", "--namespace", "2")
# What `call` returns for a missing key.
NIL = "-1"


@pytest.fixture
def pair(raftnode):
    """One node in each site. The databases 1 and 2 each have the key `color`."""
    with Cluster(raftnode, 1) as cluster:
        main = cluster.nodes[0]
        queue = add_node(cluster, "-d", "--site", "queue", "--join", main.address, "--backup-name", "queue")
        queue.start()
        queue.await_ready()
        for database, color in [(1, "stays-blue"), (2, "moves-red")]:
            assert call(main, database, "SET", "color", color) == "OK"
        yield cluster, main, queue


def call(node, database, *words):
    with node.redis() as client:
        client.insist("SELECT", database)
        return client.call(*words).text.decode()


def await_color(node, database, start):
    eventually(f"the color begins with {start}", lambda: call(node, database, "GET", "color").startswith(start))


def troubles(node):
    return [each["code"] for each in json.loads(run(node, "status", "--json").stdout)["troubles"]]


@pytest.mark.parametrize("victim", ["main", "west"])
def test_celery_and_sessions_lose_nothing_although_a_leader_is_killed_halfway(raftnode, victim):
    split_under_load(raftnode, 0, victim=victim)


def test_the_manual_splits_a_team_off(raftnode):
    with Cluster(raftnode, 6, starts=False) as cluster, Shell(raftnode, cluster.folder, []) as shell:
        operator = SiteOperator(cluster, shell)
        operator.read("namespaces.md", "Giving each team a server of its own")
        operator.follow()
        operator.run("raftnode put --namespace shop cart full")
        operator.turn_to("Splitting off namespaces", page="sizing.md")
        operator.follow()
        operator.check()
        new = f"--ip {cluster.nodes[3].address}"
        assert "full" in operator.run(f"raftnode get --namespace shop cart {new}")
        operator.expect_data(cluster.nodes[:3])
        for where, own, other in [("", "blog", "shop"), (new, "shop", "blog")]:
            eventually("users move", lambda at=where, gone=other: gone not in operator.run(f"raftnode user list {at}"))
            assert own in operator.run(f"raftnode user list {where}")
            operator.await_output(f"raftnode status {where}", "No problems found")


def test_the_command_checks_first_and_can_be_repeated(pair):
    _, main, queue = pair
    with main.redis() as stray:
        stray.insist("SELECT", 2)
        refusal = run(main, *SPLIT)
        assert refusal.returncode == 1 and f"{main.address} has clients of the namespace 2" in refusal.stderr
    preview = insist(main, *SPLIT, "--dry-run")
    assert all(part in preview for part in ("namespace 2 (1 key", "lag of queue", f"disk of {queue.address}"))
    assert "split" not in main.status()
    assert "is active" in run(main, "site", "split", "main", "--namespace", "2").stderr
    both = (*SPLIT, "--namespace", "biling")
    assert "--allow-empty" in run(main, *both).stderr
    assert "Rotate the key" in insist(main, *both, "--allow-empty")
    assert all("is now the cluster" in insist(node, *both) for node in (main, queue))
    assert main.status()["split"]["namespaces"] == ["2", "biling"]
    assert main.status()["cluster"] != queue.status()["cluster"]


def test_the_two_clusters_stop_calling_each_other(pair):
    _, main, queue = pair
    insist(main, *SPLIT)
    for node, own in [(queue, 2), (main, 1)]:
        node.kill()
        with socket.create_server(("127.0.0.1", node.port)) as listener:
            # A node dials a refused address again within about a second.
            assert not select.select([listener], [], [], 3)[0]
        node.start()
        await_color(node, own, ("moves", "stays"))


def test_no_client_finds_a_closed_namespace_empty(pair):
    cluster, main, queue = pair
    with main.redis() as blocked, main.json() as watcher, queue.redis() as consumer:
        watcher.insist({"type": "watch", "key": "color", "namespace": "2"})
        for client in (blocked, consumer):
            client.insist("SELECT", 2)
            client.send([["BLPOP", "jobs", 0]])
        for node in (main, queue):
            eventually("the client waits", lambda at=node: "blocked_clients:1" in call(at, 0, "INFO", "clients"))
        insist(main, *SPLIT, "--ignore-clients")
        assert json.loads(watcher.read_line())["error"]["code"] == "namespace_closed"
        with pytest.raises(ConnectionError):
            blocked.read()
        call(queue, 2, "RPUSH", "jobs", "first")
        assert consumer.read().items[1].text == b"first"
    for node, database, owner in [(main, "2", "queue"), (queue, "1", "main"), (queue, "5", "main")]:
        assert f"belongs to the site '{owner}'" in call(node, database, "DBSIZE")
        for words in (["get", "color"], ["put", "color", "green"], ["export", cluster.folder / "closed.rdb"]):
            done = run(node, *words, "--namespace", database)
            assert done.returncode != 0 and f"'{owner}'" in done.stderr
        assert f"belong{'s' * (node is main)} to the site {owner}" in insist(node, "namespaces")
    insist(queue, "export", cluster.folder / "queue.rdb")
    done = run(main, "import", cluster.folder / "queue.rdb")
    assert done.returncode != 0 and "'queue'" in done.stderr
    eventually("nothing is left to delete", lambda: run(queue, "namespaces", "reopen", "5").returncode == 0)
    assert call(queue, 5, "SET", "color", "new") == "OK"


def test_a_lock_and_a_watch_at_the_leaving_site_go_on(pair):
    cluster, main, queue = pair
    with Shell(main.executable, cluster.folder, [queue.port]) as shell:
        shell.start("exec raftnode watch color --namespace 2 --current > seen")
        holder = shell.start("exec raftnode lock job --namespace 2 -- sh -c 'echo held > held; exec sleep 600'")
        for name in ("seen", "held"):
            shell.await_lines(name)
        insist(main, *SPLIT)
        call(queue, 2, "SET", "color", "green")
        eventually("the watch goes on", lambda: "green" in shell.lines("seen")[-1])
        shell.run("! raftnode lock job --namespace 2 --wait 0 -- true")
        assert holder.poll() is None


def test_a_provision_file_does_not_bring_the_other_team_back(pair):
    cluster, main, queue = pair
    (cluster.folder / "password").write_text("a long password")
    lines = [f"user add team{n} --role write --namespace {n} --password-file {cluster.folder}/password" for n in "12"]
    (cluster.folder / "users").write_text("\n".join(lines))

    def restart(node):
        node.stop()
        node.start(extra=["--provision", str(cluster.folder / "users")])
        eventually("the file is applied", lambda: "No problems found" in run(node, "status").stdout)

    def teams(node):
        with node.redis() as client:
            client.insist("AUTH", "root", "secret")
            return [item.text for item in client.insist("ACL", "USERS").items if item.text != b"default"]

    for node in (main, queue):
        restart(node)
    with main.redis() as client:
        client.insist("ACL", "SETUSER", "root", "on", ">secret", "~*", "&*", "+@all")
    with Shell(main.executable, cluster.folder, [main.port]) as shell:
        shell.run(f"RAFTNODE_USER=root RAFTNODE_PASSWORD=secret raftnode {' '.join(SPLIT)}")
    for node, own in [(main, b"team1"), (queue, b"team2")]:
        eventually("the other team is removed", lambda at=node, kept=own: teams(at) == [b"root", kept])
        restart(node)
        assert teams(node) == [b"root", own]


def test_each_cluster_backs_up_its_own_data_and_no_restore_reopens_the_rest(pair):
    cluster, main, queue = pair
    place = Place(cluster)
    place.start_archive()
    old = place.folder / main.status()["cluster"]
    (earlier,) = old.glob("*.snapshot")
    insist(main, *SPLIT)
    new = place.folder / queue.status()["cluster"]
    eventually("both make a backup", lambda: list(new.glob("*.snapshot")) and len(list(old.glob("*.snapshot"))) > 1)
    call(queue, 2, "SET", "later", "archived-write")

    def stored():
        return b"".join(path.read_bytes() for path in new.glob("*") if path.suffix in (".snapshot", ".log"))

    eventually("the new cluster archives its log", lambda: b"archived-write" in stored())
    assert b"moves-red" in stored() and b"stays-blue" not in stored()
    eventually("the split is recorded", lambda: list(old.glob("*.split")))
    assert troubles(main) == troubles(queue) == []
    restores = [(source, 1, 2, "moves-red") for source in (earlier.as_uri(), str(earlier))]
    for source, own, closed, kept in [*restores, (old.as_uri(), 1, 2, NIL), (new.as_uri(), 2, 1, NIL)]:
        with Cluster(main.executable, 1, starts=False, arguments=["--restore-from", source]) as restored:
            (node,) = restored.nodes
            node.start()
            await_color(node, own, ("stays", "moves"))
            await_color(node, closed, "CLOSED")
            insist(node, "namespaces", "reopen", str(closed))
            assert call(node, closed, "GET", "color") == kept


def test_a_forced_abandonment_asks_first_and_closes_again_on_contact(raftnode):
    with TwoSites(raftnode) as sites:
        main, west = sites.leader, sites.sites["west"]
        call(main, 2, "SET", "color", "red")
        # Only the handshake of a new connection can show the commit to the old cluster.
        sites.link.holds_new = True
        request = {"type": "site", "action": "split", "site": "west", "namespaces": ["2"]}
        with main.json() as client:
            eventually("the split begins", lambda: client.ask(request)["data"])
        eventually("the site has left", lambda: any("fork" in node.status() for node in west))
        sites.link.is_cut = True
        await_color(west[0], 2, "red")
        await_color(main, 2, "LOADING")
        eventually("status says why", lambda: "split_unfinished" in troubles(main))
        assert "--force" in run(main, "site", "split", "west", "--abandon").stderr
        assert "--abandon" in run(main, "site", "remove", "west", "--yes").stderr
        unasked = run(main, "site", "split", "west", "--abandon", "--force")
        assert unasked.returncode == 64 and "may have split off" in unasked.stdout
        insist(main, "site", "split", "west", "--abandon", "--force", "--yes")
        assert call(main, 2, "SET", "color", "green") == "OK"
        sites.link.mend()
        await_color(main, 2, "CLOSED")
        assert "split_contested" in troubles(main) and "keys: 1" in insist(main, "namespaces", "show", "2")
