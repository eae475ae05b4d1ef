"""Non-interference: a team gets the same replies and messages whether or not another team is active.

`isolating/masks.py` lists what may differ. ISOLATION_SEED chooses other requests.
"""

import os

import pytest
from isolating.steps import Step, Steps, conversation
from isolating.team import LISTENERS
from isolating.web import http_conversation
from isolating.worlds import Round, started

SEED = int(os.environ.get("ISOLATION_SEED", "1"))
OWNERS = {
    "named, at two followers": Round(("shop", "blog"), (1, 2)),
    "one name begins with the other, at one node": Round(("app", "app2"), (1, 1)),
    "beside database 0, at the leader": Round(("1", "default"), (0, 0)),
}
# All grants but those that manage users.
CONFINED = ["+@all", "allkeys", "allchannels", "-acl|setuser", "-acl|deluser"]
# What two confined users send, and where the first one notices the second.
SHARED = {
    "channels": (r"s?publish|pubsub\|numsub", {"subscriber", "secrets", "publish", "pubsub|numsub"}),
    "scripts": (r"script\|(load|flush)|evalsha", {"evalsha"}),
    "INFO": (r"info|set", {"info cmdstat_set", "info db7"}),
    "SLOWLOG": (r"slowlog\|get|set", {"slowlog|get"}),
    "CLIENT KILL": (r"client\|kill", {"closed"}),
}


@pytest.fixture(scope="module")
def worlds(raftnode):
    with started(raftnode) as both:
        yield both


def report(differences):
    return "\n".join(f"{each.subject}: {each.text}" for each in differences[:40])


@pytest.mark.parametrize("name", OWNERS)
def test_an_owner_does_not_notice_another(worlds, name):
    steps = conversation(worlds.catalog, SEED * len(OWNERS) + list(OWNERS).index(name))
    for team in (False, True):
        assert {step.name for is_neighbors, step in steps if is_neighbors == team} >= set(worlds.catalog.names)
    worlds.quiet.heard.clear()
    differences = worlds.differences(OWNERS[name], steps)
    assert not differences, report(differences)
    assert set(worlds.quiet.heard) >= {*LISTENERS, "watch"}, "a listener has heard nothing, so it shows nothing"


def test_an_owner_keeps_its_scripts_while_another_loads_too_many(worlds):
    flood = [["SCRIPT", "LOAD", f"return {number} --{'x' * 10**6}"] for number in range(18)]
    steps = [
        (False, Step("script|load", "resp2", [["SCRIPT", "LOAD", "return 1"]])),
        *((True, Step("script|load", "resp2", [words])) for words in flood),
        (False, Step("evalsha", "resp2", [["EVALSHA", "e0e1f9fabfc9d4800c877a703b823ac0578ff8db", "0"]])),
    ]
    differences = worlds.differences(Round(("few", "many"), (1, 2)), steps)
    assert not differences, report(differences)


def test_an_owner_does_not_notice_the_versions_of_another(worlds):
    only = r"json (put|delete|history|get_at|diff|revert|erase_versions)|set|mset|del|rename|flushall"
    steps = conversation(worlds.catalog, SEED, only, 200)
    differences = worlds.differences(Round(("kept", "kept2"), (1, 2), versions=20), steps)
    assert not differences, report(differences)


def test_an_owner_does_not_notice_the_self_service_of_another(worlds):
    teams = [Steps(worlds.catalog, 2 * SEED + each, bool(each)) for each in (0, 1)]
    steps = [(team.is_neighbor, team.self_service()) for _ in range(100) for team in teams]
    differences = worlds.differences(Round(("self", "self.help"), (1, 2)), steps)
    assert not differences, report(differences)


@pytest.mark.parametrize("role", ["owner", "write"])
def test_a_team_does_not_notice_another_over_http(worlds, role):
    plan = Round((f"web-{role}", f"web-{role}2"), (1, 1), role, ["+@read"], versions=20)
    differences = worlds.differences(plan, http_conversation(SEED))
    # Users who aren't owners share the channel of the fences.
    assert {each.subject for each in differences} <= ({"subscriber"} if role == "write" else set()), report(differences)


def confined_differences(worlds, number, only):
    plan = Round((str(2 * number + 2), str(2 * number + 3)), (1, 1), "write", CONFINED)
    return worlds.differences(plan, conversation(worlds.catalog, 1, only, 60))


@pytest.mark.parametrize("name", SHARED)
def test_the_check_finds_what_confined_users_share(worlds, name):
    only, expected = SHARED[name]
    differences = confined_differences(worlds, list(SHARED).index(name), only)
    assert {each.subject for each in differences} >= expected, report(differences)


def test_confined_users_do_not_share_functions(worlds):
    differences = confined_differences(worlds, len(SHARED), r"function\|(load|delete|flush|list)|fcall")
    # They still share channels, which the fences use.
    assert {each.subject for each in differences} <= {"subscriber"}, report(differences)
