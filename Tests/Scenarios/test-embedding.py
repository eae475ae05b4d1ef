"""Uses the library as a Swift server does: from a package of its own, beside other packages.

It operates the example with the debug build of raftnode.
"""

import argparse
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

from harness import examples
from harness.cluster import eventually, free_ports
from harness.operating import operate
from harness.publishing import publish

ROOT = Path(__file__).resolve().parents[2]
# The repository of each package, its lowest version, and one of its products.
NEIGHBOURS = (
    ("apple/swift-nio", "2.101.0", "NIO"),
    ("hummingbird-project/hummingbird", "2.28.0", "Hummingbird"),
    ("grpc/grpc-swift-2", "2.4.0", "GRPCCore"),
    ("grpc/grpc-swift-nio-transport", "2.9.0", "GRPCNIOTransportHTTP2"),
    ("groue/GRDB.swift", "7.10.0", "GRDB"),
    ("swift-server/async-http-client", "1.37.0", "AsyncHTTPClient"),
)
LIBRARIES = re.findall(
    r'\.library\(\s*name: "(\w+)"', (ROOT / "Package.swift").read_text()
)
# The dashboard's metrics of keys, namespaces, clients and certificates, which the example doesn't have.
ABSENT_METRICS = re.compile(
    r"raftnode_(\w*keys\w*|namespace_\w+|connections|client_\w+|login_\w+|certificate_\w+)"
)


def expect(condition: object, problem: str) -> None:
    if not condition:
        sys.exit(f"FAILED: {problem}")


def load_with_neighbours(
    folder: Path, raftnode: str, name: str
) -> subprocess.CompletedProcess[str]:
    """Lets SwiftPM load a package with a target `name` that uses all our libraries and all neighbours."""
    packages = [
        f'.package(url: "https://github.com/{path}", from: "{version}")'
        for path, version, _ in NEIGHBOURS
    ]
    products = [(product, path.split("/")[1]) for path, _, product in NEIGHBOURS]
    products += [(library, "raftnode") for library in LIBRARIES]
    uses = ", ".join(
        f'.product(name: "{product}", package: "{package}")'
        for product, package in products
    )
    (folder / "Sources").mkdir(parents=True, exist_ok=True)
    (folder / "Sources/main.swift").touch()
    (folder / "Package.swift").write_text(
        "// swift-tools-version:6.2\nimport PackageDescription\n"
        f'let package = Package(name: "App", dependencies: [{", ".join([raftnode, *packages])}],\n'
        f'  targets: [.executableTarget(name: "{name}", dependencies: [{uses}], path: "Sources")])\n'
    )
    command = ["swift", "package", "show-dependencies"]
    return subprocess.run(
        command, cwd=folder, capture_output=True, text=True, check=False
    )


def check_neighbours(folder: Path, raftnode: str) -> None:
    loaded = load_with_neighbours(folder, raftnode, "App")
    expect(
        loaded.returncode == 0, f"the packages don't load together:\n{loaded.stderr}"
    )
    # This shows that the command above would have noticed two targets of one name.
    clash = load_with_neighbours(folder, raftnode, "CSystem")
    expect(
        clash.returncode != 0 and "CSystem" in clash.stderr,
        "SwiftPM accepts a name that is taken",
    )
    print(
        "ok  loads beside",
        ", ".join(product for _, _, product in NEIGHBOURS),
        flush=True,
    )


def check_worker(folder: Path) -> None:
    """Runs the example's test, and then again with a bug in its client. Only the example is compiled again."""

    def run_test() -> subprocess.CompletedProcess[str]:
        command = [
            ".build/debug/JobServicePackageTests.xctest",
            "--testing-library",
            "swift-testing",
        ]
        return subprocess.run(
            command,
            cwd=folder,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )

    test = (folder / "Tests/WorkerTests.swift").read_text()
    article = ROOT / "Testing/RaftTesting/RaftTesting.docc/TestingYourApplication.md"
    expect(
        test in article.read_text() and test.count("\n") <= 30,
        "the test isn't the article's, or is too long",
    )
    sound = run_test()
    expect(sound.returncode == 0, f"the worker's test fails:\n{sound.stdout}")
    # The client retries blindly.
    (folder / "Tests/WorkerTests.swift").write_text(
        test.replace(', idempotencyKey: "\\(number)"', "")
    )
    examples.rebuild()
    seed_and_faults = re.compile(r"seed \d+(?=: the test has thrown)|\d+\.\d+ s: .*")
    first, second = (seed_and_faults.findall(run_test().stdout) for _ in range(2))
    expect(
        first and first == second,
        f"the planted bug isn't found in the same way twice: {first}, {second}",
    )
    print(
        f"ok  the worker's test passes, and a planted bug fails it twice with {first}",
        flush=True,
    )


def fetch(place: str, data: bytes | None = None, key: str | None = None) -> str:
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    direct.addheaders = [] if key is None else [("Idempotency-Key", key)]
    with direct.open(f"http://{place}", data, timeout=30) as response:
        return str(response.read(), "utf-8")


