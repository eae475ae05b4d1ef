"""Clusters that get their users, settings, backups and first data from options, without a command."""

import hashlib
import http.client
import json
import os
import shutil
import socket
import ssl
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import pytest
from harness.clients import JSON
from harness.cluster import Cluster, Node, eventually, free_ports
from harness.place import Place
from harness.shell import Shell

SECURE = "user remove default\nuser add root --role admin --password-file ../password\n"


def probe(node: Node, path: str = "/readyz") -> bool:
    with closing(http.client.HTTPConnection("127.0.0.1", node.port, timeout=30)) as connection:
        connection.request("GET", path)
        return connection.getresponse().status == 200


def start(nodes: list[Node]) -> None:
    for node in nodes:
        node.start()
    eventually("all are ready", lambda: all(probe(node) for node in nodes))


def save(path: Path, text: str) -> None:
    path.with_suffix(".new").write_text(text)
    path.with_suffix(".new").replace(path)


def declare(cluster: Cluster, text: str, password: str = "secret") -> None:
    save(cluster.folder / "password", password + "\n")
    save(cluster.folder / "provision", text)
    for node in cluster.nodes:
        node.environment["RAFTNODE_PROVISION"] = "../provision"


def call(node: Node, line: str, user: str = "root", password: str = "secret") -> bytes:
    with node.redis() as client:
        login = client.call("AUTH", user, password)
        return login.raw if login.is_error else client.call(*line.split()).raw


def backups(node: Node) -> JSON:
    with node.json() as client:
        client.insist({"type": "login", "user": "root", "password": "secret"})
        return client.insist({"type": "backup"})["data"]


def start_among_strangers(nodes: list[Node]) -> None:
    """Starts the nodes, and tries each without a login until all are ready."""

    def refuses_until_ready(node: Node) -> bool:
        with node.redis() as client, node.json() as other:
            client.call("AUTH", "default", "any")
            for reply in client.pipeline([["SET", "a", 1], ["GET", "a"], ["ACL", "SETUSER", "x"], ["SUBSCRIBE", "a"]]):
                assert reply.text.startswith(b"NOAUTH")
            assert other.ask({"type": "get", "key": "a"})["error"]["code"] == "login_required"
            assert "error" in other.ask({"type": "user", "action": "set", "user": "x", "rules": ["on"]})
        return probe(node)

    for node in nodes:
        node.start()
    eventually("all are ready", lambda: sum(map(refuses_until_ready, nodes)) == len(nodes))


@pytest.mark.parametrize("store", ["memory", "database"])
def test_a_new_cluster_never_serves_without_a_login(raftnode: Path, store: str) -> None:
    with Cluster(raftnode, store=store, starts=False) as cluster:
        declare(cluster, SECURE)
        cluster.nodes[0].start()
        assert eventually("a waiting node explains itself", cluster.nodes[0].status)["awaited"]
        for _ in range(2):
            cluster.kill()
            start_among_strangers(cluster.nodes)
            assert [call(node, "SET a 1") for node in cluster.nodes] == [b"+OK\r\n"] * 3


