"""A command ends every node that applies it. The cluster skips it, or the operator cuts the log before it."""

import json
import re
import shlex
import signal
import subprocess
from contextlib import suppress

import pytest
from harness.cluster import Cluster, eventually
from harness.load import Load
from harness.place import Place
from harness.releases import WRITER_OF_OLD_LEVELS, build_release
from test_sites import add_node

# Plants a trap in an unchanged executable: scripts compute digests with OpenSSL.
TRAP = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
int EVP_Digest(void *text, size_t count, void *digest, void *size, void *kind, void *engine) {
  if (count == 5 && !memcmp(text, "fatal", 5)) {
    if (getenv("IS_KILLED")) raise(SIGKILL);
    __builtin_trap();
  }
  return ((typeof(EVP_Digest) *)dlsym(RTLD_NEXT, "EVP_Digest"))(text, count, digest, size, kind, engine);
}
"""
SCRIPT = "redis.call('set', 'app:half', 1) return redis.sha1hex('fatal')"
ADVICE = re.compile(r"while it applied revision (\d+) \((.*?)\).*ONE node only: raftnode (.*)")


@pytest.fixture
def trapping(tmp_path):
    library = tmp_path / "trap.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-x", "c", "-", "-o", library], input=TRAP.encode(), check=True)
    return {"LD_PRELOAD": str(library), "SWIFT_BACKTRACE": "enable=no"}


def end(cluster, raftnode):
    """Sends the command to an old cluster, and upgrades it. Returns the first node that gives advice.

    Nodes can't skip an entry from below level 12, so they crash whenever they are restarted."""
    with cluster.nodes[0].redis(seconds=1) as client, suppress(OSError):
        client.call("EVAL", SCRIPT, 0)
    eventually("a node crashes", lambda: not all(node.is_running for node in cluster.nodes))
    cluster.kill()
    for node in cluster.nodes:
        node.start(raftnode)

    def advisor():
        for node in cluster.nodes:
            if not node.is_running:
                node.start()
        return next((node for node in cluster.nodes if ADVICE.search(node.log)), None)

    node = eventually("a node names the command", advisor, 120)
    cluster.kill()
    return node


def run(raftnode, *words):
    return subprocess.run([raftnode, *words], capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=120)


def await_crashed(node, is_skipped):
    """Returns the first command in the node's status, once it is waited for, or skipped."""

    def command():
        with suppress(OSError):
            return next((c for c in node.status().get("crashed_commands", []) if c["skipped"] == is_skipped), None)
        return None

    return eventually("the status names the command", command)


def supervise(cluster, crashes):
    """Sends the command, and restarts nodes until they have crashed so often."""
    with cluster.nodes[0].redis(seconds=1) as client, suppress(OSError):
        client.call("EVAL", SCRIPT, 0)
    for _ in range(crashes):
        crashed = eventually("a node crashes", lambda: [node for node in cluster.nodes if not node.is_running])
        crashed[0].start()


@pytest.mark.parametrize("store", ["database", "log"])
def test_the_cluster_skips_a_trap_and_keeps_every_acknowledged_write(raftnode, trapping, store):
    with Cluster(raftnode, 3, store=store, environment=trapping) as cluster:
        with Load(cluster) as load:
            load.await_writes(20)
            supervise(cluster, crashes=3)
            for node in cluster.nodes:
                await_crashed(node, is_skipped=True)
        assert load.check() >= 60
        for node in cluster.nodes:
            del node.environment["LD_PRELOAD"]
        for stop in (lambda node: node.kill(), lambda node: node.stop()):
            for node in cluster.nodes:
                stop(node)
            cluster.start()
            for node in cluster.nodes:
                with node.redis() as client:
                    assert client.insist("EXISTS", "app:half").text == b"0"
                assert await_crashed(node, is_skipped=True)["name"].startswith("EVAL")
        assert run(raftnode, "verify", "--ip", cluster.nodes[0].address).returncode == 0


