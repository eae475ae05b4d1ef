"""`.ci/run --all` goes on after an interruption. These run the real scripts, with phases of their own."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

SCRIPTS = Path(__file__).parents[2] / "Scripts"
PHASES = """
def job(name, script, **fields):
    return Check(name, ["sh", "-c", f"echo {name} >>.build/ran; {script}"], is_isolated=False, **fields)

BINARY = ROOT / ".build/tests.xctest"
PHASES = {"build": lambda _: [
    job("compile", "true", is_build=True),
    job("first", "true", after="compile"),
    job("second", "sh .build/second", after="first"),
]}
"""
BUILD = """#!/bin/sh
echo tests >>.build/ran
printf '#!/bin/sh\\necho "RaftSomeTests.Suite/test()"' >.build/tests.xctest
chmod +x .build/tests.xctest
"""


@pytest.fixture
def checkout(tmp_path):
    shutil.copytree(SCRIPTS, tmp_path / "Scripts", ignore=shutil.ignore_patterns("__pycache__"))
    with (tmp_path / "Scripts/phases.py").open("a") as phases:
        phases.write(PHASES)
    (tmp_path / "Scripts/build.sh").write_text(BUILD)
    (tmp_path / "Tests/SomeTests").mkdir(parents=True)
    (tmp_path / ".gitignore").write_text(".build\n__pycache__\n")
    (tmp_path / "source").write_text("one")
    (tmp_path / ".build").mkdir()
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    return tmp_path


def run(checkout, second="true", resumes=True):
    """Returns the exit status, and the jobs that have run."""
    (checkout / ".build/second").write_text(second)
    (checkout / ".build/ran").write_text("")
    source = subprocess.check_output([sys.executable, "Scripts/passes.py"], cwd=checkout, text=True).strip()
    command = ["sh", "-c", f'export RUNNER=$$; exec "{sys.executable}" Scripts/test.py --phase build']
    variables = os.environ | ({"RAFT_SOURCE": source} if resumes else {})
    status = subprocess.run(command, cwd=checkout, env=variables, check=False).returncode
    return status, (checkout / ".build/ran").read_text().split()


EVERYTHING = ["tests", "compile", "first", "second"]


@pytest.mark.parametrize(("second", "status"), [("kill -9 $RUNNER", -9), ("false", 1)])
def test_only_what_has_not_passed_runs_again(checkout, second, status):
    assert run(checkout, second) == (status, EVERYTHING)
    assert run(checkout) == (0, ["second"])
    assert run(checkout) == (0, [])


def test_other_runs_neither_use_notes_nor_leave_them(checkout):
    assert run(checkout, resumes=False) == (0, EVERYTHING)
    assert run(checkout) == (0, EVERYTHING)
    assert run(checkout, resumes=False) == (0, EVERYTHING)


@pytest.mark.parametrize("change", ["echo two >source", "touch new", "rm source", "chmod +x source"])
def test_another_source_starts_over(checkout, change):
    run(checkout)
    subprocess.run(change, shell=True, cwd=checkout, check=True)
    assert run(checkout) == (0, EVERYTHING)


def test_an_edit_fails_the_run_and_its_builds_are_repeated(checkout):
    assert run(checkout, "echo two >source") == (1, EVERYTHING)
    (checkout / "source").write_text("one")
    assert run(checkout) == (0, ["tests", "compile", "second"])


def test_a_program_with_fewer_tests_is_linked_again(checkout):
    run(checkout)
    (checkout / ".build/tests.xctest").write_text("#!/bin/sh")
    assert run(checkout) == (0, ["tests"])


@pytest.mark.parametrize("line", ["- Test needsRoot() skipped.", "1 passed, 2 skipped in 0.1s", "skipped: no root"])
def test_a_job_with_a_skipped_test_runs_again(checkout, line):
    run(checkout, f"echo '{line}'")
    assert run(checkout) == (0, ["second"])