def test_changes_apply_and_restarts_change_nothing(raftnode: Path, tmp_path: Path) -> None:
    app = "acl setuser app +keys\nuser add app --role read --password-file '../password' # shared\n"
    schedule = f"backup schedule {tmp_path.as_uri()}"
    with Cluster(raftnode, starts=False) as cluster:
        node = cluster.nodes[0]
        declare(cluster, f"\ufeff{SECURE}{app}config set maxmemory 1gb\r\n{schedule} --keep 99")
        start(cluster.nodes)
        assert call(node, "KEYS *", "app") == b"*0\r\n"
        assert b"NOPERM" in call(node, "SET a 1", "app")
        assert b"1073741824" in call(node, "CONFIG GET maxmemory")
        call(node, "ACL SETUSER manual on >secret +ping")
        eventually("a backup is complete", lambda: (state := backups(node))["last"] and not state["running"])
        before = call(node, "ACL LIST"), backups(node)["next"]
        assert node.stop() == 0
        start([node])
        assert (call(node, "ACL LIST"), backups(node)["next"]) == before

        declare(cluster, f"{SECURE}user remove app\nconfig set maxmemory much")
        eventually("the fault is logged", lambda: "line 4: maxmemory is 'much'" in node.log)
        assert probe(node)
        assert call(node, "PING", "app") == b"+PONG\r\n"

        declare(cluster, f"{SECURE}user remove app\nconfig set maxmemory 2gb\n{schedule} --every 2h")
        eventually("the schedule changes", lambda: backups(node)["options"]["every"] == 7_200)
        assert backups(node)["options"]["copies"] == 99
        assert b"2147483648" in call(node, "CONFIG GET maxmemory")
        assert b"WRONGPASS" in call(node, "PING", "app")
        assert call(node, "PING", "manual") == b"+PONG\r\n"

        declare(cluster, f"{SECURE}backup schedule off")
        eventually("the schedule is dismissed", lambda: backups(node)["options"] is None)

        save(cluster.folder / "password", "new one\r\n")
        eventually("the password changes", lambda: call(node, "PING", password="new one") == b"+PONG\r\n")
        assert b"WRONGPASS" in call(node, "PING")
        assert "secret" not in node.log


def readers(count: int) -> str:
    return "".join(f"user add u{number} --role read --password-file ../password\n" for number in range(count))


@pytest.mark.parametrize("protocol", ["redis", "json"])
def test_a_new_node_that_keeps_default_serves_only_within_its_limits(raftnode: Path, protocol: str) -> None:
    def write() -> str:
        if protocol == "redis":
            with node.redis() as client:
                return client.call("SET", "a", 1).raw.decode()
        with node.json() as other:
            return json.dumps(other.ask({"type": "put", "key": "a", "value": "1"}))

    with Cluster(raftnode, 1, starts=False) as cluster:
        (node,) = cluster.nodes
        declare(cluster, f"{readers(4)}config set maxmemory 1gb")
        node.start()
        eventually("a write succeeds", lambda: not (reply := write()).startswith("-") and '"error"' not in reply)
        with node.redis() as client:
            assert b"1073741824" in client.call("CONFIG", "GET", "maxmemory").raw
        assert probe(node)


def test_a_node_whose_file_is_refused_serves_no_data(raftnode: Path) -> None:
    with Cluster(raftnode, 1, arguments=["--request-timeout", "1s"]) as cluster:
        (node,) = cluster.nodes
        assert call(node, "ACL SETUSER root on >secret ~* &* +@all", "default") == b"+OK\r\n"
        assert call(node, "ACL SETUSER app on >secret ~* +@write") == b"+OK\r\n"
        assert call(node, "ACL SETUSER default off") == b"+OK\r\n"
        assert node.stop() == 0
        declare(cluster, "user remove root\nconfig set maxmemory 1gb")
        node.start()
        eventually("the file is refused", lambda: "nobody could change" in node.log)
        assert call(node, "SET a 1", "app").startswith(b"-LOADING")
        assert call(node, "PING").startswith(b"-LOADING")
        with node.json() as client:
            client.insist({"type": "login", "user": "app", "password": "secret"})
            assert client.ask({"type": "put", "key": "a", "value": "1"})["error"]["code"] == "not_ready"
        declare(cluster, "config set maxmemory 1gb")
        eventually("the corrected file counts", lambda: call(node, "SET a 1", "app") == b"+OK\r\n")


def test_status_reports_a_file_that_is_not_applied_yet(raftnode: Path) -> None:
    with Cluster(raftnode, 1, starts=False) as cluster, Shell(raftnode, cluster.folder, []) as shell:
        (node,) = cluster.nodes
        declare(cluster, readers(12))
        node.start()
        command = f"raftnode status --json --ip {node.address} || true"
        eventually("status reports it", lambda: "provision_pending" in shell.run(command), 20)
        eventually("the node is ready", lambda: probe(node))
        assert "provision_pending" not in shell.run(command)


