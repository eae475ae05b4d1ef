"""Runs the commands, variables and health checks of the Compose file, with namespaces instead of containers.

    unshare --net --mount --pid --mount-proc --kill-child python3 deployment.py RAFTNODE
"""

import os
import re
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).resolve().parents[3]
PACKAGING = ROOT / "Packaging"
WORK = Path("/run/work")
HOME = "/var/lib/raftnode"
USER = 65532
GATEWAY = "10.99.0.254"


def shell(command: str) -> None:
    subprocess.run(["sh", "-ec", command], check=True)


@dataclass
class Container:
    """A process of the image's user, with its own network and volumes."""

    host: str
    variables: dict[str, str]
    volumes: dict[str, str]
    health_command: list[str] = field(default_factory=list)
    number: int = 0

    @property
    def address(self) -> str:
        return f"10.99.0.{self.number}"

    @property
    def log(self) -> Path:
        return WORK / f"{self.host}.log"

    def connect(self, number: int) -> None:
        self.number = number
        shell(f"""ip netns add c{number}
            ip link add v{number} type veth peer name eth0 netns c{number}
            ip link set v{number} master bridge0 up
            ip -n c{number} address add {self.address}/24 dev eth0
            ip -n c{number} link set eth0 up
            ip -n c{number} link set lo up""")
        for volume in self.volumes.values():
            shell(f"install -d -o {USER} -g {USER} -m 700 {WORK / volume}")

    def start(self, command: list[str]) -> "subprocess.Popen[bytes]":
        mounts = "".join(f"mount --bind {WORK / volume} {path}; " for path, volume in self.volumes.items())
        script = f'{mounts}cd {HOME}; exec setpriv --reuid {USER} --regid {USER} --clear-groups "$@"'
        with self.log.open("ab") as log:
            return subprocess.Popen(
                ["ip", "netns", "exec", f"c{self.number}", "sh", "-ec", script, "sh", *command],
                env={"PATH": f"{WORK}:/usr/sbin:/usr/bin:/sbin:/bin", **self.variables},
                stdout=log,
                stderr=log,
            )

    def run(self, *command: str) -> bool:
        return self.start(list(command)).wait() == 0

    def is_healthy(self) -> bool:
        return self.run(*self.health_command)

    def can_stop(self) -> bool:
        return self.run("raftnode", "status", "--can-stop", self.variables["RAFTNODE_IP"])

    def answers(self, command: str, reply: str, logs_in: bool = True) -> bool:
        try:
            with socket.create_connection((self.address, 5000), 5) as client:
                replies = client.makefile("rb")
                if logs_in:
                    client.sendall(f"AUTH admin {(WORK / 'key/password').read_text().strip()}\r\n".encode())
                    replies.readline()
                client.sendall(f"{command}\r\n".encode())
                return replies.readline().startswith(reply.encode())
        except OSError:
            return False


def check_build(build: dict[str, str]) -> None:
    """Checks that the build of the image gets the folders of all targets, and the files that the package needs."""
    assert (PACKAGING / build["context"] / build["dockerfile"]).resolve() == ROOT / "Containerfile"
    sent = set(re.findall(r"^!(.*)", (ROOT / ".dockerignore").read_text(), re.MULTILINE))
    needed = set(re.findall(r'"([A-Z]\w+)/', (ROOT / "Package.swift").read_text())) & set(os.listdir(ROOT))
    for name in ["Containerfile", "Scripts/package.sh"]:
        steps = re.sub(r"^#.*", "", (ROOT / name).read_text(), flags=re.MULTILINE)
        needed |= set(re.findall(r"Scripts/[\w.-]+|Packaging|\w+\.md|LICENSE", steps))
    assert needed <= sent, f".dockerignore leaves out {needed - sent}"


def check_client_addresses(services: dict[str, Any]) -> None:
    """Checks that clients in containers get the nodes' names, and that the override announces the published ports."""
    override = yaml.safe_load((PACKAGING / "compose.host-clients.yaml").read_text())["services"]
    assert override.keys() == services.keys() - {"key"}
    for name, service in override.items():
        assert "RAFTNODE_CLIENT_ADDRESS" not in services[name]["environment"]
        assert services[name]["ports"] == [service["environment"]["RAFTNODE_CLIENT_ADDRESS"] + ":5000"]


