"""Uses the library as a Swift server does: outside the checkout, from a git URL, beside other packages.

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
LIBRARIES = re.findall(r'\.library\(\s*name: "(\w+)"', (ROOT / "Package.swift").read_text())
# The dashboard's metrics of keys, namespaces, clients and certificates, which the example doesn't have.
ABSENT_METRICS = re.compile(r"raftnode_(\w*keys\w*|namespace_\w+|connections|client_\w+|login_\w+|certificate_\w+)")


def expect(condition: object, problem: str) -> None:
    if not condition:
        sys.exit(f"FAILED: {problem}")


def load_with_neighbours(folder: Path, raftnode: str, name: str) -> subprocess.CompletedProcess[str]:
    """Lets SwiftPM load a package with a target `name` that uses all our libraries and all neighbours."""
    packages = [f'.package(url: "https://github.com/{path}", from: "{version}")' for path, version, _ in NEIGHBOURS]
    products = [(product, path.split("/")[1]) for path, _, product in NEIGHBOURS]
    products += [(library, "raftnode") for library in LIBRARIES]
    uses = ", ".join(f'.product(name: "{product}", package: "{package}")' for product, package in products)
    (folder / "Sources").mkdir(parents=True, exist_ok=True)
    (folder / "Sources/main.swift").touch()
    (folder / "Package.swift").write_text(
        "// swift-tools-version:6.2\nimport PackageDescription\n"
        f'let package = Package(name: "App", dependencies: [{", ".join([raftnode, *packages])}],\n'
        f'  targets: [.executableTarget(name: "{name}", dependencies: [{uses}], path: "Sources")])\n'
    )
    command = ["swift", "package", "show-dependencies"]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)


def check_neighbours(folder: Path, raftnode: str) -> None:
    loaded = load_with_neighbours(folder, raftnode, "App")
    expect(loaded.returncode == 0, f"the packages don't load together:\n{loaded.stderr}")
    # This shows that the command above would have noticed two targets of one name.
    clash = load_with_neighbours(folder, raftnode, "CSystem")
    expect(clash.returncode != 0 and "CSystem" in clash.stderr, "SwiftPM accepts a name that is taken")
    print("ok  loads beside", ", ".join(product for _, _, product in NEIGHBOURS), flush=True)


def build(folder: Path) -> None:
    subprocess.run([ROOT / "Scripts/build.sh", "--quiet", "--build-tests"], cwd=folder, check=True)


def build_service(folder: Path, raftnode: str) -> Path:
    shutil.copytree(ROOT / "Examples/JobService", folder, ignore=shutil.ignore_patterns(".build", "*.resolved"))
    manifest = folder / "Package.swift"
    local = '.package(name: "raftnode", path: "../..")'
    expect(local in manifest.read_text(), f"the example's manifest lacks {local}")
    # The example's tests of earlier releases are compiled against this build, and import the larger product.
    manifest.write_text(manifest.read_text().replace(local, raftnode).replace('"RaftTestCluster"', '"RaftTesting"'))
    build(folder)
    return Path(shutil.copy(folder / ".build/debug/JobService", folder.parent))


def check_worker(folder: Path) -> None:
    """Runs the example's test, and then again with a bug in its client. Only the example is compiled again."""

    def run_test() -> subprocess.CompletedProcess[str]:
        command = [".build/debug/JobServicePackageTests.xctest", "--testing-library", "swift-testing"]
        return subprocess.run(
            command, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False
        )

    test = (folder / "Tests/WorkerTests.swift").read_text()
    article = ROOT / "Testing/RaftTesting/RaftTesting.docc/TestingYourApplication.md"
    expect(test in article.read_text() and test.count("\n") <= 30, "the test isn't the article's, or is too long")
    sound = run_test()
    expect(sound.returncode == 0, f"the worker's test fails:\n{sound.stdout}")
    # The client retries blindly.
    (folder / "Tests/WorkerTests.swift").write_text(test.replace(', idempotencyKey: "\\(number)"', ""))
    build(folder)
    seed_and_faults = re.compile(r"seed \d+(?=: the test has thrown)|\d+\.\d+ s: .*")
    first, second = (seed_and_faults.findall(run_test().stdout) for _ in range(2))
    expect(first and first == second, f"the planted bug isn't found in the same way twice: {first}, {second}")
    print(f"ok  the worker's test passes, and a planted bug fails it twice with {first}", flush=True)