def test_a_ready_node_checks_the_password_of_a_login_first(raftnode: Path) -> None:
    with Cluster(raftnode, 1, starts=False) as cluster:
        (node,) = cluster.nodes
        lines = [f"user add {name} --role read --password-file ../rotated\n" for name in ("one", "other")]
        declare(cluster, readers(10) + "".join(lines))
        save(cluster.folder / "rotated", "former")
        start([node])
        assert node.stop() == 0
        save(cluster.folder / "rotated", "newer")
        start([node])
        assert node.log.count("the cluster matches") == 1
        assert b"WRONGPASS" in call(node, "PING", "one", "former")
        assert call(node, "PING", "other", "newer") == b"+PONG\r\n"
        eventually("all passwords are compared", lambda: node.log.count("the cluster matches") == 2)


def test_only_the_file_opens_the_cluster_again(raftnode: Path) -> None:
    with Cluster(raftnode, 1, starts=False) as cluster:
        (node,) = cluster.nodes
        declare(cluster, SECURE)
        start([node])
        assert call(node, "ACL SETUSER default on") == b"+OK\r\n"
        with node.redis() as client:
            assert client.call("GET", "a").is_error
            eventually("the change is undone", lambda: b"user default off" in call(node, "ACL LIST"))
            declare(cluster, "acl setuser default nopass ~* &* +@all")
            eventually("anyone may read", lambda: not client.call("GET", "a").is_error)


def test_former_credentials_fail_until_the_file_is_applied(raftnode: Path) -> None:
    """As after a restore, the stored users aren't the declared ones. Without a majority, that lasts."""
    users = ["root", "rotated", "demoted", "unprotected", "removed", "undeclared"]
    passwords = {"rotated": "former", "unprotected": "any"}
    with Cluster(raftnode, starts=False) as cluster:
        node, *others = cluster.nodes
        declare(cluster, "user add root --role admin --password-file ../password")
        start(cluster.nodes)
        for name in users[1:]:
            rule = "nopass" if name == "unprotected" else f">{passwords.get(name, 'secret')}"
            assert call(node, f"ACL SETUSER {name} on {rule} ~* &* +@all") == b"+OK\r\n"
        assert call(node, "ACL SETUSER default off") == b"+OK\r\n"
        assert [each.stop() for each in cluster.nodes] == [0, 0, 0]

        roles = {"rotated": "admin", "demoted": "read", "unprotected": "admin"}
        lines = [f"user add {name} --role {role} --password-file ../password\n" for name, role in roles.items()]
        declare(cluster, f"{SECURE}{''.join(lines)}user remove removed")

        def admitted() -> list[str]:
            return [name for name in users if call(node, "SELECT 0", name, passwords.get(name, "secret")) == b"+OK\r\n"]

        node.start()
        eventually("an unchanged user logs in", lambda: call(node, "SELECT 0") == b"+OK\r\n")
        assert admitted() == ["root", "undeclared"]
        start(others)
        eventually("the file is applied", lambda: probe(node))
        assert admitted() == ["root", "demoted", "undeclared"]
        assert call(node, "PING", "rotated") == b"+PONG\r\n"


def test_an_outdated_default_user_excludes_only_anonymous_clients(raftnode: Path) -> None:
    with Cluster(raftnode, starts=False) as cluster:
        node = cluster.nodes[0]
        declare(cluster, "user add root --role admin --password-file ../password")
        start(cluster.nodes)
        assert call(node, "ACL SETUSER default -flushall") == b"+OK\r\n"
        assert [each.stop() for each in cluster.nodes] == [0, 0, 0]

        declare(cluster, SECURE, password="mistyped")
        node.start()
        eventually("the node knows the users", lambda: call(node, "SELECT 0", "default").startswith(b"-LOADING"))
        assert not probe(node, "/metrics")
        with node.redis() as client:
            assert client.call("GET", "a").text.startswith(b"NOAUTH")
        assert call(node, "SELECT 0").startswith(b"-LOADING")
        declare(cluster, SECURE)
        eventually("the corrected file counts without a majority", lambda: call(node, "SELECT 0") == b"+OK\r\n")