class Process:
    """A process of the example."""

    def __init__(self, command: list[str], log: Path) -> None:
        self.command = command
        self.log = log
        self.start()

    def start(self) -> None:
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def terminate(self, situation: str) -> None:
        start = time.monotonic()
        self.process.terminate()
        status = self.process.wait(30)
        seconds = time.monotonic() - start
        expect(
            status == 0 and seconds < 1,
            f"SIGTERM {situation}: status {status} after {seconds:.2f} s",
        )
        print(
            f"ok  SIGTERM {situation} ends the process after {seconds:.2f} s",
            flush=True,
        )


class WebServer(Process):
    def __init__(
        self, executable: Path, folder: Path, port: int, replicas: list[str]
    ) -> None:
        self.port = port
        super().__init__(
            [str(executable), "web", str(port), *replicas], folder / f"web-{port}.log"
        )

    def waiting(self) -> Any:
        return json.loads(fetch(f"127.0.0.1:{self.port}/jobs"))["waiting"]

    def submit(self, text: str, delay: int) -> int:
        data = json.dumps({"text": text, "delay": delay}).encode()
        return int(
            json.loads(fetch(f"127.0.0.1:{self.port}/jobs", data, key=text))["job"]
        )


class Server(Process):
    """A replica."""

    def __init__(
        self, executable: Path, folder: Path, address: str, peers: list[str]
    ) -> None:
        self.address = address
        self.volume = folder / f"data-{address.split(':')[1]}"
        command = [str(executable), "replica", str(self.volume), address, *peers]
        super().__init__(command, self.volume.with_suffix(".log"))

    def health(self) -> Any:
        return json.loads(fetch(f"{self.address}/health"))

    def latest_term_as_leader(self) -> int:
        terms = re.findall(
            rf"{re.escape(self.address)} leads term (\d+)", self.log.read_text()
        )
        return max(map(int, terms), default=0)

    def lose_disk(self) -> None:
        self.kill()
        shutil.rmtree(self.volume)


@contextmanager
def running_service(
    executable: Path, folder: Path
) -> Iterator[tuple[list[Server], list[WebServer]]]:
    ports = free_ports(5)
    addresses = [f"127.0.0.1:{port}" for port in ports[2:]]
    with ExitStack() as stack:
        servers, webs = [], []
        for address in addresses:
            servers.append(
                Server(
                    executable, folder, address, [a for a in addresses if a != address]
                )
            )
            stack.callback(servers[-1].kill)
        for port in ports[:2]:
            webs.append(WebServer(executable, folder, port, addresses))
            stack.callback(webs[-1].kill)
        try:
            yield servers, webs
        except BaseException:
            for process in [*servers, *webs]:
                print(
                    f"--- {process.log.name}",
                    *process.log.read_text().splitlines()[-30:],
                    sep="\n",
                )
            raise


def await_waiting(
    servers: list[Server], webs: list[WebServer], texts: list[str]
) -> None:
    def has_only_these(server: Server) -> bool:
        status = server.health()["status"]
        return bool(
            status.get("timers") == len(texts) and status["outboxes"][0]["count"] == 0
        )

    eventually(
        "every replica has these timers, and no event",
        lambda: all(map(has_only_these, servers)),
    )
    eventually(
        "every web server lists these jobs",
        lambda: all(web.waiting() == texts for web in webs),
    )


def check_killed_leaders(
    servers: list[Server], webs: list[WebServer], later: list[str]
) -> None:
    """Kills three leaders, each while timers wait and others fall due."""
    numbers = {}
    for count in range(90):
        text = f"job {count}"
        numbers[text] = webs[count % 2].submit(text, delay=count * 137 % 1000)
        if count % 30 == 10:
            leader = max(servers, key=Server.latest_term_as_leader)
            expect(
                leader.latest_term_as_leader() > 0,
                "no replica has logged that it leads",
            )
            leader.kill()
        elif count % 30 == 20:
            leader.start()
            await_health(servers)
    await_waiting(servers, webs, later)
    runs = set(
        re.findall(
            r"event (\S+) runs (.*)",
            "".join(server.log.read_text() for server in servers),
        )
    )
    expect(
        sorted(text for _, text in runs) == sorted(numbers),
        f"a job was lost, or has two IDs: {sorted(runs)}",
    )
    expect(
        len({event for event, _ in runs}) == len(numbers),
        f"two jobs share an ID: {sorted(runs)}",
    )
    for web in webs:
        expect(
            web.submit("job 7", delay=7 * 137) == numbers["job 7"],
            "a retry got another number",
        )
    print(
        f"ok  each of {len(numbers)} jobs has run under one ID, although three leaders were killed",
        flush=True,
    )


def await_health(servers: list[Server]) -> None:
    def is_healthy(server: Server) -> bool:
        health = server.health()
        roles = [member["role"] for member in health["status"]["members"]]
        return bool(health["verdict"]["healthy"]) and roles == ["voter"] * 3

    eventually(
        "every server knows three voters, and no problem",
        lambda: all(map(is_healthy, servers)),
    )


