"""The lists of `make mutants` fit the sources. That target takes hours, and only a release runs it."""

import re

import pytest
from mutants.__main__ import KINDS
from mutants.bugs import ROOT, read, simulated_bugs
from mutants.planting import planted_files


@pytest.mark.parametrize("name", ["simulated", *(name for name in KINDS if KINDS[name][0] and name != "core")])
def test_each_bug_can_be_put_behind_its_switch(name):
    bugs = read(KINDS[name][0]) if KINDS[name][0] else simulated_bugs()
    files = planted_files(bugs)
    assert bugs
    assert [bug.title for bug in bugs if f"if plantedBug == {bug.number} {{" not in files[bug.path]] == []


def test_the_named_suites_and_tests_exist():
    texts = [path.read_text() for path in ROOT.glob("Tests/*Tests/**/*.swift")]
    declared = [set(re.findall(r"\b(?:struct|class|enum|extension|func) (\w+)", text)) for text in texts]
    named = {name for bug in read("machine.txt") + read("service.txt") for name in bug.caught_by}
    assert [name for name in named if not any(set(name.split("/")) <= words for words in declared)] == []