@pytest.mark.parametrize("is_standby_down", [False, True])
def test_a_skip_needs_the_proof_of_a_standby_and_outlasts_a_failover(raftnode, trapping, is_standby_down):
    with Cluster(raftnode, 1, environment=trapping) as cluster:
        main = cluster.nodes[0]
        west = add_node(cluster, "-d", "--site", "west", "--join", main.address)
        west.environment = dict(trapping)
        west.start()
        west.await_ready()
        with west.redis() as client:
            client.insist("SET", "before", 1)
        if is_standby_down:
            west.kill()
            with main.redis(seconds=1) as client, suppress(OSError):
                client.call("EVAL", SCRIPT, 0)
            assert main.await_end() < 0
            main.start()
            waiting = await_crashed(main, is_skipped=False)
            assert f"never finished by {west.address}" in waiting["risk"]
            done = run(raftnode, "crash", "skip", str(waiting["revision"]), "--yes", "--ip", main.address)
            assert done.returncode == 0, done.stderr
            west.start()
        else:
            supervise(cluster, crashes=2)
        for node in (main, west):
            await_crashed(node, is_skipped=True)
        with west.redis() as client:
            client.insist("SET", "after", 1)

        main.kill()
        west.kill()
        west.environment = {}
        west.start()
        failover = ("site", "failover", "west", "--yes", "--ip", west.address)
        eventually("the standby takes over", lambda: run(raftnode, *failover).returncode == 0)
        with west.redis() as client:
            assert [client.insist("EXISTS", key).text for key in ("before", "app:half", "after")] == [b"1", b"0", b"1"]
        assert await_crashed(west, is_skipped=True)["name"].startswith("EVAL")


def test_kills_need_the_operator_and_restores_honor_the_skip(raftnode, trapping):
    with Cluster(raftnode, 1, environment={**trapping, "IS_KILLED": "1"}) as cluster:
        node, place = cluster.nodes[0], Place(cluster)
        place.start_archive()
        supervise(cluster, crashes=3)
        waiting = await_crashed(node, is_skipped=False)
        assert "no proof" in waiting["risk"]
        assert "no proof" in place.run("crash", "skip", waiting["revision"], "--yes").stdout
        with node.redis() as client:
            client.insist("SET", "after", 1)
        place.await_stored()
        with place.restored() as restored, restored.redis() as client:
            assert [client.insist("EXISTS", key).text for key in ("app:half", "after")] == [b"0", b"1"]
        # The harness's own key has no numbered database.
        assert ": 1 key," in place.run("export", cluster.folder / "dump.rdb", status=1).stdout


@pytest.mark.heavy
def test_the_advice_brings_back_every_acknowledged_write(raftnode, trapping):
    with Cluster(build_release(WRITER_OF_OLD_LEVELS), 3, environment=trapping) as cluster:
        with Load(cluster) as load:
            load.await_writes(20)
            survivor = end(cluster, raftnode)
        revision, name, command = ADVICE.search(survivor.log).groups()
        assert name.startswith("EVAL")
        checked = run(raftnode, "check", survivor.volume).stdout
        assert f"revision {revision}" in checked
        assert re.search(r"log +\d+ to (\d+):.*\nnewest entry +\1, of term [1-9]", checked), checked

        mistyped = run(raftnode, *shlex.split(command.replace(revision, revision[:-1])), "--yes")
        assert mistyped.returncode == 1 and "no record of a crash" in mistyped.stderr
        unconfirmed = run(raftnode, *shlex.split(command))
        assert unconfirmed.returncode == 64 and "nothing acknowledged is lost" in unconfirmed.stdout
        done = run(raftnode, *shlex.split(command), "--yes", "--json")
        assert done.returncode == 0, done.stderr
        with open(json.loads(done.stdout)["saved"]) as saved:
            assert json.loads(next(saved))["commands"][0]["calls"][0]["words"] == ["EVAL", SCRIPT, "0"]
        assert "already recovered" in run(raftnode, *shlex.split(command), "--yes").stderr
        assert run(raftnode, "check", survivor.volume).returncode == 0

        for node in cluster.nodes:
            if node is not survivor:
                node.volume.rename(node.folder / "aside")
        cluster.start()
        assert load.check() >= 60
        with survivor.redis() as client:
            assert client.insist("EXISTS", "app:half").text == b"0"


def acknowledge(node):
    """Has a node without the trap apply the command and 100 later writes. Then it is killed, and must replay them."""
    with node.redis() as client:
        client.insist("EVAL", SCRIPT, 0)
        for number in range(100):
            client.insist("SET", number, 1)
    applied, path = node.status()["applied"], node.volume / "APPLYING"
    # The index of the last applied entry follows a length and a term, in the fourth slot.
    eventually("the node notes its position", lambda: int.from_bytes(path.read_bytes()[1548:1556], "little") >= applied)
    node.kill()


