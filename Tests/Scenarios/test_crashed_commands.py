"""A customer's number overflows in `apply`, and a service manager restarts the replicas of the shop."""

import json
import re
import subprocess

import pytest
from harness.cluster import eventually
from test_changed_apply import NEW, OLD, shop  # noqa: F401

HUGE = f"eve {2**63} e"


def run(raftnode, replicas, *words):
    command = [raftnode, *words, "--ip", ",".join(replica.address for replica in replicas)]
    return subprocess.run(command, capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=120)


def crash(replicas):
    """Sends the order, and restarts each replica once it has trapped."""
    assert replicas[0].ask("ada 1 a") == "1"
    assert [replica.ask("orders") for replica in replicas] == ["ada"] * len(replicas)
    print(HUGE, file=replicas[0].process.stdin, flush=True)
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

    dismissed = run(raftnode, replicas, *advice(raftnode, replicas, "dismiss"))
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
    assert json.loads(done.stdout)["data"] is True, done
    expect_skipped(replicas)