def test_certificates_of_changed_users_fail_until_the_file_is_applied(raftnode: Path) -> None:
    with Cluster(raftnode, arguments=["--key", "../key", "--plain-clients", "local"], starts=False) as cluster:
        node = cluster.nodes[0]
        users = ["unchanged", "demoted", "removed"]
        with Shell(raftnode, cluster.folder, []) as shell:
            shell.run("raftnode key new key; raftnode key authority key > ca.pem")
            for name in users:
                shell.run(f"raftnode key client {name} --key key > {name}.pem")

        def writes(name: str) -> bool:
            context = ssl.create_default_context(cafile=cluster.folder / "ca.pem")
            context.load_cert_chain(cluster.folder / f"{name}.pem")
            with socket.create_connection(("127.0.0.1", node.port), 30) as plain:
                with context.wrap_socket(plain, server_hostname="127.0.0.1") as client:
                    client.sendall(b"MULTI\r\nSET a 1\r\nQUIT\r\n")
                    return b"+QUEUED" in client.makefile("rb").read()

        declare(cluster, SECURE)
        start(cluster.nodes)
        for name in users:
            assert call(node, f"ACL SETUSER {name} on nopass ~* &* +@all") == b"+OK\r\n"
        assert all(map(writes, users))
        assert [each.stop() for each in cluster.nodes] == [0, 0, 0]

        declare(cluster, f"{SECURE}user add demoted --role read --password-file ../password\nuser remove removed")
        node.start()
        eventually("an unchanged user logs in", lambda: writes("unchanged"))
        assert not writes("demoted")
        assert not writes("removed")


def test_a_file_that_leaves_the_cluster_open_warns(raftnode: Path) -> None:
    with Cluster(raftnode, 1, starts=False) as cluster:
        (node,) = cluster.nodes
        declare(cluster, SECURE.replace("default", "defualt"))
        node.start()
        eventually("the node answers", lambda: call(node, "PING"))
        assert call(node, "PING").startswith((b"+PONG", b"-LOADING"))
        eventually("the node warns", lambda: "still need no login" in node.log)


def test_status_reports_a_file_that_is_invalid_or_refused(raftnode: Path) -> None:
    with Cluster(raftnode, 1, starts=False) as cluster, Shell(raftnode, cluster.folder, []) as shell:
        (node,) = cluster.nodes
        declare(cluster, SECURE)
        start([node])

        def problems() -> dict[str, JSON]:
            command = f"RAFTNODE_PASSWORD=secret raftnode status --json --ip {node.address} --user root || true"
            return {each["code"]: each for each in json.loads(shell.run(command))["troubles"]}

        def explained(code: str, reason: str) -> JSON:
            # While it hashes passwords, the node reports a pending file without a reason.
            problem = problems().get(code)
            return problem if problem and reason in problem["what"] else None

        for text, code, reason in [
            (f"{SECURE}config set maxmemory much", "provision_invalid", "line 3: maxmemory is 'much'"),
            ("user add root --role read --password-file ../password", "provision_pending", "nobody could change"),
        ]:
            declare(cluster, text)
            problem = eventually(f"status reports {code} with {reason!r}", partial(explained, code, reason), 30)
            assert problem["node"] == node.address
            assert problem["do"]
            declare(cluster, SECURE)
            eventually("the problem ends", lambda code=code: code not in problems())


def troubles(shell: Shell, node: Node, password: str = "secret") -> list[tuple[str, str]]:
    """Returns the node and text of each `provision_differs` in `raftnode status`."""
    command = f"RAFTNODE_PASSWORD={password} raftnode status --json --ip {node.address} --user root || true"
    found = json.loads(shell.run(command))["troubles"]
    return [(each["node"], each["what"]) for each in found if each["code"] == "provision_differs"]


