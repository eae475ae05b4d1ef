"""Every subcommand goes on if the first listed node is fenced or busy, and repeats no change that may have run."""

import json
import socket
import subprocess
from contextlib import closing, suppress

import pytest
from harness.cluster import Cluster, eventually, free_ports
from harness.links import SlowLink
from harness.shell import Shell
from losing_a_site import is_fenced
from test_client_failover import FaultyNode, failing
from test_failing_over import diverge, insist, pair  # noqa: F401
from test_sites import add_node

# These ask no listed node.
LOCAL = {"manual", "completions", "check", "recover", "snapshot inspect", "snapshot restore"}
LOCAL |= {"backup list", "key new", "key renew", "key authority", "key node", "key client"}

# Each row has a script, and a part of its output. They run in this order, in the cluster that has taken over, which
# has the members $FIRST and $SECOND, the standby `east`, and a new node at $THIRD.
ROWS = {
    "status": ("raftnode status --json || test $? = 1", '"leader":"$FIRST"'),
    "put": ("raftnode put k 1 -n team; printf '\\xff' | raftnode put binary --file -; raftnode put k 2", "done"),
    "get": ("raftnode get --raw binary | od -An -tx1", "ff"),
    "scan": ("raftnode scan", "new\t1"),
    "delete": ("raftnode delete k; raftnode delete --prefix binary", "deleted 1 key"),
    "watch": ("raftnode watch new --current | head -n 1", "put\tnew\t1"),
    "lock": ("raftnode lock job -- raftnode lock job --show", "held by"),
    "register": ("raftnode register service 7 -- raftnode get service", "7"),
    "bench": ("raftnode bench --clients 1 --requests 20 --keys 1 --json", '"succeeded"'),
    "export": ("raftnode export - --namespace default >all.rdb", "exported: "),
    "import": ("raftnode import all.rdb --into copy; raftnode get new -n copy", "1"),
    "snapshot save": ("raftnode snapshot save saved --json", '"cluster":"$CLUSTER"'),
    "config set": ("raftnode config set maxmemory 1MiB -n team", "is now"),
    "config get": ("raftnode config get maxmemory -n team", "1MiB"),
    "config reset": ("raftnode config reset -n team", "now the cluster's"),
    "namespaces list": ("raftnode namespaces list", "team"),
    "namespaces show": ("raftnode namespaces show team", "keys: 1"),
    "namespaces load-library": (
        "printf '#!lua name=lib\\nredis.register_function(\"f\", function() return 1 end)' |"
        "raftnode namespaces load-library team -",
        "was loaded",
    ),
    "namespaces print-library": ("raftnode namespaces print-library team lib", "register_function"),
    "namespaces delete-library": ("raftnode namespaces delete-library team lib", "was deleted"),
    "namespaces remove": ("raftnode namespaces remove copy --yes", "was removed"),
    "diff": (
        "raftnode config set keep-versions 5 -n kept; raftnode put k 1 -n kept; sleep 0.1; "
        "date -u +%FT%T.%3NZ >moment;"
        "sleep 0.1; raftnode put k 2 -n kept; raftnode diff k --from $(cat moment) -n kept",
        "+ ",
    ),
    "revert": ("raftnode revert k --to $(cat moment) -n kept --yes", "reverted 1 key"),
    "erase-versions": ("raftnode erase-versions k -n kept --yes", "erased 2 versions"),
    # No command has crashed, and only a member can say so.
    "crash skip": ("raftnode crash skip 7 --yes || test $? != 75", "no member waits"),
    "crash retry": ("raftnode crash retry 7 || test $? = 64", "revision 7"),
    "crash dismiss": ("raftnode crash dismiss 7 || test $? = 64", "revision 7"),
    "clock correct": ("raftnode clock correct", "agrees"),
    "backup schedule": ("mkdir place; raftnode backup schedule file://$PWD/place --log-lag 1s", "backing up"),
    "backup now": ("raftnode backup now", "is complete"),
    "backup show": ("raftnode backup show", ".snapshot"),
    "backup dismiss": ("raftnode backup dismiss", "no backup is being kept"),
    "backup test": ("raftnode backup test", "$SECOND"),
    "history": ("raftnode put logged 1; sleep 0.1; raftnode history logged || test $? = 1", "logged"),
    "backup verify": ("raftnode backup verify", "$CLUSTER"),
    "member list": ("raftnode member list", "$SECOND"),
    "verify": ("raftnode verify --json", "$SECOND"),
    "transfer": ("raftnode transfer $SECOND; raftnode transfer $FIRST", "$FIRST is the leader now"),
    "member repair": ("raftnode member repair $SECOND --from $FIRST", "has the data of"),
    "member demote": ("raftnode member demote $SECOND", "is a learner now"),
    "member promote": ("raftnode member promote $SECOND", "is a voter now"),
    "member add": ("raftnode member add $SECOND", "$SECOND votes"),
    "member replace": ("raftnode member replace $SECOND $THIRD", "replaces $SECOND"),
    "member remove": ("raftnode member remove $THIRD", "removed"),
    "site list": ("raftnode site list", "east"),
    "site designate": ("raftnode site designate east", "may fail over"),
    "site max-lag": ("raftnode site max-lag east 1m; raftnode site max-lag east off", "has no max-lag"),
    "site switch": ("raftnode site switch east; raftnode site switch west", "the site west is active"),
    "site remove": ("raftnode site remove south --yes", "is removed"),
    "site split": ("raftnode site split east -n team --ignore-clients --yes", "is now the cluster"),
    "namespaces reopen": ("raftnode namespaces reopen team --yes", "is open"),
    "user add": ("echo secret | raftnode user add app --role read", "can log in"),
    "user password": ("echo other | raftnode user password app", "a new password"),
    "user list": ("raftnode user list", "app"),
    "user remove": ("raftnode user remove app", "was removed"),
    "namespaces create": (
        "echo secret | raftnode user add root --role admin; export RAFTNODE_USER=root RAFTNODE_PASSWORD=secret;"
        "raftnode namespaces create shop; raftnode user remove shop; raftnode user remove root",
        "is ready",
    ),
}

