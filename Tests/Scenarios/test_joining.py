"""Who may join, with real processes. `raftsim members` has the same cases under faults."""

import json
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.cluster import Cluster, Node, eventually
from harness.machines import Machine, Network, has_namespaces
from test_sites import add_node, run

needs_machines = pytest.mark.skipif(not has_namespaces(), reason="it needs root, unshare and ip")

A = "10.0.0.1"
ROOT = {"RAFTNODE_USER": "root", "RAFTNODE_PASSWORD": "secret"}


@pytest.fixture
def network(raftnode: Path) -> Iterator[Network]:
    with Network(raftnode) as network:
        yield network


def await_refusal(node: Node, words: str) -> None:
    """Fails at once if the node joins instead."""
    eventually(f"{node.address} gets an answer", lambda: words in node.log or "joined cluster" in node.log)
    assert "joined cluster" not in node.log


def members(machine: Machine, **variables: str) -> list[str]:
    reply = json.loads(machine.insist(f"member list --json --ip {A}:5000", **variables))
    return sorted(each["addr"] for each in reply["members"])


def start_beside(machine: Machine, address: str, *arguments: str) -> Node:
    """Starts a further node on a machine, at port 6000."""
    node = Node(machine.network.executable, 6000, machine.network.folder / address, arguments)
    node.address = address
    machine.network.nodes.append(node)
    with machine.entered():
        node.start()
    return node


@needs_machines
def test_without_a_key_a_node_of_another_machine_gets_nothing_until_it_is_added(network: Network) -> None:
    home = network.machine(A)
    home.start_node("-d").await_ready()
    home.insist(f"put color a-secret-color --ip {A}:5000")
    home.insist(f"user add root --role admin --ip {A}:5000", "secret\n")
    others = [network.machine(host).start_node("-d", "--peers", f"{A}:5000") for host in ("10.0.0.2", "10.9.0.7")]
    for node in others:
        await_refusal(node, f"raftnode member add {node.address}")
        with node.machine.redis(node.machine.address) as client:
            assert client.call("SET", "color", "red").raw.startswith(b"-")
        assert not any(b"a-secret-color" in path.read_bytes() for path in node.file_sizes())
    assert members(home, **ROOT) == [f"{A}:5000"]

    output = home.insist(f"member add {others[0].address} {others[1].address} --ip {A}:5000", **ROOT)
    assert sorted(output.splitlines()) == [f"{node.address} votes" for node in others]
    assert "a-secret-color" in others[1].machine.insist(f"get color --ip {others[1].address}", **ROOT)


@needs_machines
def test_a_node_joins_by_itself_on_a_members_machine_but_not_by_claiming_one(network: Network) -> None:
    home, outside = network.machine(A), network.machine("10.9.0.7")
    home.start_node().await_ready()
    liar = start_beside(outside, f"{A}:6001", "--listen", "0.0.0.0:6001", "--peers", f"{A}:5000")
    eventually("it asks to join", lambda: "asking to join" in liar.log)
    neighbor = start_beside(home, f"[{home.address6}]:6000", "--peers", f"{A}:5000")
    eventually("the neighbor joins", lambda: "joined cluster" in neighbor.log)
    assert members(home) == [f"{A}:5000", neighbor.address]
    assert "joined cluster" not in liar.log


def wipe(node: Node, *arguments: str) -> None:
    node.kill()
    shutil.rmtree(node.volume)
    (node.folder / "log").unlink()
    node.arguments = ["--election-timeout", "1", *arguments]


def addresses(nodes: list[Node]) -> str:
    return ",".join(node.address for node in nodes)


def insist(node: Node, *words: str) -> str:
    done = run(node, *words)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize("is_restarted", [False, True])
@pytest.mark.parametrize("removal", ["member", "site"])
def test_empty_nodes_at_freed_addresses_start_a_cluster_of_their_own(
    raftnode: Path, removal: str, is_restarted: bool
) -> None:
    with Cluster(raftnode, 1) as cluster:
        old = cluster.nodes[0]
        site = ["--site", "west"] if removal == "site" else []
        freed = [add_node(cluster, "-d", *site, "--join", old.address) for _ in range(3)]
        for node in freed:
            node.start()
            node.await_ready()
        insist(old, "put", "color", "blue")
        removals = [["member", "remove", node.address] for node in freed]
        for words in [["site", "remove", "west", "--yes"]] if site else removals:
            eventually("the removal succeeds", lambda words=words: run(old, *words).returncode == 0)
        for node in freed:
            node.await_end()
            wipe(node, "-d", "--peers", addresses(freed))
        if is_restarted:
            assert old.stop() == 0
            old.start(extra=["--peers", addresses(freed[:1])])
            old.await_ready()
        for node in freed:
            node.start()
        for node in freed:
            node.await_ready()
            assert node.status()["cluster"] != old.status()["cluster"]
        with freed[0].redis() as client:
            client.insist("FLUSHALL")
        if is_restarted:
            # An only member serves nobody while its options lead to another cluster.
            eventually("it says so", lambda: "refuses requests" in str(old.status()))
            assert old.stop() == 0
            old.start()
            old.await_ready()
        assert insist(old, "get", "color") == '"blue"\n'
        assert len(old.status()["members"]) == 1