def await_note(shell: Shell, node: Node, *parts: str) -> None:
    """Waits until `raftnode status` mentions all parts in one line, and checks that it exits with 0."""
    command = f"RAFTNODE_PASSWORD=secret raftnode status --ip {node.address} --user root"

    def is_mentioned() -> bool:
        return any(all(part in line for part in parts) for line in shell.run(f"{command} || true").splitlines())

    eventually(f"status mentions {parts}", is_mentioned, 20)
    assert not troubles(shell, node)
    eventually("status exits with 0", lambda: shell.run(f"{command} && echo passed || true").endswith("passed\n"))


def test_the_rules_after_a_hash_apply(raftnode: Path) -> None:
    digest = hashlib.sha256(b"other").hexdigest()
    user = "user add reports --role write --password-file ../password #nightly\n"
    rules = f"acl setuser reports on #{digest} resetkeys ~report:* -@all +@read # read-only\n"
    with Cluster(raftnode, 1, starts=False) as cluster:
        (node,) = cluster.nodes
        # This is what version 0.7 has made of the line.
        declare(cluster, f"{SECURE}{user}acl setuser reports on")
        start([node])
        assert call(node, "DEL a", "reports") == b":0\r\n"
        assert node.stop() == 0
        declare(cluster, SECURE + user + rules)
        start([node])
        for password in ("secret", "other"):
            assert b"NOPERM" in call(node, "DEL a", "reports", password)
            assert call(node, "GET report:1", "reports", password) == b"$-1\r\n"
        assert "changed user reports and the password of reports" in node.log
        assert digest not in node.log


def test_a_stale_password_is_reported_and_a_rollback_works(raftnode: Path) -> None:
    def accepted() -> list[str]:
        passwords = ("former", "newer")
        return [each for node in cluster.nodes for each in passwords if b"PONG" in call(node, "PING", password=each)]

    with Cluster(raftnode, starts=False) as cluster, Shell(raftnode, cluster.folder, []) as shell:
        *updated, stale = cluster.nodes
        declare(cluster, SECURE.replace("../", ""))
        for node in cluster.nodes:
            save(node.folder / "password", "former")
        start(cluster.nodes)
        assert stale.stop() == 0
        for node in updated:
            save(node.folder / "password", "newer")
        eventually("both apply it", lambda: all(node.log.count("the cluster matches") == 2 for node in updated))
        start([stale])
        assert accepted() == ["newer"] * 3
        ((address, what),) = troubles(shell, updated[0], "newer")
        assert address == stale.address
        shell.run(f"RAFTNODE_PASSWORD=newer raftnode status --ip {stale.address} --user root", 1)
        assert what.endswith("in the password of root.")
        assert all(node.address in what for node in updated)

        for node, expected in zip(updated, ["newer", "former"], strict=True):
            assert node.stop() == 0
            save(node.folder / "password", "former")
            start([node])
            eventually(f"only {expected} works", lambda expected=expected: accepted() == [expected] * 3)
        eventually("the problem ends", lambda: not troubles(shell, stale, "former"))


def test_status_reports_manual_changes_and_different_options(raftnode: Path) -> None:
    with Cluster(raftnode, 2, starts=False) as cluster, Shell(raftnode, cluster.folder, []) as shell:
        node, other = cluster.nodes
        declare(cluster, f"{SECURE}config set maxmemory 1gb")
        other.environment = {"RAFTNODE_MASTER_NAME": "cache"}
        start(cluster.nodes)
        output = shell.run(f"RAFTNODE_PASSWORD=secret raftnode status --ip {node.address} --user root || true")
        assert f"--master-name should be the same on all nodes, but is cache at {other.address}; mymaster at" in output
        assert call(node, "CONFIG SET maxmemory 2gb") == b"+OK\r\n"
        await_note(shell, node, node.address, "differs from the cluster in maxmemory.")


