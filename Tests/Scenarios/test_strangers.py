"""Who is served without a login, with nodes and clients on machines of their own."""

import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.clients import JSONClient, RedisClient
from harness.cluster import eventually
from harness.machines import HTTPClient, Machine, Network, has_namespaces

pytestmark = pytest.mark.skipif(not has_namespaces(), reason="it needs root, unshare and ip")

A, B, C = "10.0.0.1", "10.0.0.2", "10.0.0.3"
STRANGER = "10.9.0.7"
ROOT = {"RAFTNODE_USER": "root", "RAFTNODE_PASSWORD": "secret"}
# As a variable, it lets these tests run on the previous release, and show what that lacks.
TRUST = {"RAFTNODE_TRUST": "10.8.0.0/24"}
TRUSTED = "10.8.0.5"
SENTINEL_RECIPE = "ACL SETUSER default reset on nopass +sentinel +ping +subscribe +psubscribe &+switch-master"


@pytest.fixture
def network(raftnode: Path) -> Iterator[Network]:
    with Network(raftnode) as network:
        yield network


def say(machine: Machine, *lines: str, host: str = A) -> str:
    """Returns the reply to the last command."""
    with machine.redis(host) as client:
        return client.pipeline(map(shlex.split, lines))[-1].raw.decode()


def add_admin(machine: Machine, options: str = "") -> None:
    machine.insist(f"user add root --role admin --ip {A}:5000 {options}", "secret\n")


def start_alone(network: Network, *arguments: str) -> Machine:
    network.machine(A).start_node(*arguments, environment=TRUST).await_ready()
    return network.machine(A)


def is_dropped(client: RedisClient | JSONClient) -> bool:
    """Whether the node closes a connection without sending any data."""
    try:
        return b"leak" not in client.input.read()
    except ConnectionResetError:
        return True
    except TimeoutError:
        return False


def test_a_stranger_gets_nothing_and_status_names_the_remedy(network: Network) -> None:
    nodes = network.start_cluster()
    member, stranger = network.machine(B), network.machine(STRANGER)
    assert say(member, "SET color blue") == "+OK\r\n"
    for line in ["GET color", "KEYS *", "FLUSHALL", "SYNC", "INFO", "HELLO 3", "ACL SETUSER me on >pw ~* +@all"]:
        for start in [[], ["AUTH default anything"]]:
            reply = say(stranger, *start, line)
            assert reply.startswith("-NOAUTH Authentication required.") and f"--trust {STRANGER}" in reply, line
    for line in ["get color", "snapshot save stolen", "status", "user add me --role admin"]:
        done = stranger.run(f"{line} --ip {A}:5000", "password\n")
        assert done.returncode != 0 and f"--trust {STRANGER}" in done.stdout + done.stderr, line
    assert say(member, "GET color") == "$4\r\nblue\r\n"

    status = " ".join(member.insist(f"status --ip {B}:5000").split())
    assert f"from {STRANGER}. If you don't know them, do nothing" in status and "gateway or proxy" in status
    assert f"--trust {STRANGER}" not in status
    assert f"refused a client at {STRANGER}" in nodes[0].log
    nodes[0].stop()
    nodes[0].start(extra=["--trust", STRANGER])
    nodes[0].await_ready()
    assert say(stranger, "GET color") == "$4\r\nblue\r\n"


def test_a_key_alone_keeps_out_clients_without_a_certificate(network: Network) -> None:
    key = network.folder / "key"
    network.machine(A).insist("key new key")
    network.start_cluster("--key", str(key))
    stranger = network.machine(STRANGER)
    stranger.insist(f"put color blue --ip {A}:5000 --key key")
    for machine in [stranger, network.machine(B)]:
        with machine.connect(RedisClient, A, tls=True) as client:
            assert all(reply.raw.startswith(b"-NOAUTH") for reply in client.pipeline([["GET", "color"], ["FLUSHALL"]]))
    assert "blue" in stranger.insist(f"get color --ip {A}:5000 --key key")