def compose() -> tuple[Container, list[str], list[Container]]:
    """Returns the container that creates the key, its command, and the nodes."""
    services = yaml.safe_load((PACKAGING / "compose.yaml").read_text())["services"]
    check_build(services["key"]["build"])
    check_client_addresses(services)
    containers = {
        name: Container(
            name,
            service.get("environment", {}),
            {mount.split(":")[1]: mount.split(":")[0] for mount in service["volumes"]},
            health_command=service.get("healthcheck", {}).get("test", [])[1:],
        )
        for name, service in services.items()
    }
    return containers.pop("key"), services["key"]["entrypoint"], list(containers.values())


def await_that(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 40
    while not condition():
        if time.monotonic() > deadline:
            logs = "".join(f"--- {log.name}\n{log.read_text()[-3000:]}" for log in sorted(WORK.glob("*.log")))
            sys.exit(f"it never happened that {what}\n{logs}")
        time.sleep(0.1)


def publish(nodes: list[Container]) -> None:
    (WORK / "hosts").write_text("".join(f"{node.address} {node.host}\n" for node in nodes))


def main() -> None:
    if os.getpid() != 1:
        sys.exit(__doc__)
    creator, creation, nodes = compose()
    shell(f"""mount -t tmpfs none /run; mount -t tmpfs none /var/lib; mkdir -m 755 {WORK} /run/cluster {HOME}
        install -m 755 '{sys.argv[1]}' {WORK}/raftnode
        install -m 644 /dev/null {WORK}/hosts; mount --bind {WORK}/hosts /etc/hosts
        ip link set lo up; ip link add bridge0 up type bridge; ip address add {GATEWAY}/24 dev bridge0""")
    # A name that is not in the hosts file takes ten seconds to fail, because this name server never answers.
    resolver = Path("/etc/resolv.conf").resolve()
    shell(f"""echo nameserver {GATEWAY} >{WORK}/resolver; chmod 644 {WORK}/resolver
        test -e {resolver} || install -D /dev/null {resolver}; mount --bind {WORK}/resolver {resolver}""")
    with socket.socket(type=socket.SOCK_DGRAM) as name_server:
        name_server.bind((GATEWAY, 53))
        for number, container in enumerate([creator, *nodes], 1):
            container.connect(number)
        publish(nodes)
        assert creator.run(*creation), creator.log.read_text()
        secrets = {path: path.read_bytes() for path in (WORK / "key").iterdir()}
        assert creator.run(*creation) and all(path.read_bytes() == content for path, content in secrets.items())
        processes = [node.start(["raftnode"]) for node in nodes]
        await_that("all nodes are healthy", lambda: all(node.is_healthy() for node in nodes))
        assert all(node.answers("GET color", "-NOAUTH", logs_in=False) for node in nodes), "a stranger can read"
        await_that("a client writes", lambda: nodes[0].answers("SET color blue", "+OK"))
        await_that("status finds no problem", lambda: nodes[0].run("raftnode", "status"))
        assert not any("no effect" in node.log.read_text() for node in nodes)

        await_that("the last node can stop", nodes[2].can_stop)
        processes[0].kill()
        processes[0].wait()
        await_that("two nodes serve", lambda: nodes[2].answers("SET color blue", "+OK"))
        assert not nodes[2].can_stop(), "an update would stop a second voter"

        publish(nodes[1:])
        processes[1].kill()
        processes[1].wait()
        await_that("the last node is not healthy", lambda: not nodes[2].is_healthy())
        nodes[1].start(["raftnode"])
        started = time.monotonic()
        await_that("the restarted node serves", lambda: nodes[1].answers("EXPIRE color 1000", ":1"))
        print(f"a write succeeded {time.monotonic() - started:.1f} s after the restart")
        warning = f"looking up the host '{nodes[0].host}'"
        await_that("the log names the slow look-up", lambda: warning in nodes[1].log.read_text())


if __name__ == "__main__":
    main()