def distribute(nodes: list[Node], text: str) -> None:
    """Gives each node its own copy of a file."""
    for node in nodes:
        node.folder.mkdir(exist_ok=True)
        node.environment["RAFTNODE_PROVISION"] = "provision"
        save(node.folder / "provision", text)


def test_a_rollout_is_only_a_note(raftnode: Path) -> None:
    with Cluster(raftnode, 2, starts=False) as cluster, Shell(raftnode, cluster.folder, []) as shell:
        first, last = cluster.nodes
        save(cluster.folder / "password", "secret")
        distribute(cluster.nodes, SECURE)
        start(cluster.nodes)
        distribute([first], f"{SECURE}config set maxmemory 1gb")
        await_note(shell, first, f"at {last.address}", f"differs from the copy at {first.address} in maxmemory")


def test_a_held_setting_does_not_keep_the_cluster_open(raftnode: Path) -> None:
    with Cluster(raftnode, starts=False) as cluster:
        *running, down = cluster.nodes
        save(cluster.folder / "password", "secret")
        distribute(cluster.nodes, "config set maxmemory 1gb")
        start(cluster.nodes)
        distribute(cluster.nodes, "config set maxmemory 2gb")
        eventually("all apply it", lambda: all(node.log.count("the cluster matches") == 2 for node in cluster.nodes))
        assert down.stop() == 0
        distribute(running, f"{SECURE}config set maxmemory 1gb")
        eventually("both hold the setting back", lambda: all("may be stale" in node.log for node in running))
        for node in running:
            with node.redis() as client:
                assert client.call("SET", "a", 1).text.startswith(b"NOAUTH")
            eventually("root logs in", lambda node=node: b"2147483648" in call(node, "CONFIG GET maxmemory"))


def test_a_new_password_does_not_revive_a_revoked_one(raftnode: Path) -> None:
    def rotate(nodes: list[Node], first: str, second: str) -> None:
        rules = " ".join(f"#{hashlib.sha256(each.encode()).hexdigest()}" for each in (first, second))
        distribute(nodes, f"{SECURE}acl setuser root {rules}")

    with Cluster(raftnode, 2, starts=False) as cluster:
        updated, stale = cluster.nodes
        save(cluster.folder / "password", "secret")
        rotate(cluster.nodes, "a1", "b1")
        start(cluster.nodes)
        rotate([updated], "a2", "b2")
        eventually("one node applies it", lambda: updated.log.count("the cluster matches") == 2)
        assert stale.stop() == 0
        rotate([stale], "a1", "b2")
        start([stale])
        assert [b"PONG" in call(stale, "PING", password=each) for each in ("a1", "a2")] == [False, True]


def test_the_last_password_file_counts(raftnode: Path) -> None:
    with Cluster(raftnode, 1, starts=False) as cluster:
        (node,) = cluster.nodes
        save(cluster.folder / "former", "former")
        declare(cluster, SECURE.replace("--password-file", "--password-file ../former --password-file"))
        start([node])
        assert [b"PONG" in call(node, "PING", password=each) for each in ("former", "secret")] == [False, True]


