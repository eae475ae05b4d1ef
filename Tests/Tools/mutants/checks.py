"""The checks that must catch the bugs.

A failure counts only if the same run passes without the bug. A timeout never counts: load causes those too."""

import functools
import math
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from abc import ABC, abstractmethod
from pathlib import Path

from .bugs import FOLDER, ROOT, Bug
from .copying import update_copy
from .planting import build_program, planted_files

CAUGHT, EXCUSED, SURVIVED = "caught", "not simulated", "NOT CAUGHT"
TIMED_OUT = "TIMED OUT"
# A result, and its details.
Verdict = tuple[str, str]

SEEDS = 200
TEST_SECONDS = 120
SIMULATION_SECONDS = 900
SEED_SECONDS = 300
# Small worlds that the explorer searches, in this order, and the maximum number of states in each.
WORLDS = "double-vote stale-read early-acknowledgement lost-campaign earlier-term reads quick membership late-vote"
STATES = 10_000_000

SWITCH = '@usableFromInline let plantedBug = getenv("PLANTED_BUG").flatMap { Int(String(cString: $0)) } ?? 0\n'
CORE_PACKAGE = """// swift-tools-version:6.2
import PackageDescription

let settings: [SwiftSetting] = [
  .swiftLanguageMode(.v6), .enableUpcomingFeature("ExistentialAny"), .enableUpcomingFeature("MemberImportVisibility"),
]
let package = Package(
  name: "mutants",
  targets: [
    .target(name: "AllocationCounter", path: "Counter"),
    .target(name: "RaftCore", exclude: ["RaftCore.docc"], swiftSettings: settings),
    .testTarget(name: "RaftTestSupport"),
    .testTarget(
      name: "RaftCoreTests", dependencies: ["RaftCore", "RaftTestSupport", "AllocationCounter"], exclude: ["Scripts"],
      swiftSettings: settings),
  ])
"""


class Timeout(Exception):
    """A command hasn't ended in time."""


def run(
    *words: object,
    seconds: int | None,
    folder: Path = ROOT,
    with_errors: bool = False,
    until: bytes | None = None,
    **variables: str,
) -> tuple[int | None, str]:
    """Returns the exit status of a command and its output. The status is None after `until`."""
    # Not a pipe: a compiler in another process group could keep it open after the timeout.
    with tempfile.TemporaryFile("w+", errors="replace") as output:
        process = subprocess.Popen(
            list(map(str, words)),
            cwd=folder,
            env=os.environ | variables,
            stdout=output,
            stderr=subprocess.STDOUT if with_errors else subprocess.DEVNULL,
            start_new_session=True,
        )
        deadline = time.monotonic() + (seconds or math.inf)
        try:
            while (status := process.poll()) is None:
                if time.monotonic() >= deadline:
                    raise Timeout(f"{Path(str(words[0])).name} doesn't end within {seconds} s")
                # A plain read would move the position at which the command writes.
                if until and until in os.pread(output.fileno(), 1 << 20, 0):
                    break
                time.sleep(0.05)
        finally:
            if process.returncode is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()
        output.seek(0)
        return status, output.read()


def failed_test(copy: Path, *options: str, folder: Path = ROOT, **variables: str) -> str | None:
    """Runs the tests that are built in a copy. Returns the first sign of a failure, or None if they pass."""
    command = [next((copy / ".build/debug").glob("*.xctest")), "--testing-library", "swift-testing", *options]
    status, text = run(
        *command,
        seconds=TEST_SECONDS,
        folder=folder,
        with_errors=True,
        until=b" recorded an issue",
        RAFTNODE_TEST_LONG="1",
        **variables,
    )
    if status == 0:
        return None
    if sign := re.search(r"Test .*?(?= recorded an issue)|Fatal error.*", text):
        return sign[0][:100]
    return f"status {status}"


