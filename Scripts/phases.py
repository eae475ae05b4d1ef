"""Says which checks each phase of `.ci/run` has. `test.py` runs them."""

import re
import sys
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
BINARY = ROOT / ".build/debug/raftnodePackageTests.xctest"
DEBUG = ".build/debug/raftnode"
RELEASE = ".build/release/raftnode"
# The executable that we ship has another allocator than a plain build, so the soaks and the tests of memory run on it.
SHIPPED = ".build/bundle/bin/raftnode"
# The examples that need other packages share this build.
EXAMPLES = ".build/examples/.build/debug"

# These tests need modules, packages and programs that no others do, which take minutes to build.
LONG_FOLDERS = ("EndToEndTests", "RaftSimulationTests", "RaftNodeSimulationTests", "RaftServiceTests")
# These are about the repository and the command line. Like slow tests, they wait for `.ci/run`.
SLOW_FOLDERS = ("StyleTests", "RaftNodeTests", "RaftOperatorTests", "RaftBenchTests")
CALM_MODULES = ("RaftCoreTests", "RaftSimulationTests", "RaftNodeSimulationTests", "RaftStyleTests")
# The number of jobs for a module that would otherwise keep one processor busy long after the others have finished.
PARTS = {"RaftKVTests": 3}
# The end-to-end suites that run in another phase than `processes`.
PHASE_OF_SUITE = {"FuzzTests": "compute", "SoakTests": "soaks"}
# These move much data, or wait for long timers.
SLOWEST = "Alert Credential DamagedState Deployment Newcomer ProvidedVolume RealSize WideComparison"
PHASE_OF_SUITE |= {f"{name}Tests": "processes-more" for name in SLOWEST.split()}
# Of the suites that are heavy as a whole, these also run with the memory store.
BOTH_STORES = ("FailoverTests", "RealSizeTests")
# It writes gigabytes, which would stall the syncs of other checks.
MEMORY_LIMIT = "test_memory_limit"
# It needs the previous release.
CONVERSION = "test_conversion"
# It follows the newest Redis and Valkey, whose next release would fail an unrelated change.
NEWER_REDIS = "test_newer_redis"
# The scenarios of every change. They are quick with a debug build.
BASIC_SCENARIOS = ("test_client_failover", "test_passes")
BASIC_SEEDS = {
    "clusters": "1..6 --ticks 2000",
    "nodes": "nodes --from 1 --seeds 2 --until-failure",
    "backups": "backups --from 1 --seeds 2 --until-failure",
    "overload": "overload --from 4 --seeds 2 --until-failure",
    "sites": "sites --from 0 --seeds 1 --until-failure",
}
IMPORTS = (
    "appendonlydir single_aof base_alone gzipped old_groups odd_values standard_output replica lost_primary shards "
    "busy full_buffer crash functions high_database dead_leader cut_load planted early_client shards_in_turn "
    "wrong_shard few_forks shared_file role_write hosted"
)


@dataclass
class Check:
    """A command that must succeed."""

    name: str
    command: list[str]
    environment: dict[str, str] = field(default_factory=dict)
    # It only computes, so it yields to the other checks.
    is_calm: bool = False
    # It gets a network of its own, where permitted.
    is_isolated: bool = True
    seconds_max: int = 600
    # The name of a check that must pass first.
    after: str | None = None
    # Other checks use what it leaves. See passes.py.
    is_build: bool = False


def module_of(folder: str) -> str:
    return folder if folder.startswith("Raft") else "Raft" + folder


@cache
def declared_traits() -> dict[tuple[str, str, str], set[str]]:
    """The traits by module, suite and function, which is empty for a suite's own. A list of tests shows none."""
    traits = {}
    for path in ROOT.glob("Tests/*Tests/**/*.swift"):
        module, suite = module_of(path.relative_to(ROOT).parts[1]), ""
        pattern = r"@(Suite|Test)\b(.*?)\s(?:struct|class|enum|func) (\w+)\s*[({:]"
        for kind, arguments, name in re.findall(pattern, path.read_text(), re.S):
            suite = name if kind == "Suite" else suite
            words = re.findall(r"[\s(]\.(long|slow|realTime|heavy)\b", arguments.partition("arguments:")[0])
            traits[module, suite, name if kind == "Test" else ""] = set(words)
    return traits


class Test:
    """A function, as the test program lists it."""

    def __init__(self, name: str) -> None:
        self.name = name
        *_, self.suite, function = re.split(r"[./]", name.partition("(")[0])
        self.module = name.partition(".")[0]
        self.own_traits = declared_traits().get((self.module, self.suite, function), set())
        self.traits = self.own_traits | declared_traits().get((self.module, self.suite, ""), set())
        self.has_processes = ".EndToEnd/" in name
        self.is_long = "long" in self.traits or self.module in map(module_of, LONG_FOLDERS)
        self.is_slow = not self.is_long and ("slow" in self.traits or self.module in map(module_of, SLOW_FOLDERS))
        self.phase = "processes" if self.has_processes or "realTime" in self.traits else "compute"
        if self.has_processes:
            self.phase = PHASE_OF_SUITE.get(self.suite, self.phase)


