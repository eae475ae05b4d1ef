"""Crosses every listener and protocol with every kind of source address, and with key, users and --trust."""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from harness.clients import JSONClient, RedisClient
from harness.machines import PORT, HTTPClient, Machine, Network, RemoteNode, has_namespaces

pytestmark = pytest.mark.skipif(not has_namespaces(), reason="it needs root, unshare and ip")

TLS_PORT, SENTINEL_PORT = 6380, 26379
LOGIN = ("app", "word")
EVERYBODY = {"local", "member", "trusted", "stranger"}
# Each change of the users, and the sources that are then served without a login. With a key, members are strangers.
STAGES = [
    ("", {"local", "member", "trusted"}),
    ("app on >word ~* +@read +info", {"local", "trusted"}),
    ("root on >secret ~* &* +@all", {"local", "trusted"}),
    ("default reset on nopass ~* +get +info", EVERYBODY),
    ("default off", set[str]()),
]


@dataclass
class Route:
    """A way from a client to a listener."""

    source: str
    machine: Machine
    host: str | Path
    port: int = PORT
    tls: bool = False

    def __str__(self) -> str:
        return f"{self.source} {self.machine.address} to {self.host}, port {self.port}, TLS {self.tls}"

    def serves_redis(self, login: tuple[str, str] | None = None, certificate: Path | None = None) -> bool:
        with self.machine.connect(RedisClient, self.host, self.port, certificate or self.tls) as client:
            reply = client.pipeline([*([["AUTH", *login]] if login else []), ["GET", "a"]])[-1]
        assert reply.raw == b"$-1\r\n" or reply.raw.startswith(b"-NOAUTH Authentication required."), self
        return not reply.is_error

    def serves_json(self, login: tuple[str, str] | None = None) -> bool:
        with self.machine.connect(JSONClient, self.host, self.port, self.tls) as client:
            reply = client.ask({"type": "get", "key": "a", **({"auth": login} if login else {})})
        assert "error" not in reply or reply["error"]["code"] == "login_required", self
        return "error" not in reply

    def serves_http(self, path: str, login: tuple[str, str] | None = None, name: str = "localhost") -> bool:
        with self.machine.connect(HTTPClient, self.host, self.port, self.tls) as client:
            status, _ = client.get(path, name, login)
        assert status in (404 if path == "/v1/keys/a" else 200, 401, 403), self
        return status in (200, 404)

    def serves_sentinel(self) -> bool:
        with self.machine.connect(RedisClient, self.host, SENTINEL_PORT, self.tls) as client:
            return not client.call("SENTINEL", "MASTERS").is_error


def start(network: Network, has_key: bool, has_trust: bool) -> list[RemoteNode]:
    """The first node listens on IPv6, so it sees IPv4 clients as mapped. The third has an IPv6 address."""
    common = ["--peers", "10.0.0.1:5000,10.0.0.2:5000,[fd00::3]:5000", "--election-timeout", "1"]
    common += ["--unixsocket", "socket", "--sentinel-port", str(SENTINEL_PORT)]
    if has_trust:
        common += ["--trust", "10.8.0.0/24,fd00:8::/32"]
    if has_key:
        common += ["--key", str(network.folder / "key"), "--plain-clients", "all", "--tls-port", str(TLS_PORT)]
        network.machine("10.0.0.1").insist("key new key")
    nodes = [
        network.machine("10.0.0.1").start_node(*common, "--listen", "[::]:5000"),
        network.machine("10.0.0.2").start_node(*common, "--listen", "0.0.0.0:5000"),
        network.machine("10.0.0.3").start_node(*common, "--listen", "[::]:5000", host="[fd00::3]"),
    ]
    for node in nodes:
        node.await_ready()
    return nodes


def routes(network: Network, has_key: bool, has_trust: bool) -> Iterator[Route]:
    member, trusted = "stranger" if has_key else "member", "trusted" if has_trust else "stranger"
    paths = [
        ("local", "10.0.0.1", ["127.0.0.1", "::1"]),
        ("local", "10.0.0.2", ["127.0.0.1"]),
        (member, "10.0.0.1", ["10.0.0.1", "10.0.0.2"]),
        (member, "10.0.0.2", ["10.0.0.1"]),
        (member, "10.0.0.3", ["fd00::1"]),
        # A member's machine counts only at the address under which it is a member.
        ("stranger", "10.0.0.3", ["10.0.0.1"]),
        (trusted, "10.8.0.5", ["10.0.0.1", "10.0.0.2", "fd00::1"]),
        ("stranger", "10.9.0.7", ["10.0.0.1", "10.0.0.2", "fd00::1"]),
    ]
    listeners = [(PORT, False), (PORT, True), (TLS_PORT, True)] if has_key else [(PORT, False)]
    yield Route("local", network.machine("10.0.0.1"), network.nodes[0].folder / "socket")
    for source, address, hosts in paths:
        for host in hosts:
            for port, tls in listeners:
                yield Route(source, network.machine(address), host, port, tls)


@pytest.mark.parametrize("has_trust", [False, True])
@pytest.mark.parametrize("has_key", [False, True])
def test_who_is_served(raftnode: Path, has_key: bool, has_trust: bool) -> None:
    with Network(raftnode) as network:
        nodes, own = start(network, has_key, has_trust), network.machine("10.0.0.1")
        certificate, key = network.folder / "app.pem", network.folder / "node.pem"
        if has_key:
            certificate.write_text(own.insist("key client app --key key"))
            key.write_text(own.insist("key node 10.0.0.1 --key key"))
        admin = own.connect(RedisClient, "127.0.0.1", tls=has_key and key)
        for rules, served in STAGES:
            if rules:
                admin.insist("ACL", "SETUSER", *rules.split())
            if rules.startswith("root"):
                admin.insist("AUTH", "root", "secret")
            for node in nodes:
                node.await_ready()
            for route in routes(network, has_key, has_trust):
                case = f"{route}, after '{rules}'"
                assert route.serves_redis() == route.serves_json() == (route.source in served), case
                sees_pages = not has_key and route.source in (served if served != EVERYBODY else {"local", "trusted"})
                assert route.serves_http("/metrics") == route.serves_http("/health") == sees_pages, case
                for path in ("/v1/keys/a", "/v1/openapi.yaml"):
                    assert route.serves_http(path) == (route.source in served), case
                    assert not route.serves_http(path, name="rebound.example.com"), case
                assert not route.serves_http("/health", name="rebound.example.com"), case
                assert route.serves_http("/livez", name="rebound.example.com"), case
                assert isinstance(route.host, Path) or route.serves_sentinel(), case
                assert not route.tls or route.serves_redis(certificate=key), case
                assert not route.tls or route.serves_redis(certificate=certificate), case
                if rules:
                    assert route.serves_redis(LOGIN) and route.serves_json(LOGIN), case
                    assert route.serves_http("/metrics", LOGIN), case
                    assert route.serves_http("/v1/keys/a", LOGIN, "db.example.com"), case