def fetch(place: str, data: bytes | None = None, key: str | None = None) -> str:
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    direct.addheaders = [] if key is None else [("Idempotency-Key", key)]
    with direct.open(f"http://{place}", data, timeout=30) as response:
        return str(response.read(), "utf-8")


class Server:
    """A process of the example."""

    def __init__(self, executable: Path, folder: Path, port: int, address: str, peers: list[str]) -> None:
        self.port = port
        self.address = address
        self.volume = folder / f"data-{port}"
        self.command = [str(executable), str(port), str(self.volume), address, *peers]
        self.log = folder / f"{port}.log"
        self.start()

    def start(self) -> None:
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log)

    def ask(self, body: object = None, key: str | None = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        return json.loads(fetch(f"127.0.0.1:{self.port}/jobs", data, key))

    def health(self) -> Any:
        return json.loads(fetch(f"{self.address}/health"))

    def latest_term_as_leader(self) -> int:
        terms = re.findall(rf"{re.escape(self.address)} leads term (\d+)", self.log.read_text())
        return max(map(int, terms), default=0)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def lose_disk(self) -> None:
        self.kill()
        shutil.rmtree(self.volume)

    def terminate(self, situation: str) -> None:
        start = time.monotonic()
        self.process.terminate()
        status = self.process.wait(30)
        seconds = time.monotonic() - start
        expect(status == 0 and seconds < 1, f"SIGTERM {situation}: status {status} after {seconds:.2f} s")
        print(f"ok  SIGTERM {situation} ends the process after {seconds:.2f} s", flush=True)


@contextmanager
def three_servers(executable: Path, folder: Path) -> Iterator[list[Server]]:
    ports = free_ports(6)
    addresses = [f"127.0.0.1:{port}" for port in ports[3:]]
    with ExitStack() as stack:
        servers = []
        for port, address in zip(ports[:3], addresses, strict=True):
            servers.append(Server(executable, folder, port, address, [a for a in addresses if a != address]))
            stack.callback(servers[-1].kill)
        try:
            yield servers
        except BaseException:
            for server in servers:
                print(f"--- {server.address}", *server.log.read_text().splitlines()[-30:], sep="\n")
            raise


def await_results(servers: list[Server], texts: list[str]) -> None:
    done = {"jobs": texts, "results": [text.upper() for text in texts]}
    eventually("every server has all jobs, done", lambda: all(server.ask() == done for server in servers))


def await_health(servers: list[Server]) -> None:
    def is_healthy(server: Server) -> bool:
        health = server.health()
        roles = [member["role"] for member in health["status"]["members"]]
        return bool(health["verdict"]["healthy"]) and roles == ["voter"] * 3

    eventually("every server knows three voters, and no problem", lambda: all(map(is_healthy, servers)))


def check_monitoring(servers: list[Server]) -> None:
    expect("<title>raftnode</title>" in fetch(f"{servers[0].address}/"), "there is no status page")
    shown = set(re.findall(r"(?:raftnode|process)_\w+", (ROOT / "Docs/operating/grafana.json").read_text()))
    wanted = {name for name in shown if not ABSENT_METRICS.fullmatch(name)}

    def served() -> set[str]:
        return set(re.findall(r"(?m)^\w+", "".join(fetch(f"{server.address}/metrics") for server in servers)))

    eventually(f"the servers have the dashboard's metrics {sorted(wanted - served())}", lambda: wanted <= served())


def check_operations(servers: list[Server], texts: list[str], backups: Path) -> None:
    """Follows the article "Operating your cluster"."""
    first, last = servers[0], servers[2]
    ip = ("--ip", first.address)
    backups.mkdir()
    operate("backup", "schedule", backups.as_uri(), *ip)
    eventually("the first backup is complete", lambda: first.health()["backup"]["last"])
    eventually("a server logs it", lambda: any("is complete, with" in server.log.read_text() for server in servers))

    last.lose_disk()
    last.start()
    await_results(servers[:2], texts)
    operate("member", "replace", last.address, last.address, *ip)
    await_results(servers, texts)
    eventually("the new member has the schedule", lambda: last.health()["backup"]["to"] == backups.as_uri())

    for server in servers:
        server.lose_disk()
        # Only the leaders of the new cluster count.
        server.log.write_text("")
    restored = operate("snapshot", "restore", max(backups.glob("*/*.snapshot")).as_uri(), "--volume", first.volume, *ip)
    expect("your own program" in restored.stdout and "are paused" in restored.stderr, f"wrong advice: {restored}")
    for server in servers:
        server.start()
    await_results(servers, texts)
    await_health(servers)
    eventually("the schedule is paused", lambda: last.health()["backup"]["paused"])
    operate("backup", "now", *ip)
    expect(len(list(backups.glob("*/*.snapshot"))) >= 2, "the restored cluster has made no backup")
    check_monitoring(servers)
    print("ok  a member is replaced, all disks are lost, and a backup brings every job back", flush=True)


def check_service(executable: Path, folder: Path) -> None:
    texts = [f"job {number}" for number in range(60)]
    with three_servers(executable, folder) as servers:
        await_results(servers, [])
        for number, text in enumerate(texts[:30]):
            expect(servers[number % 3].ask({"text": text}, key=text) == {"job": number}, f"{text} got another number")
        leader = max(servers, key=Server.latest_term_as_leader)
        expect(leader.latest_term_as_leader() > 0, "no server has logged that it leads")
        leader.kill()
        others = [server for server in servers if server is not leader]
        for number, text in enumerate(texts[30:], 30):
            expect(others[number % 2].ask({"text": text}) == {"job": number}, f"{text} got another number")
        leader.start()
        await_results(servers, texts)
        for server in servers:
            expect(server.ask({"text": texts[7]}, key=texts[7]) == {"job": 7}, "a retry got another number")
        print(f"ok  all {len(texts)} jobs are done at every server, although the leader was killed", flush=True)
        check_operations(servers, texts, folder / "backups")

        servers.sort(key=Server.latest_term_as_leader)
        servers[2].terminate("to the leader")
        await_results(servers[:2], texts)
        servers[1].kill()
        with socket.create_connection(("127.0.0.1", servers[0].port)) as waiting:
            waiting.sendall(b'POST /jobs HTTP/1.1\r\nHost: a\r\nContent-Length: 12\r\n\r\n{"text":"x"}')
            waiting.settimeout(0.5)
            with suppress(TimeoutError):
                expect(False, f"a write without a majority was answered: {waiting.recv(1000)!r}")
            servers[0].terminate("without a majority, during a write,")
        servers[0].start()
        eventually("the server listens", lambda: socket.create_connection(("127.0.0.1", servers[0].port))).close()
        servers[0].terminate("while it waits for its peers")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, metavar="FOLDER", help="only build, and leave the example in FOLDER")
    parser.add_argument("--run", type=Path, metavar="FOLDER", help="only run the example that --build has left")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    os.environ.pop("CI", None)
    os.environ.pop("RAFT_STRICT", None)
    os.environ["WHOLE_MODULES"] = "1"
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    with tempfile.TemporaryDirectory(prefix="raftnode-") as name:
        folder = Path(name)
        if options.run:
            return check_service(options.run.resolve() / "JobService", folder)
        raftnode = publish(folder / "raftnode")
        check_neighbours(folder / "neighbours", raftnode)
        executable = build_service(folder / "service", raftnode)
        subprocess.run([sys.executable, "-m", "api", "--package", "JobService", folder / "service"], check=True)
        check_worker(folder / "service")
        if not options.build:
            return check_service(executable, folder)
        options.build.mkdir(parents=True, exist_ok=True)
        shutil.copy(executable, options.build)


if __name__ == "__main__":
    main()
