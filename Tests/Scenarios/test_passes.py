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

PHASES = {"build": lambda _: [
    job("compile", "echo new >.build/product", product=".build/product"),
    job("first", "true", after="compile"),
    job("second", "sh .build/second", after="first"),
]}
"""


@pytest.fixture
def checkout(tmp_path):
    shutil.copytree(SCRIPTS, tmp_path / "Scripts", ignore=shutil.ignore_patterns("__pycache__"))
    with (tmp_path / "Scripts/phases.py").open("a") as phases:
        phases.write(PHASES)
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


EVERYTHING = ["compile", "first", "second"]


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


def test_a_job_that_has_seen_an_edit_runs_again(checkout):
    run(checkout, "echo two >source")
    (checkout / "source").write_text("one")
    assert run(checkout) == (0, ["second"])


def test_a_replaced_product_is_built_again(checkout):
    run(checkout)
    os.utime(checkout / ".build/product", (0, 0))
    assert run(checkout) == (0, ["compile"])


def test_a_job_with_a_skipped_test_runs_again(checkout):
    run(checkout, "echo '- Test needsRoot() skipped.'")
    assert run(checkout) == (0, ["second"])
