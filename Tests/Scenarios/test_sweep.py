"""No data command escapes `make bench WHAT=sweep`, and its cases keep working."""

from collections import Counter

import pytest

from Benchmarks.sweep.cases import missing, read_cases
from Benchmarks.sweep.data import DATA_SETS
from Benchmarks.sweep.measuring import started


def test_every_data_command_has_a_case(raftnode):
    with started("memory", raftnode, 0) as server:
        assert missing(server.client) == set()


def test_every_case_has_a_data_set_and_its_own_name():
    names = Counter((case.data_set, case.title) for case in read_cases())
    assert [name for name, count in names.items() if count > 1] == []
    assert {data_set for data_set, _ in names} == set(DATA_SETS)


@pytest.mark.parametrize("name", DATA_SETS)
def test_the_cases_run(raftnode, name):
    with started("memory", raftnode, 0) as server:
        server.load(DATA_SETS[name], 100)
        assert all(server.measure(case) > 0 for case in read_cases() if case.data_set == name)
