"""Nodes and clients on machines with addresses of their own. Each machine is a network namespace, so this needs root.

    with Network(executable) as network:
        node = network.machine("10.0.0.1").start_node()
        with network.machine("10.9.0.7").redis("10.0.0.1") as client:
            client.call("PING")

The machines reach each other and nothing else. Their namespaces have no names, and end with the process.
"""

import base64
import ctypes
import os
import socket
import ssl
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Self, TypeVar

from .clients import Connection, JSONClient, RedisClient
from .cluster import NeverHappened, Node, eventually

Client = TypeVar("Client", bound=Connection)
CLONE_NEWNET = 0x40000000
PORT = 5000


def has_namespaces() -> bool:
    probe = "unshare --net ip link add bridge0 type bridge"
    return sys.platform == "linux" and subprocess.run(probe, shell=True, capture_output=True).returncode == 0


def system_call(name: str, *arguments: int) -> None:
    if getattr(ctypes.CDLL(None, use_errno=True), name)(*arguments):
        raise OSError(ctypes.get_errno(), f"{name} has failed")


class Namespace:
    """A new network namespace."""

    def __init__(self) -> None:
        with self.returning():
            system_call("unshare", CLONE_NEWNET)
            self.descriptor = os.open("/proc/thread-self/ns/net", os.O_RDONLY)

    @staticmethod
    @contextmanager
    def returning() -> Iterator[None]:
        with open("/proc/thread-self/ns/net", "rb") as home:
            try:
                yield
            finally:
                system_call("setns", home.fileno(), CLONE_NEWNET)

    @contextmanager
    def entered(self) -> Iterator[None]:
        """The sockets and processes that this thread creates in the block stay in the namespace."""
        with self.returning():
            system_call("setns", self.descriptor, CLONE_NEWNET)
            yield

    def configure(self, *commands: str) -> None:
        with self.entered():
            subprocess.run(["ip", "-batch", "-"], input="\n".join(commands) + "\n", text=True, check=True)


class HTTPClient(Connection):
    def get(self, path: str, host: str = "localhost", login: tuple[str, str] | None = None) -> tuple[int, str]:
        """Returns the status and the body, and ends the connection."""
        fields = f"Host: {host}\r\nConnection: close\r\n"
        if login:
            fields += f"Authorization: Basic {base64.b64encode(':'.join(login).encode()).decode()}\r\n"
        self.socket.sendall(f"GET {path} HTTP/1.1\r\n{fields}\r\n".encode())
        return int(self.read_line().split()[1]), self.input.read().partition(b"\r\n\r\n")[2].decode()


