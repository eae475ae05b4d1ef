"""A customer's number overflows in `apply`, and a service manager restarts the replicas of the shop."""

import json
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.cluster import eventually
from test_changed_apply import NEW, OLD, Replica, shop  # noqa: F401

HUGE = f"eve {2**63} e"


def run(raftnode, replicas, *words):
    command = [raftnode, *words, "--ip", ",".join(replica.address for replica in replicas)]
    return subprocess.run(command, capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=120)


def crash(replicas):
    """Sends the order, and restarts each replica once it has trapped."""
    assert replicas[0].ask("ada 1 a") == "1"
    assert [replica.ask("orders") for replica in replicas] == ["ada"] * len(replicas)
    print(HUGE, file=replicas[0].process.stdin, flush=True)
    supervise(replicas)


def supervise(replicas):
    running = list(replicas)

    def restart():
        for replica in [replica for replica in running if replica.process.poll() is not None]:
            assert replica.process.returncode < 0, replica.log
            replica.start(OLD)
            running.remove(replica)
        return not running

    eventually("all replicas trap", restart)


def advice(raftnode, replicas, action):
    """Waits until the status offers a decision, and returns the words of its command."""
    pattern = rf"raftnode (crash {action} \d+)"
    return eventually(action, lambda: re.search(pattern, run(raftnode, replicas, "status").stdout))[1].split()


def expect_skipped(replicas):
    for replica in replicas:
        eventually("the replica skips it", lambda replica=replica: "skipped the command" in replica.log)
    assert "skipped" in replicas[1].ask(HUGE)
    assert replicas[2].ask("bob 1 b") == "2"
    assert [replica.ask("orders") for replica in replicas] == ["ada bob"] * 3


@pytest.fixture
def served(shop):  # noqa: F811
    """Three replicas with one order, and a client that has the fixed build."""
    replicas = shop("timed", 3)
    assert replicas[0].ask("ada 1 a") == "1"
    assert [replica.ask("orders") for replica in replicas] == ["ada"] * 3
    client = Replica("client", "memory", "-", [replica.address for replica in replicas])
    client.start(NEW)
    yield replicas, client
    client.kill()


@pytest.mark.parametrize("bad", ["customer 7", "remind -1"])
def test_a_request_that_traps_before_the_log_crashes_only_one_replica(served, bad):
    replicas, client = served
    assert client.ask("customer 0") == "ada"
    error = client.ask(bad)
    [crashed] = eventually("a replica ends", lambda: [each for each in replicas if each.process.poll() is not None])
    assert f"has trapped in the code of the replica at {crashed.address}" in error
    assert [client.ask(request) for request in ("bob 1", "customer 1")] == ["2", "bob"]
    assert [each for each in replicas if each.process.poll() is not None] == [crashed]


@pytest.mark.parametrize("order", [HUGE, HUGE.removesuffix(" e")])
def test_a_client_learns_that_its_command_was_skipped(served, order):
    replicas, client = served
    with ThreadPoolExecutor() as pool:
        error = pool.submit(client.ask, order)
        supervise(replicas)
        assert error.result().startswith("not executed: the command crashed the nodes")
    assert client.ask("bob 1") == "2"
    assert [replica.ask("orders") for replica in replicas] == ["ada bob"] * 3


def test_a_timer_whose_command_traps_is_dropped_and_the_next_one_runs(served):
    replicas, client = served
    assert client.ask(f"later eve {2**63}") == "2"
    supervise(replicas)
    eventually("both timers are gone", lambda: client.ask("timers") == "0")
    assert [replica.ask("orders") for replica in replicas] == ["ada zoe"] * 3

    for replica in replicas:
        replica.kill()
    for replica in replicas:
        replica.start(NEW)
    assert [replica.ask("orders") for replica in replicas] == ["ada zoe"] * 3
    assert client.ask("timers") == "0"


@pytest.mark.parametrize("kind", ["typed", "plain"])
def test_the_cluster_skips_an_overflow_by_itself(raftnode, shop, kind):  # noqa: F811
    replicas = shop(kind, 3)
    crash(replicas)
    expect_skipped(replicas)

    for replica in replicas:
        replica.kill()
    for replica in replicas:
        replica.start(NEW)
    assert "skipped" in replicas[1].ask(HUGE)
    assert [replica.ask("orders") for replica in replicas] == ["ada bob"] * 3

    dismiss = advice(raftnode, replicas, "dismiss")
    for action, revision, reason in [
        ("retry", "7", "no member waits"),
        ("dismiss", "7", "has skipped no command"),
        ("retry", dismiss[2], "which is final"),
    ]:
        refused = run(raftnode, replicas, "crash", action, revision)
        assert refused.returncode == 64 and reason in refused.stderr, refused
    dismissed = run(raftnode, replicas, *dismiss)
    assert dismissed.returncode == 0, dismissed.stderr
    eventually("the status is clear", lambda: "skipped" not in run(raftnode, replicas, "status").stdout)


def test_a_machine_with_its_own_files_waits_for_the_operator(raftnode, shop):  # noqa: F811
    replicas = shop("file", 3)
    crash(replicas)
    eventually("all wait", lambda: all("waits for the cluster's decision" in replica.log for replica in replicas))
    skip = advice(raftnode, replicas, "skip")

    unconfirmed = run(raftnode, replicas, *skip)
    assert unconfirmed.returncode == 64 and "own files" in unconfirmed.stdout, unconfirmed
    mistyped = run(raftnode, replicas, *skip[:2], "7", "--yes")
    assert mistyped.returncode != 0 and "no member waits" in mistyped.stderr, mistyped
    assert not any("skipped the command" in replica.log for replica in replicas)

    done = run(raftnode, replicas, *skip, "--yes", "--json")
    assert done.returncode == 0 and json.loads(done.stdout)["data"] is True, done
    expect_skipped(replicas)