def test_the_member_file_of_a_removed_node_does_not_lead_it_back(raftnode: Path) -> None:
    with Cluster(raftnode, 3, store="memory") as cluster:
        old, _, removed = cluster.nodes
        insist(old, "member", "remove", removed.address)
        removed.await_end()
        other = add_node(cluster, "--store", "memory", "--peers", removed.address)
        (removed.folder / "log").unlink()
        removed.arguments = ["--store", "memory", "--peers", other.address]
        for node in removed, other:
            node.start()
        await_refusal(removed, "remove the file members-of-*")
        assert len(old.status()["members"]) == 2


def split_off(cluster: Cluster, site: str, namespace: str) -> Node:
    main = cluster.nodes[0]
    node = add_node(cluster, "-d", "--admission", "open", "--site", site, "--join", main.address)
    node.start()
    insist(main, "member", "add", node.address)
    insist(main, "put", "--namespace", namespace, "owner", site)
    words = ("site", "split", site, "--namespace", namespace)
    eventually("the site splits off", lambda: run(main, *words).returncode == 0)
    return node


def test_after_a_split_a_node_of_the_old_cluster_stays_out_of_the_new_one(raftnode: Path) -> None:
    with Cluster(raftnode, 3, arguments=["--admission", "open"]) as cluster:
        kept, _, lost = old = list(cluster.nodes)
        new = split_off(cluster, "shop", "shop")
        wipe(lost, "-d", "--join", new.address)
        lost.start()
        await_refusal(lost, "the other side of a split")
        assert len(new.status()["members"]) == 1

        wipe(lost, "-d", "--peers", addresses(old), "--join", new.address)
        lost.start()
        insist(kept, "member", "replace", lost.address, lost.address)
        assert lost.status()["cluster"] == kept.status()["cluster"]


def test_a_second_split_does_not_end_the_separation_but_member_add_does(raftnode: Path) -> None:
    with Cluster(raftnode, 1, arguments=["--admission", "open"]) as cluster:
        old = cluster.nodes[0]
        first = split_off(cluster, "shop", "shop")
        split_off(cluster, "blog", "blog")
        wipe(first, *first.arguments)
        first.start()
        await_refusal(first, "the other side of a split")
        assert "standby shop" in insist(old, "member", "add", first.address)


@needs_machines
@pytest.mark.parametrize("begins_at_site", [False, True])
def test_without_a_key_a_machine_of_the_site_confirms_a_split(network: Network, begins_at_site: bool) -> None:
    """Afterwards, each cluster serves only its own machines."""
    home, away = network.machine(A), network.machine("10.1.0.1")
    main = home.start_node("-d")
    main.await_ready()
    west = away.start_node("-d", "--site", "west", "--join", main.address)
    home.insist(f"member add {west.address} --ip {main.address}")
    home.insist(f"put --namespace shop owner west --ip {main.address}")
    split = "site split west --namespace shop --ip"
    eventually("the site can split off", lambda: home.run(f"{split} {main.address} --dry-run").returncode == 0)
    if not begins_at_site:
        done = home.run(f"{split} {main.address}")
        assert done.returncode == 75
        assert f"on a machine of the site, with --ip {west.address}" in done.stderr
    assert "gone from its disks" in away.insist(f"{split} {(main if begins_at_site else west).address}")


@pytest.mark.parametrize("option", ["--peers", "--join"])
def test_member_add_says_why_a_node_is_refused(raftnode: Path, option: str) -> None:
    with Cluster(raftnode, 1, arguments=["--cluster-name", "shop"]) as cluster:
        member = cluster.nodes[0]
        node = add_node(cluster, "-d", "--cluster-name", "blog", option, member.address)
        node.start()
        eventually("it is refused", lambda: "the cluster name 'blog'" in node.log)
        done = run(member, "member", "add", node.address, "--patience", "3")
        assert done.returncode == 75
        assert "the cluster name 'blog'" in done.stderr.splitlines()[-1]


@needs_machines
def test_the_initial_members_of_a_restored_cluster_join_by_themselves(network: Network) -> None:
    home = network.machine(A)
    first = home.start_node("-d")
    first.await_ready()
    home.insist(f"put color blue --ip {A}:5000")
    home.insist(f"snapshot save saved --ip {A}:5000")
    hosts = [A, "10.0.0.2", "10.0.0.3"]
    wipe(first, "-d", "--peers", ",".join(f"{host}:5000" for host in hosts))
    home.insist(f"snapshot restore saved --volume {first.volume} --ip {A}:5000")
    first.start()
    for host in hosts[1:]:
        network.machine(host).start_node(*first.arguments).await_ready()
        assert network.machine(host).insist(f"get color --ip {host}:5000") == '"blue"\n'
        home.run(f"transfer {host}:5000 --ip {A}:5000")


@needs_machines
def test_the_standby_of_an_in_memory_cluster_returns_after_a_restart_of_all(network: Network) -> None:
    home = network.machine(A)
    main = home.start_node("--store", "memory")
    main.await_ready()
    west = network.machine("10.1.0.1").start_node("--store", "memory", "--site", "west", "--join", main.address)
    home.insist(f"member add {west.address} --ip {main.address}")
    for node in main, west:
        node.kill()
    for node in main, west:
        node.start()
    west.await_ready()
    assert members(home) == [main.address, west.address]