def build_copy(name: str, bugs: list[Bug], *options: str) -> Path:
    """Builds a copy of the package in which PLANTED_BUG selects a bug. Unchanged files aren't compiled again."""
    copy, files = ROOT / ".build" / name, planted_files(bugs)
    modules = {re.sub(r"(/Raft\w+)/.*", r"\1", path) for path in files}
    files |= {f"{module}/PlantedBug.swift": f"import Foundation\n\n{SWITCH}" for module in modules}
    update_copy(ROOT, copy, files)
    subprocess.run([ROOT / "Scripts/build.sh", *options], cwd=copy, stdout=sys.stderr, check=True)
    return copy


def insist_on_pass(failure: str | None) -> None:
    if failure:
        sys.exit(f"the check fails without any bug: {failure}")


class Check(ABC):
    """Creating a check builds what all bugs of its list share."""

    default_selection: list[str] = []

    def __init__(self, bugs: list[Bug]) -> None:  # noqa: B027
        pass

    @abstractmethod
    def verdict(self, bug: Bug) -> Verdict: ...

    def judge(self, bug: Bug) -> Verdict:
        try:
            return self.verdict(bug)
        except Timeout as timeout:
            return TIMED_OUT, str(timeout)


class CoreTests(Check):
    """RaftCore's tests, in a package of their own."""

    copy = ROOT / ".build/mutants"

    def __init__(self, bugs: list[Bug]) -> None:
        for source, target in (
            ("Sources/RaftCore", "Sources/RaftCore"),
            ("Tests/RaftCoreTests", "Tests/RaftCoreTests"),
            ("Examples/DurableDriver", "Examples/DurableDriver"),
            ("Tests/TestSupport", "Tests/RaftTestSupport"),
            ("Benchmarks/Sources/AllocationCounter", "Counter"),
        ):
            shutil.rmtree(self.copy / target, ignore_errors=True)
            shutil.copytree(ROOT / source, self.copy / target)
        files = {"Package.swift": CORE_PACKAGE, "Sources/RaftCore/PlantedBug.swift": f"import Foundation\n\n{SWITCH}"}
        for path, text in (planted_files(bugs) | files).items():
            (self.copy / path).write_text(text)
        command = ["swift", "build", "--build-system", "native", "--build-tests"]
        subprocess.run(command, cwd=self.copy, stdout=sys.stderr, check=True)
        insist_on_pass(failed_test(self.copy, folder=self.copy))

    def verdict(self, bug: Bug) -> Verdict:
        failure = failed_test(self.copy, folder=self.copy, PLANTED_BUG=str(bug.number))
        return (CAUGHT, failure) if failure else (SURVIVED, "-")


@functools.cache
def search(name: str, *arguments: object) -> tuple[str, str] | None:
    """Runs one of the files in `programs`. Returns the broken rule and the place where it broke, or None."""
    program = build_program(name, (FOLDER / f"programs/{name}.swift").read_text())
    status, text = run(program, *arguments, seconds=SIMULATION_SECONDS, SWIFT_BACKTRACE="enable=no")
    if status == 0:
        return None
    rules = re.findall(r"^caught by (.*)$", text, re.MULTILINE) or ["a trap"]
    places = re.findall(r"^at (.*)$", text, re.MULTILINE) or ["-"]
    return rules[0], places[-1]


def confirmed(found: tuple[str, str], name: str, *arguments: object) -> Verdict:
    """Repeats a failed search without the bug."""
    alarm = search(name, 0, *arguments)
    insist_on_pass(", at ".join(alarm) if alarm else None)
    return CAUGHT, ", at ".join(found)


class Simulations(Check):
    """Simulated clusters, and then, for a bug in RaftCore, the explorer of small worlds."""

    def verdict(self, bug: Bug) -> Verdict:
        if bug.not_simulated:
            return EXCUSED, bug.not_simulated
        if found := search("simulate", bug.number, 1, SEEDS):
            seed = re.findall(r"\d+", found[1])[0]
            return confirmed(found, "simulate", seed, seed)
        for world in WORLDS.split() if bug.path.startswith("Sources/RaftCore/") else []:
            if found := search("explore", bug.number, STATES, world):
                return confirmed(found, "explore", STATES, world)
        return SURVIVED, "-"