def check_monitoring(servers: list[Server]) -> None:
    expect(
        "<title>raftnode</title>" in fetch(f"{servers[0].address}/"),
        "there is no status page",
    )
    shown = set(
        re.findall(
            r"(?:raftnode|process)_\w+",
            (ROOT / "Docs/operating/grafana.json").read_text(),
        )
    )
    wanted = {name for name in shown if not ABSENT_METRICS.fullmatch(name)}

    def served() -> set[str]:
        return set(
            re.findall(
                r"(?m)^\w+",
                "".join(fetch(f"{server.address}/metrics") for server in servers),
            )
        )

    eventually(
        f"the servers have the dashboard's metrics {sorted(wanted - served())}",
        lambda: wanted <= served(),
    )


def check_operations(
    servers: list[Server], webs: list[WebServer], texts: list[str], backups: Path
) -> None:
    """Follows the article "Operating your cluster"."""
    first, last = servers[0], servers[2]
    ip = ("--ip", first.address)
    backups.mkdir()
    operate("backup", "schedule", backups.as_uri(), *ip)
    eventually("the first backup is complete", lambda: first.health()["backup"]["last"])
    eventually(
        "a server logs it",
        lambda: any(
            "is complete, with" in server.log.read_text() for server in servers
        ),
    )

    last.lose_disk()
    last.start()
    await_waiting(servers[:2], webs, texts)
    operate("member", "replace", last.address, last.address, *ip)
    await_waiting(servers, webs, texts)
    eventually(
        "the new member has the schedule",
        lambda: last.health()["backup"]["to"] == backups.as_uri(),
    )

    for server in servers:
        server.lose_disk()
        # Only the leaders of the new cluster count.
        server.log.write_text("")
    restored = operate(
        "snapshot",
        "restore",
        max(backups.glob("*/*.snapshot")).as_uri(),
        "--volume",
        first.volume,
        *ip,
    )
    expect(
        "your own program" in restored.stdout and "are paused" in restored.stderr,
        f"wrong advice: {restored}",
    )
    for server in servers:
        server.start()
    await_waiting(servers, webs, texts)
    eventually("the schedule is paused", lambda: last.health()["backup"]["paused"])
    operate("backup", "now", *ip)
    await_health(servers)
    expect(
        len(list(backups.glob("*/*.snapshot"))) >= 2,
        "the restored cluster has made no backup",
    )
    check_monitoring(servers)
    print(
        "ok  a member is replaced, all disks are lost, and a backup brings every job back",
        flush=True,
    )


def check_service(executable: Path, folder: Path) -> None:
    later = [f"later {number}" for number in range(5)]
    with running_service(executable, folder) as (servers, webs):
        await_waiting(servers, webs, [])
        for text in later:
            webs[0].submit(text, delay=3_600_000)
        check_killed_leaders(servers, webs, later)
        shown = operate("status", "--ip", servers[0].address).stdout
        expect(
            "5 waiting timers" in shown and "'started' has 0" in shown,
            f"the status lacks the backlog: {shown}",
        )
        check_operations(servers, webs, later, folder / "backups")

        servers.sort(key=Server.latest_term_as_leader)
        servers[2].terminate("to the leader")
        await_waiting(servers[:2], webs, later)
        servers[1].kill()
        with socket.create_connection(("127.0.0.1", webs[0].port)) as waiting:
            waiting.sendall(
                b'POST /jobs HTTP/1.1\r\nHost: a\r\nContent-Length: 22\r\n\r\n{"text":"x","delay":0}'
            )
            waiting.settimeout(0.5)
            with suppress(TimeoutError):
                expect(
                    False,
                    f"a write without a majority was answered: {waiting.recv(1000)!r}",
                )
            webs[0].terminate("to a web server during a write")
        servers[0].terminate("without a majority")
        servers[0].start()
        eventually("the replica listens", lambda: fetch(f"{servers[0].address}/"))
        servers[0].terminate("while it waits for its peers")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--build",
        type=Path,
        metavar="FOLDER",
        help="only build, and leave the example in FOLDER",
    )
    parser.add_argument(
        "--run",
        type=Path,
        metavar="FOLDER",
        help="only run the example that --build has left",
    )
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    os.environ.pop("CI", None)
    os.environ.pop("RAFT_STRICT", None)
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    with tempfile.TemporaryDirectory(prefix="raftnode-") as name:
        folder = Path(name)
        if options.run:
            return check_service(options.run.resolve() / "JobService", folder)
        check_neighbours(folder / "neighbours", publish(folder / "raftnode"))
        examples.build("JobService")
        executable = Path(shutil.copy(examples.PRODUCTS / "JobService", folder))
        check_worker(examples.FOLDER)
        if not options.build:
            return check_service(executable, folder)
        options.build.mkdir(parents=True, exist_ok=True)
        shutil.copy(executable, options.build)


if __name__ == "__main__":
    main()
