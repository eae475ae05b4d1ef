"""The lists of `make mutants` fit the sources. That target takes hours, and only a release runs it."""

import re

import pytest
from mutants import checks
from mutants.__main__ import KINDS
from mutants.bugs import ROOT, read, simulated_bugs
from mutants.planting import planted_files


@pytest.mark.parametrize("name", ["simulated", *(name for name in KINDS if KINDS[name][0] and name != "core")])
def test_each_bug_can_be_put_behind_its_switch(name):
    bugs = read(KINDS[name][0]) if KINDS[name][0] else simulated_bugs()
    files = planted_files(bugs)
    assert bugs
    assert [bug.title for bug in bugs if f"if plantedBug == {bug.number} {{" not in files[bug.path]] == []


@pytest.mark.parametrize(
    ("program", "result"),
    [
        ("exit 0", checks.SURVIVED),
        ("exit 1", checks.CAUGHT),
        ("echo 'Test a() recorded an issue'; exec sleep 60", checks.CAUGHT),
        ("exec sleep 60", checks.TIMED_OUT),
    ],
)
def test_a_timeout_is_no_catch(tmp_path, monkeypatch, program, result):
    tests = tmp_path / ".build/debug/tests.xctest"
    tests.parent.mkdir(parents=True)
    tests.write_text(f"#!/bin/sh\n{program}\n")
    tests.chmod(0o755)
    if result == checks.TIMED_OUT:
        monkeypatch.setattr(checks, "TEST_SECONDS", 0.1)
    check = checks.CoreTests.__new__(checks.CoreTests)
    check.copy = tmp_path
    assert check.judge(read("mutants.txt")[0])[0] == result


def test_the_named_suites_and_tests_exist():
    texts = [path.read_text() for path in ROOT.glob("Tests/*Tests/**/*.swift")]
    declared = [set(re.findall(r"\b(?:struct|class|enum|extension|func) (\w+)", text)) for text in texts]
    named = {name for bug in read("machine.txt") + read("service.txt") for name in bug.caught_by}
    assert [name for name in named if not any(set(name.split("/")) <= words for words in declared)] == []