class RequestExplorer(Check):
    # The bugs in the handling of reads and batches.
    default_selection = ["32-33", "80-87", "101-104"]

    def verdict(self, bug: Bug) -> Verdict:
        found = search("requests", bug.number)
        return confirmed(found, "requests", found[1]) if found else (SURVIVED, "-")


class WholeNodes(Check):
    """Simulated whole nodes."""

    subcommand = "nodes"
    configuration = "debug"

    def __init__(self, bugs: list[Bug]) -> None:
        copy = build_copy("node-mutants", bugs, "--configuration", self.configuration, "--product", "raftsim")
        self.program = copy / ".build" / self.configuration / "raftsim"
        self.broken_rule = functools.cache(self.simulate)

    def simulate(self, number: int, seed: int, *parts: str) -> str | None:
        command = [self.program, self.subcommand, "--from", seed, "--seeds", 1, *(f"--only={part}" for part in parts)]
        status, text = run(*command, seconds=SEED_SECONDS, PLANTED_BUG=str(number), SWIFT_BACKTRACE="enable=no")
        if status == 0:
            return None
        rule = re.search(r"^seed \d+: ([^:\n]*)", text, re.MULTILINE)
        return f"{rule[1] if rule else f'status {status}'}, at seed {seed}"

    def verdict(self, bug: Bug) -> Verdict:
        for seed in range(1, SEEDS + 1):
            if rule := self.broken_rule(bug.number, seed, *bug.caught_by):
                insist_on_pass(self.broken_rule(0, seed, *bug.caught_by))
                return CAUGHT, rule
        return SURVIVED, "-"


class Overload(WholeNodes):
    """The same nodes with more work than they can do."""

    subcommand = "overload"


class Sites(WholeNodes):
    """The same nodes in several sites. Some bugs need a hundred seeds, so optimizing pays."""

    subcommand = "sites"
    configuration = "release"


class NamedSuites(Check):
    """Each suite or test that a bug names must fail."""

    def __init__(self, bugs: list[Bug]) -> None:
        if unnamed := [bug.title for bug in bugs if not bug.caught_by]:
            sys.exit(f"'{unnamed[0]}' needs a line `caught by: `")
        self.copy = build_copy("machine-mutants", bugs, "--build-tests")
        self.failure = functools.cache(self.test)

    def test(self, number: int, suite: str) -> str | None:
        sign = failed_test(self.copy, "--filter", rf"[./]{suite}[/(]", PLANTED_BUG=str(number))
        return sign and f"{suite}: {sign}"

    def verdict(self, bug: Bug) -> Verdict:
        for suite in bug.caught_by:
            insist_on_pass(self.failure(0, suite))
        signs = {suite: self.failure(bug.number, suite) for suite in bug.caught_by}
        details = "; ".join(sign or f"{suite} passes" for suite, sign in signs.items())
        return CAUGHT if all(signs.values()) else SURVIVED, details


class Sanitizers(Check):
    copy = ROOT / ".build/sanitized-mutants"

    def __init__(self, bugs: list[Bug]) -> None:
        # One of the bugs is in RaftSystem itself.
        switches = {f"{Path(bug.path).parent}/PlantedBug.swift": f"import Glibc\n\n{SWITCH}" for bug in bugs}
        update_copy(ROOT, self.copy, planted_files(bugs) | switches)

    def verdict(self, bug: Bug) -> Verdict:
        command = ["Tests/Tools/test-sanitized.sh", *bug.caught_by]
        if subprocess.run(command, cwd=self.copy, stdout=sys.stderr, check=False).returncode:
            insist_on_pass(" ".join(command))
        status, text = run(*command, seconds=None, folder=self.copy, PLANTED_BUG=str(bug.number))
        is_caught = status != 0 and bug.reported_as in text and Path(bug.path).name in text
        return CAUGHT if is_caught else SURVIVED, f"{bug.reported_as} in {bug.path}"
