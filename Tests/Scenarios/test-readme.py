"""Builds and runs the README's ledger and its test outside the checkout, and then kills the ledger while it writes.

A debug build finds a clone beside it, as in the README, and a release build gets a tag from a git URL. It needs only
Python's standard library, so that `make test-fresh` can run it on a Debian without RocksDB.
"""

import argparse
import os
import random
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from harness.cluster import free_ports
from harness.publishing import ROOT, publish

KILLS = 20
# The README's program, but at any address, with frequent snapshots, and with a store that must fall back to memory.
# With a second argument, it keeps counting.
CHANGES = {
    'let replica = try await Replica.start(Ledger(), at: "127.0.0.1:5000", store: .folder("ledger"))': """
var options = ReplicaOptions()
(options.snapshotEntries, options.retainedEntries) = (7, 0)
let replica = try await Replica.start(
  Ledger(), at: CommandLine.arguments[1], store: .database("ledger"), options: options)""",
    "await replica.stop()": """
while CommandLine.arguments.count > 2 { print(try await replica.propose(Deposit(account: "ada", amount: 1))) }
await replica.stop()""",
}


def expect(condition: object, problem: str) -> None:
    if not condition:
        sys.exit(f"FAILED: {problem}")


def readme_block(word: str, changes: dict[str, str]) -> str:
    blocks = [part.partition("```")[0] for part in (ROOT / "README.md").read_text().split("```swift\n")[1:]]
    block = next(block for block in blocks if word in block)
    for old, new in changes.items():
        expect(old in block, f"the README lacks {old}")
        block = block.replace(old, new)
    return block


def write_package(folder: Path, is_tagged: bool) -> Path:
    dependency = publish(folder / "raftnode").removesuffix(")")
    app = folder / "app"
    (app / "Sources").mkdir(parents=True)
    (app / "Tests/AppTests").mkdir(parents=True)
    changes = {'.package(path: "../raftnode"': dependency} if is_tagged else {}
    manifest = readme_block("import PackageDescription", changes) + readme_block("testTarget", {})
    (app / "Package.swift").write_text(manifest)
    (app / "Tests/AppTests/LedgerTests.swift").write_text(readme_block("import Testing", {}))
    return app


def build(app: Path, flags: list[str], changes: dict[str, str]) -> str:
    """Runs the README's test on its program, with these changes. Returns the executable that this has built."""
    (app / "Sources/main.swift").write_text(readme_block("StateMachine", changes))
    start = time.monotonic()
    tested = subprocess.run(["swift", "test", *flags], cwd=app, capture_output=True, text=True, check=False)
    printed = tested.stdout + tested.stderr
    expect(tested.returncode == 0 and "Test run with 1 test" in printed, f"the test ends with:\n{printed[-8_000:]}")
    print(f"ok  builds and passes its test in {time.monotonic() - start:.0f} s", flush=True)
    products = subprocess.check_output(["swift", "build", *flags, "--show-bin-path"], cwd=app, text=True)
    program = f"{products.strip()}/App"
    libraries = subprocess.check_output(["ldd", program], text=True)
    expect("libssl" in libraries and "rocksdb" not in libraries, f"the program links:\n{libraries}")
    return program


def run(command: list[str], folder: Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=60, check=False)


def check_restart(command: list[str], folder: Path) -> None:
    folder.mkdir()
    for count in (1, 2):
        done = run(command, folder)
        expect(done.stdout == f"{count}\n{count}\n" and done.returncode == 0, f"run {count} ends with {done}")


def check_kills(command: list[str], folder: Path) -> None:
    check_restart(command, folder)
    chance, last = random.Random(1), 2
    for _ in range(KILLS):
        with subprocess.Popen(["stdbuf", "-oL", *command, "on"], cwd=folder, stdout=subprocess.PIPE) as process:
            assert process.stdout
            lines = [process.stdout.readline() for _ in range(chance.randint(3, 40))]
            process.kill()
            expect(all(lines), "the program has ended by itself")
            numbers = [int(line) for line in lines + process.stdout.readlines()]
        # The command that the kill interrupted may have been stored.
        expect(numbers[0] - last in (1, 2), f"after {last} and a kill, the balance goes on with {numbers[0]}")
        last = numbers[-1]
    expect(int(run(command, folder).stdout.split()[0]) - last in (1, 2), f"the last kill has changed {last}")
    expect(list(folder.glob("ledger/snapshots/*.chunks")), "the program has saved no snapshot")
    print(f"ok  counts to {last} through {KILLS} kills, and loses nothing", flush=True)


def check_older_directory(command: list[str], folder: Path) -> None:
    def contents() -> dict[Path, bytes]:
        return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file() and path.name != "LOCK"}

    folder.mkdir()
    recorded = ROOT / "Tests/Recorded/0.6.0/volume.tar.gz"
    subprocess.run(["tar", "--extract", "--no-same-owner", "--file", recorded], cwd=folder, check=True)
    (folder / "content").rename(folder / "ledger")
    before = contents()
    refused = run(command, folder)
    expect(refused.returncode != 0 and "needs the package trait RocksDB" in refused.stderr, f"it ends with {refused}")
    expect(contents() == before, "the directory of version 0.6 was changed")
    print("ok  names the trait that a directory of version 0.6 needs, and leaves it unchanged", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("system", choices=["native", "swiftbuild"], help="the build system of SwiftPM")
    parser.add_argument("configuration", choices=["debug", "release"])
    options = parser.parse_args()
    for variable in ("RAFT_STRICT", "RAFTNODE_NATIVE"):
        os.environ.pop(variable, None)
    os.environ["SWIFT_BACKTRACE"] = "enable=no"
    flags = ["--build-system", options.system, "--configuration", options.configuration]
    with tempfile.TemporaryDirectory(prefix="raftnode-") as name:
        folder, address = Path(name), f"127.0.0.1:{free_ports(1)[0]}"
        app = write_package(folder, is_tagged=options.configuration == "release")
        check_restart([build(app, flags, {"127.0.0.1:5000": address})], folder / "plain")
        command = [build(app, flags, CHANGES), address]
        check_kills(command, folder / "new")
        check_older_directory(command, folder / "older")


if __name__ == "__main__":
    main()