# These need the old site to be a member still, or a key.
ROWS_OF_TWO_SITES = {
    "site failover": ("raftnode site failover west --yes", "the site west is active"),
    "key retire": (
        "raftnode key renew $RAFTNODE_KEY; until raftnode key retire $RAFTNODE_KEY; do sleep 1; done",
        "no longer trusts",
    ),
    "site rejoin": ("raftnode site rejoin main", "are members, and up to date"),
}


class BusyNode(SlowLink):
    """Tells the status of a node, like one that keeps a reserve for operators, and refuses everything else."""

    def __init__(self, node):
        super().__init__(free_ports(1)[0], node.port, 0)
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"

    def serve(self, near: socket.socket) -> None:
        with suppress(OSError), near, near.makefile("rb") as lines:
            for line in lines:
                if not line.startswith(b"{"):
                    near.sendall(b"-ERR max number of clients reached\r\n")
                    near.shutdown(socket.SHUT_WR)
                    lines.read()
                elif (kind := json.loads(line)["type"]) == "status":
                    near.sendall(FaultyNode.relay(self, line))
                else:
                    error = {"code": "busy", "message": "busy", "outcome": "not_executed"}
                    near.sendall(json.dumps({"type": kind, "data": False, "error": error}).encode() + b"\n")


def subcommands(description, path):
    children = [each for each in description.get("subcommands", []) if each["commandName"] != "help"]
    if not children:
        return {" ".join(path)}
    return {name for each in children for name in subcommands(each, (*path, each["commandName"]))}


def test_the_tables_have_every_subcommand(raftnode):
    def output(*words):
        return subprocess.run([raftnode, *words], capture_output=True, text=True, check=False)

    commands = output("nonsense").stderr.partition("the commands are ")[2].partition(" (")[0].split(", ")
    described = [json.loads(output(name, "--experimental-dump-help").stdout) for name in commands if name != "run"]
    found = {name for each in described for name in subcommands(each["command"], [each["command"]["commandName"]])}
    assert found == LOCAL | ROWS.keys() | ROWS_OF_TWO_SITES.keys()
    for name, (script, _) in (ROWS | ROWS_OF_TWO_SITES).items():
        assert f"raftnode {name}" in script


def run_rows(shell, rows):
    failures = {}
    for name, (script, expected) in rows.items():
        process = shell.start(f"set -e\n{script}")
        output = process.communicate(timeout=120)[0]
        for variable in ("FIRST", "SECOND", "CLUSTER"):
            expected = expected.replace(f"${variable}", shell.environment.get(variable, ""))
        if process.returncode or expected not in output:
            failures[name] = (process.returncode, output[-600:])
    assert not failures, "\n".join(f"{name}: {failure}" for name, failure in failures.items())


def fence(main, west):
    diverge(main, west)
    main.start()
    eventually("the old site is fenced", lambda: is_fenced(main))


@pytest.mark.parametrize("obstacle", ["fenced", "busy"])
def test_every_subcommand_goes_on_to_the_next_node(raftnode, pair, obstacle):  # noqa: F811
    cluster, main, west = pair
    fence(main, west)
    insist(west, "site", "remove", "main", "--yes")
    second, east, south, third = (
        add_node(cluster, "--site", site, "--join", west.address, "--election-timeout", "1")
        for site in ("west", "east", "south", "west")
    )
    for node in (second, east, south):
        node.start()
    insist(west, "member", "add", second.address, east.address, south.address)
    with closing(BusyNode(west)) as busy, Shell(raftnode, cluster.folder, []) as shell:
        shell.environment.update(
            RAFTNODE_ADDRS=f"{(main if obstacle == 'fenced' else busy).address},{west.address}",
            FIRST=west.address,
            SECOND=second.address,
            THIRD=third.address,
            CLUSTER=west.status()["cluster"],
            TMPDIR=str(cluster.folder),
        )
        names = list(ROWS)
        if obstacle == "busy":
            # It measures all nodes that can serve, so it names one that refuses.
            assert f"{busy.address} refuses a read" in shell.run(ROWS[names.pop(names.index("bench"))][0], 69)
        middle = names.index("member replace")
        run_rows(shell, {name: ROWS[name] for name in names[:middle]})
        third.start()
        run_rows(shell, {name: ROWS[name] for name in names[middle:]})
    assert is_fenced(main)