def test_a_kill_during_the_replay_blames_no_command(raftnode, trapping):
    with Cluster(raftnode, 1) as cluster:
        node = cluster.nodes[0]
        with node.redis() as client:
            client.insist("EVAL", SCRIPT, 0)
        node.kill()
        node.environment = {**trapping, "IS_KILLED": "1"}
        node.start()
        assert node.await_end() == -signal.SIGKILL
        assert "recover" not in run(raftnode, "check", node.volume).stdout
        node.environment = {}
        cluster.start()
        assert "tries that command again" not in node.log


def test_cutting_applied_writes_needs_an_override(raftnode, trapping):
    with Cluster(raftnode, 1) as cluster:
        node = cluster.nodes[0]
        acknowledge(node)
        node.environment = trapping
        node.start()
        assert node.await_end() < 0
        node.start()
        waiting = await_crashed(node, is_skipped=False)
        assert f"was applied by {node.address}" in waiting["risk"]
        node.kill()
        assert "recover --before" not in node.log
        revision = str(waiting["revision"])
        cut = ["recover", "--before", revision, "--volume", node.volume, "--yes"]
        refused = run(raftnode, *cut)
        assert refused.returncode == 1 and "--discard-applied" in refused.stderr
        forced = run(raftnode, *cut, "--discard-applied")
        assert forced.returncode == 0 and "ACKNOWLEDGED WRITES ARE LOST" in forced.stdout
        cluster.start()
        with node.redis() as client:
            assert client.insist("DBSIZE").text == b"0"


@pytest.mark.heavy
def test_a_mended_version_applies_the_command(raftnode, trapping):
    with Cluster(build_release(WRITER_OF_OLD_LEVELS), 1, environment=trapping) as cluster:
        node = end(cluster, raftnode)
        del node.environment["LD_PRELOAD"]
        cluster.start()
        assert "there is nothing to recover" in node.log
        with node.redis() as client:
            assert client.insist("EXISTS", "app:half").text == b"1"
        node.kill()
        late = run(raftnode, *shlex.split(ADVICE.search(node.log)[3]), "--yes")
        assert late.returncode == 1 and "no record of a crash" in late.stderr


def test_a_skip_counts_in_a_log_that_is_replayed_in_portions(raftnode, trapping):
    with Cluster(raftnode, 3, store="log", environment=trapping) as cluster:
        supervise(cluster, crashes=3)
        for node in cluster.nodes:
            await_crashed(node, is_skipped=True)
        with cluster.await_leader().redis() as client:
            for _ in range(12):
                client.insist("SET", "long", bytes(500_000))
        cluster.kill()
        for node in cluster.nodes:
            del node.environment["LD_PRELOAD"]
        cluster.start()
        for node in cluster.nodes:
            with node.redis() as client:
                assert client.insist("EXISTS", "app:half").text == b"0"


def catches_traps(node):
    with open(f"/proc/{node.process.pid}/status") as status:
        caught = int(re.search(r"SigCgt:\s*(\w+)", status.read())[1], 16)
    return any(caught >> (number - 1) & 1 for number in (signal.SIGILL, signal.SIGTRAP))


@pytest.mark.parametrize("number", [signal.SIGQUIT, signal.SIGABRT, signal.SIGILL])
def test_a_trap_is_recorded_after_a_backtrace(raftnode, trapping, number):
    # A job in the background of a shell ignores SIGQUIT, and its nodes would inherit that.
    signal.signal(signal.SIGQUIT, signal.SIG_DFL)
    environment = {**trapping, "SWIFT_BACKTRACE": "enable=yes,symbolicate=off,threads=crashed"}
    with Cluster(raftnode, 1, store="log", environment=environment) as cluster:
        (node,) = cluster.nodes
        with node.redis() as client:
            client.insist("SET", "color", "blue")
            node.process.send_signal(number)
            eventually("the backtrace has ended", lambda: "Backtrace took" in node.log)
            client.insist("SET", "color", "green")
        eventually("the handler is back", lambda: catches_traps(node), 20)
        supervise(cluster, crashes=1)
        # The name comes with the decision, which the node applies after the skip.
        name = eventually("the skip has a name", lambda: await_crashed(node, is_skipped=True)["name"])
        assert name.startswith("EVAL")