def test_an_admin_closes_management_and_the_namespaces_of_owners(network: Network) -> None:
    own, trusted = start_alone(network), network.machine(TRUSTED)
    add_admin(own)
    own.insist(f"user add shop --role owner --namespace shop --ip {A}:5000", "word\n", **ROOT)
    assert say(trusted, "AUTH shop word", "SET order leak") == "+OK\r\n"
    for lines in [
        ["SELECT shop"],
        ["ACL SETUSER root >mine"],
        ["ACL SETUSER default nopass"],
        ["ACL LIST"],
        ["CONFIG SET maxmemory 1"],
        ["FLUSHALL"],
        ["MONITOR"],
        ["SLOWLOG GET"],
        ["SET a 1", "COPY a order DB shop REPLACE"],
        ["AUTH default anything", "SELECT shop"],
    ]:
        reply = say(trusted, *lines)
        assert reply.startswith("-NOPERM") and "log in" in reply, lines
    script = "EVAL \"redis.call('select', 'shop') return redis.call('get', 'order')\" 0"
    assert "No permissions to access database" in say(trusted, script)
    with trusted.json(A) as client:
        assert client.ask({"type": "get", "namespace": "shop", "key": "order"})["error"]["code"] == "forbidden"
    assert "shop" not in trusted.get(A, "/namespaces")[1] + trusted.get(A, "/metrics")[1]
    assert say(trusted, "CONFIG GET maxmemory").startswith("*2")
    assert say(trusted, "SET a 2", "GET a") == "$1\r\n2\r\n"
    assert say(trusted, "AUTH shop word", "GET order") == "$4\r\nleak\r\n"


def test_only_explicit_rules_of_default_apply_from_anywhere(network: Network) -> None:
    own, stranger = start_alone(network), network.machine(STRANGER)
    login = "AUTH root secret"
    # Neither rules from before the admin count, nor a change that only takes something away.
    assert say(own, "ACL SETUSER default reset on nopass ~* &* +@all", "RESET", "PING").startswith("-NOAUTH")
    add_admin(own)
    for rules in ["off", "on", "-flushall", "-@dangerous"]:
        assert say(stranger, login, f"ACL SETUSER default {rules}") == "+OK\r\n"
        assert say(stranger, "GET a").startswith("-NOAUTH"), rules
        assert say(stranger, login, "RESET", "GET a").startswith("-NOAUTH"), rules
    assert say(stranger, login, SENTINEL_RECIPE) == "+OK\r\n"
    assert A in say(stranger, "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster")
    assert say(stranger, "GET a").startswith("-NOPERM")
    assert say(stranger, login, "ACL SETUSER default nopass ~* +@all") == "+OK\r\n"
    assert say(stranger, "ACL USERS").startswith("*2")
    assert stranger.get(A, "/metrics")[0] == 401


def test_a_node_without_a_cluster_serves_members_and_sends_sentinel_clients_on(network: Network) -> None:
    network.machine(A).start_node("--peers", f"{B}:5000")
    eventually("the node answers its peer's machine", lambda: say(network.machine(B), "SELECT 0") == "+OK\r\n")
    reply = say(network.machine(STRANGER), "SENTINEL MASTERS")
    assert reply.startswith("-LOADING") and f"--trust {STRANGER}" in reply


def test_the_own_machine_can_add_an_admin_after_another_user(network: Network) -> None:
    network.start_cluster()
    own = network.machine(A)
    own.insist(f"user add app --role write --ip {A}:5000", "word\n")
    assert say(own, "GET a").startswith("-NOAUTH")
    assert network.machine(B).run(f"user add me --role admin --ip {A}:5000", "mine\n").returncode != 0
    add_admin(own)
    assert own.run(f"user add me --role admin --ip {A}:5000", "mine\n").returncode != 0


@pytest.mark.parametrize("change", ["user", "member"])
def test_open_connections_follow_the_rule(network: Network, change: str) -> None:
    network.start_cluster()
    own, member = network.machine(A), network.machine(C)
    idle, subscriber, monitor, blocked, cache = (member.redis(A) for _ in range(5))
    watcher = member.json(A)
    idle.insist("PING")
    subscriber.insist("SUBSCRIBE", "news")
    monitor.insist("MONITOR")
    cache.insist("HELLO", 3)
    cache.insist("CLIENT", "TRACKING", "ON", "BCAST")
    watcher.insist({"type": "watch", "key": "leak"})
    blocked.send([["BLPOP", "jobs", 0]])
    eventually("the client is blocked", lambda: "blocked_clients:1" in say(own, "INFO clients"))

    if change == "user":
        add_admin(own)
        login = ["AUTH root secret"]
    else:
        own.insist(f"member remove {C}:5000 --ip {A}:5000")
        login = []
    assert say(own, *login, "PUBLISH news leak", "SET leak leak", "RPUSH jobs leak", "LLEN jobs") == ":1\r\n"
    assert idle.call("GET", "leak").raw.startswith(b"-NOAUTH")
    assert all(map(is_dropped, [subscriber, monitor, blocked, cache, watcher]))