class Machine(Namespace):
    """A machine with an address in 10.0.0.0/8, and one in fd00::/16: 10.9.0.7 also has fd00:9::7."""

    def __init__(self, network: "Network", address: str) -> None:
        super().__init__()
        _, second, _, last = address.split(".")
        self.network, self.address = network, address
        self.address6 = f"fd00:{second}::{last}".replace(":0::", "::")
        link = f"link{len(network.machines)}"
        space = f"/proc/{os.getpid()}/fd/{self.descriptor}"
        network.hub.configure(f"link add {link} up master bridge0 type veth peer eth0 netns {space}")
        self.configure(
            "link set lo up",
            f"address add {address}/8 dev eth0",
            f"address add {self.address6}/16 dev eth0 nodad",
            "link set eth0 up",
        )

    def connect(self, kind: type[Client], host: str | Path, port: int = PORT, tls: Path | bool = False) -> Client:
        """Connects to a host or a Unix socket. `tls` may be a file with a client's certificate and key."""
        with self.entered():
            if isinstance(host, Path):
                stream = socket.socket(socket.AF_UNIX)
                stream.settimeout(60)
                stream.connect(str(host))
            else:
                stream = socket.create_connection((host, port), 60)
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            if isinstance(tls, Path):
                context.load_cert_chain(tls)
            stream = context.wrap_socket(stream)
        client = kind.__new__(kind)
        client.socket, client.input = stream, stream.makefile("rb")
        return client

    def redis(self, host: str) -> RedisClient:
        return self.connect(RedisClient, host)

    def json(self, host: str) -> JSONClient:
        return self.connect(JSONClient, host)

    def get(self, host: str, path: str, name: str = "", login: tuple[str, str] | None = None) -> tuple[int, str]:
        with self.connect(HTTPClient, host) as client:
            return client.get(path, name or "localhost", login)

    def run(self, line: str, stdin: str = "", **variables: str) -> subprocess.CompletedProcess[str]:
        """Runs a subcommand in the network's folder."""
        with self.entered():
            return subprocess.run(
                [self.network.executable, *line.split()],
                cwd=self.network.folder,
                env={"AWS_EC2_METADATA_DISABLED": "true", **variables},
                input=stdin,
                capture_output=True,
                text=True,
                check=False,
            )

    def insist(self, line: str, stdin: str = "", **variables: str) -> str:
        done = self.run(line, stdin, **variables)
        if done.returncode:
            raise NeverHappened(f"'{line}' succeeds: {done.stdout}{done.stderr}")
        return done.stdout

    def start_node(self, *arguments: str, host: str = "", environment: Mapping[str, str] | None = None) -> "RemoteNode":
        """Starts a node, which is known as `host`, or else by the IPv4 address."""
        node = RemoteNode(self, host or self.address, arguments)
        node.environment.update(environment or {})
        self.network.nodes.append(node)
        node.start()
        return node


class RemoteNode(Node):
    def __init__(self, machine: Machine, host: str, arguments: Sequence[str]) -> None:
        super().__init__(machine.network.executable, PORT, machine.network.folder / machine.address, arguments)
        self.machine, self.address = machine, f"{host}:{PORT}"

    def start(self, executable: Path | None = None, extra: Sequence[str] = ()) -> None:
        with self.machine.entered():
            super().start(executable, extra)

    def await_ready(self) -> None:
        def is_ready() -> bool:
            if not self.is_running:
                raise NeverHappened(f"{self.address} has ended with status {self.await_end()}")
            with self.machine.connect(HTTPClient, self.machine.address, tls="--key" in self.arguments) as client:
                return client.get("/readyz")[0] == 200

        eventually(f"{self.address} is ready", is_ready, 120)


class Network:
    """Machines on one bridge. Leaving the `with` block ends their nodes."""

    def __init__(self, executable: Path) -> None:
        self.executable = executable
        self.temporary = tempfile.TemporaryDirectory(prefix="raftnode-")
        self.folder = Path(self.temporary.name)
        self.machines: dict[str, Machine] = {}
        self.nodes: list[RemoteNode] = []
        self.hub = Namespace()
        self.hub.configure("link add bridge0 up type bridge mcast_snooping 0")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for node in self.nodes:
            node.kill()
            print(f"--- the log of {node.address}", *node.log.splitlines()[-20:], sep="\n", file=sys.stderr)
        for space in [*self.machines.values(), self.hub]:
            with suppress(OSError):
                os.close(space.descriptor)
        self.temporary.cleanup()

    def machine(self, address: str) -> Machine:
        if address not in self.machines:
            self.machines[address] = Machine(self, address)
        return self.machines[address]

    def start_cluster(self, *arguments: str, environment: Mapping[str, str] | None = None) -> list[RemoteNode]:
        """Starts three nodes at 10.0.0.1 to 10.0.0.3, and waits until they are ready."""
        hosts = [f"10.0.0.{number}" for number in (1, 2, 3)]
        common = ["--peers", ",".join(f"{host}:{PORT}" for host in hosts), "--election-timeout", "1", *arguments]
        nodes = [self.machine(host).start_node(*common, environment=environment) for host in hosts]
        for node in nodes:
            node.await_ready()
        return nodes