def suites(tests: Iterable[Test], store: str = "", sockets: str = "", after: str | None = None) -> list[Check]:
    """One check for each module, or suite with processes. With a store, they test the release build."""
    environment = {"RAFTNODE_TEST_LONG": "1"}
    if store:
        environment |= {"RAFTNODE_TEST_STORE": store, "RAFTNODE_TEST_RELEASE": "raftnode raftfuzz"}
    if sockets:
        environment["RAFTNODE_SOCKETS"] = sockets
    groups: dict[str, list[Test]] = {}
    for test in tests:
        groups.setdefault(f"EndToEnd/{test.suite}" if test.has_processes else test.module, []).append(test)
    checks = []
    for name, members in groups.items():
        count = min(PARTS.get(name, 1), len(members))
        for part in range(count):
            # A name may be followed by numbers of arguments.
            pattern = "^(" + "|".join(re.escape(test.name) for test in members[part::count]) + ")"
            command = [str(BINARY), "--testing-library", "swift-testing", "--no-parallel", "--filter", pattern]
            label = ", ".join(filter(None, [name, f"part {part + 1}" * (count > 1), store, sockets]))
            checks.append(Check(label, command, environment, name in CALM_MODULES, after=after))
    return checks


def tool(name: str, command: str, after: str | None = None, is_calm: bool = True) -> Check:
    """A build or a computation, which may fetch packages."""
    return Check(name, command.split(), is_calm=is_calm, is_isolated=False, seconds_max=3_000, after=after)


def builder(name: str, command: str, after: str | None = None, is_calm: bool = True) -> Check:
    return replace(tool(name, command, after, is_calm), is_build=True)


def scenario(name: str, command: str, seconds_max: int = 600) -> Check:
    return Check(name, f"Scripts/python.sh Tests/Scenarios/{command}".split(), seconds_max=seconds_max)


def pytest(name: str, marks: str = "not heavy", executable: str = RELEASE) -> Check:
    command = ["Scripts/python.sh", "-m", "pytest", "-m", marks, f"Tests/Scenarios/{name}.py"]
    return Check(name + ", heavy" * (marks == "heavy"), command, {"RAFTNODE": str(ROOT / executable)})


def basics(tests: list[Test]) -> list[Check]:
    """What every change needs besides `make test`. It all runs on the debug build."""
    built = builder("debug build of raftsim", "Scripts/build.sh --product raftsim", is_calm=False)
    packages = tool("Python packages", "Scripts/install-python.sh python", is_calm=False)
    return [
        built,
        packages,
        tool("lint", "make lint"),
        *suites((test for test in tests if test.is_slow), after=built.name),
        *(tool(f"seeds of {name}", f".build/debug/raftsim {words}", built.name) for name, words in BASIC_SEEDS.items()),
        *(replace(pytest(name, executable=DEBUG), after=packages.name) for name in BASIC_SCENARIOS),
    ]


def build(_: list[Test]) -> list[Check]:
    """Before this, test.py builds all tests."""
    return [tool("allocations", "Tests/Tools/test-release.sh allocations")]


def compute(tests: list[Test]) -> list[Check]:
    own = [test for test in tests if test.is_long and test.phase == "compute"]
    built = "release builds"
    units = suites(test for test in own if not test.has_processes)
    return [
        builder(built, "Tests/Tools/test-release.sh build raftnode raftfuzz raftsim raftbench-sketches", is_calm=False),
        tool("sketches", ".build/release/raftbench-sketches --elements 1000000", built),
        tool("async frames", f"Tests/Tools/check-frames.py {RELEASE}", built),
        *suites((test for test in own if test.has_processes), "database", after=built),
        tool("simulations", "Tests/Tools/test-release.sh simulations", built),
        *(replace(check, is_calm=True) for check in units),
        tool("API", "make api BUILT=1", built),
    ]


def processes(tests: list[Test]) -> list[Check]:
    own = [test for test in tests if test.phase == "processes"]
    # These also run with the code for systems other than Linux.
    shells = [test for test in tests if test.module == "RaftTransportTests" or test.suite == "RestartTests"]
    names = sorted(path.stem for path in ROOT.glob("Tests/Scenarios/test_*.py"))
    return [
        scenario("history", f"test-history.py {RELEASE} --count 4 --only moments accident damage rotation fewer"),
        scenario("imports", f"test-importing.py {RELEASE} {IMPORTS}"),
        *(pytest(name) for name in names if name not in (MEMORY_LIMIT, CONVERSION, NEWER_REDIS)),
        *suites((test for test in own if test.has_processes), "database"),
        *suites(test for test in own if test.is_long and not test.has_processes),
        *suites((test for test in shells if not test.is_long), sockets="dispatch"),
    ]