def test_members_with_host_names(network: Network, raftnode: Path) -> None:
    hosts, wrapper = network.folder / "hosts", network.folder / "named"
    hosts.write_text(f"{A} a.example.com\n{B} b.example.com\n")
    mount = f'mount --bind {hosts} /etc/hosts && exec {raftnode} "$@"'
    wrapper.write_text(f"#!/bin/sh\nexec unshare --mount sh -c '{mount}' sh \"$@\"\n")
    wrapper.chmod(0o755)
    network.executable = wrapper
    peers = ["--peers", "a.example.com:5000,b.example.com:5000", "--listen", ":5000", "--election-timeout", "1"]
    first = network.machine(A).start_node(*peers, host="a.example.com")
    second = network.machine(B).start_node(*peers, host="b.example.com")
    first.await_ready()
    assert say(network.machine(B), "PING") == "+PONG\r\n"
    assert network.machine(B).get(A, "/metrics", "a.example.com:5000")[0] == 200
    assert say(network.machine(C), "PING").startswith("-NOAUTH")

    hosts.write_text(f"{A} a.example.com\n{C} b.example.com\n")
    second.stop()
    eventually("the name's new machine is served", lambda: say(network.machine(C), "SELECT 0") == "+OK\r\n")
    assert say(network.machine(B), "PING").startswith("-NOAUTH")


@pytest.mark.parametrize("removes_default", [True, False])
def test_a_cluster_that_loses_its_users_stays_closed(network: Network, removes_default: bool) -> None:
    nodes = network.start_cluster("--store", "memory", environment=TRUST)
    own, member, trusted = network.machine(A), network.machine(B), network.machine(TRUSTED)
    add_admin(own)
    if removes_default:
        own.insist(f"user remove default --ip {A}:5000", **ROOT)
    for node in nodes:
        node.await_ready()
    for node in nodes:
        node.kill()
    for node in nodes:
        node.start()
    for node in nodes:
        node.await_ready()

    for host in [A, C]:
        assert say(member, "SET a 1", host=host).startswith("-NOAUTH")
        assert say(trusted, "ACL SETUSER me on >pw ~* +@all", host=host).startswith("-NO")
        assert ("lost its users" in say(trusted, "SET a 1", host=host)) == removes_default
    assert "users were lost" in own.run(f"status --ip {A}:5000").stdout
    add_admin(own)
    assert say(member, "AUTH root secret", "SET a 1") == "+OK\r\n"
    assert say(trusted, "SET a 1").startswith("-NOAUTH") == removes_default
    assert say(member, "AUTH root secret", "ACL SETUSER default on") == "+OK\r\n"
    assert say(trusted, "SET a 1") == "+OK\r\n"


def test_a_web_page_gets_nothing_through_a_browser(network: Network) -> None:
    own = start_alone(network)
    assert say(own, "SET /config/db precious") == "+OK\r\n"
    for path in ["/", "/health", "/namespaces", "/activity", "/charts", "/metrics", "/users", "/settings", "/v1/keys"]:
        status, text = own.get(A, path, "rebound.example.com:5000")
        assert status == 403 and "IP address" in text, path
    for path in ["/livez", "/readyz"]:
        assert network.machine(STRANGER).get(A, path, "rebound.example.com:5000")[0] == 200
    for name in [f"{A}:5000", "localhost", "db1:5000", "raftnode.default.svc"]:
        assert own.get(A, "/metrics", name)[0] == 200, name

    padded = "/config/db?" + "a" * 20_000
    for start in ["SET /config/db", "DEL /config/db", "POST /", "set /config/db", f"SET {padded}"]:
        with own.connect(HTTPClient, A) as client:
            client.socket.sendall(f"{start} HTTP/1.1\r\nOrigin: null\r\n\r\nSET /config/db body\r\n".encode())
            assert client.read_line().startswith(b"HTTP/1.1 4"), start[:20]
    assert say(own, "GET /config/db") == "$8\r\nprecious\r\n"
    assert say(own, "DBSIZE") == ":1\r\n"
    add_admin(own)
    assert own.get(A, "/metrics", "db.example.com", ("root", "secret"))[0] == 200


def test_the_option_from_a_file_and_its_errors(network: Network) -> None:
    own = network.machine(A)
    (network.folder / "options").write_text("trust = 10.8.0.0/24, fd00:8::/32\n")
    own.start_node("--config", str(network.folder / "options")).await_ready()
    assert say(network.machine(TRUSTED), "PING") == "+PONG\r\n"
    with own.json(A) as client:
        assert client.insist({"type": "status"})["trusted"] == ["10.8.0.0/24", "fd00:8::/32"]
    for value, advice in [("db1", "no IP address"), ("10.8.0.0/33", "0 to 32"), ("10.8.0.5/24", "10.8.0.0/24")]:
        done = own.run(f"--ip {A}:5000 --check-config", RAFTNODE_TRUST=value)
        assert done.returncode != 0 and advice in done.stderr and "RAFTNODE_TRUST" in done.stderr