@pytest.mark.parametrize(
    "line",
    [
        "backup schedule file:///a --every 1h --keep 5 --every 2h",
        "user add v --role read --password-file password --role write",
        "acl setuser u +get #2024-01-15 +keys",
        f"user add v --role read --password-file password #{'a1' * 32}",
    ],
)
def test_a_file_of_version_0_7_only_warns(raftnode: Path, tmp_path: Path, line: str) -> None:
    save(tmp_path / "password", "secret")
    save(tmp_path / "file", f"user add u --role read --password-file password\n{line}")
    with Shell(raftnode, tmp_path, []) as shell:
        assert "file, line 2: " in shell.run("raftnode --check-config --ip 127.0.0.1:1 --provision file")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("user remove default", "needs an admin"),
        ("\nuser add a --role admin", "line 2: Missing expected argument '--password-file"),
        ("user add a --role read --password-file none", "none cannot be read"),
        ("user add a --role read --password-file /dev/null", "has no password"),
        ("user remove a\nuser remove a", "line 2: the user is declared twice"),
        ("acl setuser a +get", "needs a line with user add"),
        ("acl setuser default >secret", "rules take no password"),
        ("acl setuser default +nothing", "Unknown command"),
        ("config set maxmemory '1", "a quote is not closed"),
        ("backup schedule file:///a --keep 1", "--keep is '1'"),
        ("secret", "line 1: expected user add"),
    ],
)
def test_an_invalid_file(raftnode: Path, tmp_path: Path, text: str, message: str) -> None:
    (tmp_path / "file").write_text(text)
    with Shell(raftnode, tmp_path, []) as shell:
        output = shell.run("raftnode --check-config --ip 127.0.0.1:1 --provision file", 64)
    assert message in output
    assert "secret" not in output


Archive = tuple[Place, str]


@pytest.fixture(scope="module")
def shared_archive(raftnode: Path) -> Iterator[Archive]:
    """The backups of a cluster whose key `stage` was 1, 2 and 3, and a time at which it was 2."""
    with Cluster(raftnode, 1) as cluster:
        place = Place(cluster)
        place.run("put", "stage", 1)
        place.schedule("--log-lag", "1s")
        place.run("put", "stage", 2)
        place.await_stored()
        moment = datetime.now(UTC).isoformat(timespec="milliseconds")
        place.await_stored()
        place.run("put", "stage", 3)
        place.await_stored()
        cluster.kill()
        yield place, moment


@pytest.fixture
def archive(shared_archive: Archive) -> Iterator[Archive]:
    """The same, without the backups of the clusters that earlier tests have restored."""
    folder = shared_archive[0].folder
    original = set(folder.iterdir())
    yield shared_archive
    for path in set(folder.iterdir()) - original:
        shutil.rmtree(path)


def restoring(raftnode: Path, source: str, moment: str = "", count: int = 3) -> Cluster:
    variables = {"RAFTNODE_RESTORE_FROM": source, "RAFTNODE_RESTORE_AT": moment, "RAFTNODE_ADMISSION": "ask"}
    cluster = Cluster(raftnode, count, environment=variables, starts=False)
    # The node with the lowest address restores.
    cluster.nodes.sort(key=lambda node: node.address)
    return cluster


def stage(node: Node) -> bytes:
    with node.redis() as client:
        return client.insist("GET", "stage").text


def test_only_a_new_cluster_restores(raftnode: Path, archive: Archive) -> None:
    with restoring(raftnode, archive[0].address, "latest") as cluster:
        first, second, _ = cluster.nodes
        operator = Place(cluster)
        start(cluster.nodes)
        assert [stage(node) for node in cluster.nodes] == [b"3"] * 3
        assert not list(first.volume.glob("restore*"))
        assert not operator.state()["paused"]
        operator.run("put", "stage", 4)
        assert first.stop() == 0
        cluster.kill()
        start(cluster.nodes)
        former = first.status()

        first.kill()
        shutil.rmtree(first.volume)
        first.start()
        eventually("the empty node asks to join", lambda: "member replace" in first.log)
        operator.run("member", "replace", first.address, first.address, "--ip", second.address)
        first.await_ready()
        assert first.status()["id"] != former["id"]

        added = Node(raftnode, free_ports(1)[0], cluster.folder / "added", first.arguments)
        added.environment = first.environment
        cluster.nodes.append(added)
        added.start()
        eventually("the added node asks to join", lambda: "member add" in added.log)
        assert added.status()["cluster"] is None
        assert [stage(node) for node in cluster.nodes[:3]] == [b"4"] * 3
        assert sum(node.log.count("restoring the cluster") for node in cluster.nodes) == 1