def costs(_: list[Test]) -> list[Check]:
    return [tool("costs", f"Benchmarks/bench.sh costs --raftnode {RELEASE} --check")]


def build_more(_: list[Test]) -> list[Check]:
    example, readme = "Scripts/python.sh -m harness.examples", "Scripts/python.sh Tests/Scenarios/test-readme.py"
    builds = [f"{system} {kind}" for system in ("native", "swiftbuild") for kind in ("debug", "release")]
    return [
        builder("build for sanitizers", "Tests/Tools/test-sanitized.sh --build address thread"),
        builder("build for upgrades", f"Scripts/python.sh Tests/Scenarios/test-upgrade.py {DEBUG} --build"),
        builder("build for embedding", "Scripts/python.sh Tests/Scenarios/test-embedding.py --build .build/embedding"),
        builder("build for NIO", f"{example} NIOTransport", "build for embedding"),
        builder("build for SQLite", f"{example} ReplicatedSQLite", "build for NIO"),
        *(tool(f"README, {build}", f"{readme} {build}") for build in builds),
        builder("build for distribution", "make dist BUILT=1"),
        tool("coverage", "make fuzz-coverage"),
    ]


def sanitizers(_: list[Test]) -> list[Check]:
    return [Check("sanitizers", "Tests/Tools/test-sanitized.sh --run address thread".split(), seconds_max=3_000)]


def upgrades(_: list[Test]) -> list[Check]:
    """The comparison runs alone. Otherwise, its many nodes would starve those of the trials into elections."""
    comparison = scenario("releases", f"compare-releases.py {RELEASE}")
    comparison.after = "upgrades"
    trust = scenario("upgrade with trust", "upgrade-with-trust.py .build/debug/raftnode")
    trust.after = "releases"
    rolling = scenario("upgrades", "test-upgrade.py .build/debug/raftnode", 3_000)
    names = ("test_default_store", "test_fatal_command")
    return [rolling, pytest(CONVERSION), *(pytest(name, "heavy") for name in names), comparison, trust]


def packages(_: list[Test]) -> list[Check]:
    # `make test` must work without the harness.
    sys.path.append(str(ROOT / "Tests/Tools"))
    from harness.cluster import free_ports

    program = f"{EXAMPLES}/ReplicatedSQLitePackageTests.xctest"
    return [
        scenario("embedding", "test-embedding.py --run .build/embedding"),
        tool("distribution", "make --assume-old=dist test-dist BUILT=1", is_calm=False),
        Check("NIO", [f"{EXAMPLES}/NIOTransport", *(f"127.0.0.1:{port}" for port in free_ports(3))]),
        Check("SQLite", [program, "--testing-library", "swift-testing", "--no-parallel"]),
    ]


def processes_more(tests: list[Test]) -> list[Check]:
    """Only a debug build checks its invariants, so the memory store gets that build where it is fast enough."""
    own = [test for test in tests if test.has_processes and test.is_long and test.phase.startswith("processes")]
    slow = {"heavy", "long"}
    # A check with a network of its own can't fetch them.
    servers = [
        tool("newest Redis", "Scripts/install-redis.sh redis-server", is_calm=False),
        tool("newest Valkey", "Scripts/install-redis.sh valkey-server", "newest Redis", is_calm=False),
    ]
    newer = pytest(NEWER_REDIS)
    newer.after = servers[-1].name
    return [
        scenario("life", f"life.py {SHIPPED} --short", 2_400),
        scenario("imports with few rights", f"test-importing.py {RELEASE} few_rights"),
        pytest("test_moving", "heavy"),
        pytest("test_moving", executable=".build/debug/raftnode"),
        *servers,
        newer,
        *suites((test for test in own if test.phase == "processes-more"), "database"),
        *suites((test for test in own if test.own_traits & slow or test.suite in BOTH_STORES), "memory"),
        *suites(test for test in own if not test.traits & slow),
    ]


def kubernetes(_: list[Test]) -> list[Check]:
    """It fetches its tools, and then creates its own network."""
    return [tool("Kubernetes", f"make test-kubernetes RAFTNODE={RELEASE}", is_calm=False)]


def soaks(tests: list[Test]) -> list[Check]:
    """They run alone. A restart takes some twenty syncs, and each would wait for the writes of other checks."""
    own = [test for test in tests if test.phase == "soaks"]
    first = suites(own, "database")
    second = suites(own, "memory", after=first[0].name)
    for check in (*first, *second):
        check.environment["RAFTNODE"] = SHIPPED
    last = pytest(MEMORY_LIMIT, executable=SHIPPED)
    last.after = second[0].name
    return [*first, *second, last]


MORE = (build_more, sanitizers, upgrades, packages, processes_more, kubernetes, soaks)
PHASES = {phase.__name__.replace("_", "-"): phase for phase in (basics, build, compute, processes, costs, *MORE)}