def test_the_subcommands_for_two_sites_go_on_to_the_next_node(raftnode, tmp_path, monkeypatch):
    key = tmp_path / "cluster.key"
    subprocess.run([raftnode, "key", "new", key], check=True, capture_output=True)
    monkeypatch.setenv("RAFTNODE_KEY", str(key))
    monkeypatch.setenv("RAFTNODE_PLAIN_CLIENTS", "all")
    with Cluster(raftnode, 1) as cluster:
        main = cluster.nodes[0]
        west = add_node(cluster, "--site", "west", "--join", main.address)
        west.start()
        insist(main, "member", "add", west.address)
        fence(main, west)
        with Shell(raftnode, tmp_path, [main.port, west.port]) as shell:
            run_rows(shell, ROWS_OF_TWO_SITES)


def test_stale_data_comes_from_the_first_node_even_if_it_is_fenced(raftnode, pair):  # noqa: F811
    cluster, main, west = pair
    fence(main, west)
    with Shell(raftnode, cluster.folder, [main.port, west.port]) as shell:
        assert main.status()["cluster"] in shell.run("raftnode snapshot save --stale --json saved")
        assert "one node" in shell.run("raftnode snapshot save --stale other --ip $RAFTNODE_ADDRS", 64)


def test_finished_downloads_free_their_slots(raftnode, tmp_path):
    with Cluster(raftnode, 1, store="memory") as cluster, Shell(raftnode, tmp_path, [cluster.nodes[0].port]) as shell:
        # A node counts equal copies as one.
        shell.run("for n in 1 2 3 4 5; do raftnode put k $n; raftnode export $n.rdb; done")
        shell.run("for n in 1 2 3; do raftnode put k $n; raftnode snapshot save $n.snapshot; done")
        for number in range(3):
            shell.run(f"raftnode put k {number}; raftnode snapshot save - >/dev/full", 74)


def test_a_download_leaves_a_node_whose_slots_are_taken(raftnode, tmp_path):
    with Cluster(raftnode, 2, store="memory") as cluster:
        first, second = cluster.nodes
        with first.json() as client, Shell(raftnode, tmp_path, [first.port, second.port]) as shell:
            for number in range(2):
                client.insist({"type": "put", "key": "k", "value": number})
                held = client.insist({"type": "snapshot"})["data"]["id"]
            assert "two snapshots" in shell.run(f"raftnode export refused.rdb --ip {first.address}", 75)
            shell.run("raftnode export all.rdb; raftnode snapshot save all.snapshot")
            assert client.insist({"type": "snapshot", "id": held, "offset": 0})["data"]["piece"]
            assert client.insist({"type": "snapshot", "id": held, "release": True})["data"] is True
            assert client.ask({"type": "snapshot", "id": held, "offset": 0})["error"]["code"] == "no_snapshot"
            shell.run(f"raftnode export again.rdb --ip {first.address}")


@pytest.fixture(scope="module")
def node(raftnode):
    with Cluster(raftnode, 1, store="memory") as cluster:
        yield cluster.await_leader()


@pytest.mark.parametrize(
    "command",
    [
        "config set maxmemory 1GiB",
        "config reset -n team",
        "user add app --role read",
        "user remove default",
        "member remove 127.0.0.1:1",
        "member demote 127.0.0.1:1",
        "member promote 127.0.0.1:1",
        "transfer 127.0.0.1:1",
        "backup now",
        "backup schedule off",
        "namespaces reopen team --yes",
        "namespaces load-library team -",
        "namespaces remove team --yes",
        "clock correct",
    ],
)
def test_a_change_that_may_have_run_is_not_repeated(raftnode, node, tmp_path, command):
    def is_change(request):
        return request.get("action") not in (None, "list", "show") or "value" in request or "addr" in request

    class VanishingNode(FaultyNode):
        """Closes the connection instead of answering a change."""

        def relay(self, line):
            if is_change(json.loads(line)):
                raise ConnectionResetError
            return super().relay(line)

    with (
        closing(VanishingNode(node, lambda _: None)) as first,
        closing(FaultyNode(node, lambda request: "busy" if is_change(request) else None)) as second,
        Shell(raftnode, tmp_path, []) as shell,
    ):
        output = shell.run(f"echo text | raftnode {command} --ip {first.address},{second.address}", 75)
    assert sum(map(is_change, first.requests)) == 1
    assert not any(map(is_change, second.requests)) and "unknown" in output


def test_a_wrong_password_is_sent_only_once(raftnode, node, tmp_path):
    with closing(FaultyNode(node, failing("wrong_password", "status", "get"))) as first:
        with Shell(raftnode, tmp_path, []) as shell:
            assert "wrong_password" in shell.run(f"raftnode get k --ip {first.address},{node.address}", 75)
    assert len(first.requests) == 1