def test_a_point_in_time_with_declared_users(raftnode: Path, archive: Archive, tmp_path: Path) -> None:
    with restoring(raftnode, archive[0].address, archive[1]) as cluster:
        declare(cluster, f"{SECURE}backup schedule {tmp_path.as_uri()}")
        start_among_strangers(cluster.nodes)
        assert [call(node, "GET stage") for node in cluster.nodes] == [b"$1\r\n2\r\n"] * 3
        eventually("backups resume", lambda: list(tmp_path.glob("*/*.snapshot")))


def test_a_restored_default_user_admits_nobody(raftnode: Path, tmp_path: Path) -> None:
    with Cluster(raftnode, 1) as original:
        assert call(original.nodes[0], "ACL SETUSER root on >former ~* &* +@all", "default") == b"+OK\r\n"
        assert call(original.nodes[0], "ACL SETUSER default -flushall", "root", "former") == b"+OK\r\n"
        operator = Place(original)
        operator.environment |= {"RAFTNODE_USER": "root", "RAFTNODE_PASSWORD": "former"}
        operator.run("snapshot", "save", tmp_path / "snapshot")
    with restoring(raftnode, str(tmp_path / "snapshot")) as cluster:
        declare(cluster, SECURE)
        start_among_strangers(cluster.nodes)
        assert [call(node, "SET a 1") for node in cluster.nodes] == [b"+OK\r\n"] * 3


def test_a_signal_between_the_empty_and_the_restored_replica(raftnode: Path, archive: Archive) -> None:
    with restoring(raftnode, archive[0].address, "latest") as cluster:
        first, *others = cluster.nodes
        file = first.folder / "provision"
        file.touch()
        first.start(extra=["--provision", file.name])
        eventually("the empty replica runs", first.status)
        # The restored replica can't start while the node waits for this pipe.
        file.unlink()
        os.mkfifo(file)
        for node in others:
            node.start()
        eventually("the empty replica has stopped", lambda: "restored; starting" in first.log)
        assert first.process
        first.process.terminate()
        with file.open("r+b", buffering=0):
            save(file, "")
        assert first.await_end() == 0
        assert "stopping on SIGTERM" in first.log

        start([first])
        assert stage(first) == b"3"


def test_a_failed_or_interrupted_restore_is_repeated(raftnode: Path, archive: Archive, tmp_path: Path) -> None:
    source = tmp_path / "snapshot"
    with restoring(raftnode, str(source)) as cluster:
        first, *others = cluster.nodes
        for node in cluster.nodes:
            node.start()
        assert first.await_end() != 0
        assert f"--restore-from: the file {source}" in first.log

        # The restore hangs while it opens a pipe.
        os.mkfifo(source)
        for attempt, interrupt in enumerate([first.kill, first.stop], 2):
            first.start()
            eventually("the restore begins", lambda count=attempt: first.log.count("restoring the cluster") == count)
            assert probe(first, "/livez")
            assert not probe(first)
            interrupt()
        assert first.await_end() == 0
        assert [node.status()["cluster"] for node in others] == [None, None]

        source.unlink()
        shutil.copy(next(archive[0].folder.glob("*/*.snapshot")), source)
        start([first])
        for node in cluster.nodes:
            node.await_ready()
            assert stage(node) == b"1"


def test_a_crash_while_the_files_move(raftnode: Path, archive: Archive) -> None:
    with restoring(raftnode, "gone") as cluster:
        first, *others = cluster.nodes
        first.start()
        eventually("the empty node runs", first.status)
        first.stop()
        complete = first.volume / "restore.complete"
        archive[0].run("snapshot", "restore", archive[0].address, "--volume", complete, "--ip", first.address)
        (complete / "SYNCED").replace(first.volume / "SYNCED")
        (first.volume / "VOLUME").unlink()

        for _ in range(2):
            first.kill()
            first.start()
            first.await_ready()
            assert not probe(first)
        start(others)
        eventually("the first node is ready", lambda: probe(first))
        assert [stage(node) for node in cluster.nodes] == [b"3"] * 3
