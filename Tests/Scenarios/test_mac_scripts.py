"""The scripts of `make demo` and `make test`, with stand-ins for the tools of a Mac."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

SCRIPTS = Path(__file__).parents[2] / "Scripts"
PREREQUISITES = ("Scripts/prerequisites.sh", "python3", "nc=netcat-openbsd", "redis-cli=redis-tools")


class Mac:
    """A copy of the scripts, and a PATH without Debian's tools."""

    def __init__(self, root: Path) -> None:
        self.root, self.tools = root, root / "bin"
        self.tools.mkdir()
        (root / "Scripts").mkdir()
        for name in ("prerequisites.sh", "demo.sh", "build.sh", "test.py", "phases.py", "passes.py"):
            shutil.copy(SCRIPTS / name, root / "Scripts")
        for name in ("cat", "dirname", "mkdir", "rm", "sleep", "tail", "tr", "wc"):
            (self.tools / name).symlink_to(shutil.which(name) or name)
        self.add(uname="echo Darwin", git="", nc="", swift='echo swift "$@"')

    def add(self, **bodies: str) -> None:
        for name, body in bodies.items():
            tool = self.tools / name.replace("_", "-")
            tool.write_text(f"#!/bin/sh\n{body}\n")
            tool.chmod(0o755)

    def add_tests(self, **suites: str) -> None:
        for folder, suite in suites.items():
            (self.root / "Tests" / folder).mkdir(parents=True)
            text = f"// Unlike JoinTests\nstruct {suite} {{ @Test func passes(level: Int) {{}} }}"
            (self.root / "Tests" / folder / "Tests.swift").write_text(text)

    def run(self, *command: str, status: int = 0) -> str:
        variables = {"PATH": str(self.tools), "PYTHONPATH": "Scripts", "BASH_COMPAT": "32"}
        result = subprocess.run(command, cwd=self.root, env=variables, capture_output=True, text=True, check=False)
        assert result.returncode == status, result.stdout + result.stderr
        return result.stdout + result.stderr


@pytest.fixture
def mac(tmp_path: Path) -> Mac:
    return Mac(tmp_path)


def test_new_mac(mac: Mac) -> None:
    formulas = "rocksdb openssl@3 pkgconf python redis"
    mac.add(python3="exit 1")
    assert f"Homebrew (https://brew.sh), or by hand: {formulas}\n" in mac.run(*PREREQUISITES, status=1)
    mac.add(brew='echo brew "$@"')
    assert f"brew install {formulas}\n" in mac.run(*PREREQUISITES)
    mac.add(brew="exit 3")
    mac.run(*PREREQUISITES, status=3)


def test_equipped_mac(mac: Mac) -> None:
    mac.add(python3="", pkg_config="", redis_cli="")
    assert mac.run(*PREREQUISITES) == ""
    assert "dpkg-dev; run it on Linux" in mac.run(*PREREQUISITES, "dpkg-shlibdeps=dpkg-dev", status=1)


def test_bundle(mac: Mac) -> None:
    mac.add_tests(EndToEndTests="JoinTests")
    program = (sys.executable, "-c", "import platform, test; platform.system = lambda: 'Darwin'; test.main()")
    build, run = mac.run(*program, "--only", "JoinTests").splitlines()
    assert build.startswith("swift build --build-system native ")
    assert re.fullmatch("swift test --build-system native --skip-build .* --filter=JoinTests", run)
    mac.add(swift='[ "$1" = build ]')
    mac.run(*program, status=1)


@pytest.mark.parametrize(
    ("text", "builds"),
    [
        ("LogTests", ["RaftCoreTests: raftnodePackageTests"]),
        ("RaftStoreTests.", ["RaftStoreTests: raftnodePackageTests"]),
        ("VolumeTests/passes(level:)", ["RaftStoreTests: raftnodePackageTests"]),
        ("StartTests", ["SmokeTests: raftnodePackageTests", "SmokeTests: raftnode"]),
        ("JoinTests", ["EndToEndTests SmokeTests: --build-tests"]),
        ("NoSuchTests", []),
    ],
)
def test_only_the_selected_modules_are_built(mac: Mac, text: str, builds: list[str]) -> None:
    mac.add_tests(RaftCoreTests="LogTests", RaftStoreTests="VolumeTests", SmokeTests="StartTests")
    mac.add_tests(EndToEndTests="JoinTests")
    mac.add(swift='[ "$1" = test ] || { for last; do :; done; echo "$RAFTNODE_TESTS: $last"; }')
    program = (sys.executable, "-c", "import platform, test; platform.system = lambda: 'Darwin'; test.main()")
    printed = mac.run(*program, "--only", text, status=0 if builds else 1)
    assert printed.splitlines() == (builds or [f"no test has a name with {text} in it"])


@pytest.mark.parametrize("system", ["Darwin", "Linux"])
def test_demo(mac: Mac, raftnode: Path, system: str) -> None:
    (mac.root / ".build/debug").mkdir(parents=True)
    (mac.root / ".build/debug/raftnode").symlink_to(raftnode)
    mac.add(uname=f"echo {system}", ps=r": >asked; tr '\0' ' ' </proc/$5/cmdline")
    try:
        assert '"value":"hello"' in mac.run("Scripts/demo.sh", "start")
    finally:
        assert "stopped the demo's nodes" in mac.run("Scripts/demo.sh", "stop")
    assert (mac.root / "asked").exists() == (system == "Darwin")


@pytest.mark.parametrize("name", ["prerequisites.sh", "demo.sh"])
def test_old_bash(name: str) -> None:
    """A later bash takes this syntax even when it imitates 3.2."""
    later = r"(?<!\$)\{\w+\}[<>]|mapfile|readarray|(declare|local) -[Ang]|\$\{\w+(,|\^|@|\[-)|\|&|&>>|;&|wait -n"
    assert not re.search(later, (SCRIPTS / name).read_text())


def test_readme_and_workflow_name_the_packages_of_a_build(mac: Mac) -> None:
    mac.add(brew='echo brew "$@"')
    needed = mac.run(PREREQUISITES[0]).splitlines()[-1].split()
    for name in "README.md", ".github/workflows/ci.yml":
        (command,) = re.findall(r"brew install [\w @]+", (SCRIPTS.parent / name).read_text())
        assert sorted(command.split()) == sorted(needed)
