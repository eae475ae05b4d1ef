"""The logs of switches, failovers and splits, which came with version 0.9. Each site has one node."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.cluster import Cluster, Node, eventually
from harness.releases import ROOT

from . import level5
from .level8 import split
from .level10 import in_script
from .level11 import OWN_LIBRARY, manage
from .recorder import Recorder

SPLIT = ("site", "split", "west", "--namespace", "2", "--ignore-clients")


def operate(node: Node, *words: str) -> None:
    environment = {**os.environ, "RAFTNODE_PASSWORD": "secret"} if "--user" in words else None
    command: list[str | Path] = [node.executable, *words, "--ip", node.address]
    subprocess.run(command, env=environment, check=True, stdout=subprocess.DEVNULL, timeout=120)


def await_standby(main: Node) -> None:
    eventually("the standby keeps up", lambda: all(each.get("caught_up", True) for each in main.status()["members"]))


@contextmanager
def standby(recorder: Recorder) -> Iterator[Node]:
    """Gives the databases 1 and 2 keys, functions and settings, and adds the site `west`."""
    for recorder.namespace in ("1", "2"):
        recorder.together([["SET", number, 1, "EX", 10**9 + number] for number in range(300)])
        recorder.together([["SET", "color", recorder.namespace], ["SADD", "s", *range(2_000)]])
        recorder.configure("maxmemory=50mb", recorder.namespace)
        manage(recorder, "load", recorder.namespace, code=OWN_LIBRARY)
    options = ["--site", "west", "--join", recorder.node.address, "--backup-name", "west"]
    with Cluster(recorder.node.executable, 1, arguments=options) as west:
        await_standby(recorder.node)
        yield west.nodes[0]


def try_namespaces(recorder: Recorder) -> None:
    """A node rejects most requests for a closed namespace itself. These reach one from another, through the log."""
    recorder.collect_unanswered()
    for recorder.namespace in ("1", "2"):
        for words in split("SET a 1; COPY a b DB 1; COPY a b DB 2; MOVE a 5; SELECT 1; SELECT 2"):
            recorder.alone(*in_script(words))
        manage(recorder, "show", recorder.namespace)


def switched_sites(recorder: Recorder) -> None:
    with standby(recorder) as west:
        operate(recorder.node, "site", "max-lag", "west", "30s")
        for site in ("west", "main"):
            operate(west, "site", "switch", site)
            # A node may close its connections while it changes its role.
            recorder.node.await_ready()
            recorder.connect()
            recorder.each("INCR n")
        operate(recorder.node, "site", "max-lag", "west", "off")
        operate(recorder.node, "site", "remove", "west", "--yes")
    recorder.each("INCR n")


def failed_over(recorder: Recorder) -> None:
    with standby(recorder) as west:
        recorder.each("INCR n")
        west.await_ready()
        recorder.node.kill()
        operate(west, "site", "failover", "west", "--yes")
        recorder.follow(west)
        recorder.each("INCR n")
        recorder.finish()


def split_parent(recorder: Recorder) -> None:
    """The old cluster deletes what has moved, and later uses its name again."""
    with standby(recorder):
        operate(recorder.node, *SPLIT)
        try_namespaces(recorder)
        recorder.note_state()
        eventually("the name is free", lambda: "error" not in manage(recorder, "reopen", "2"))
        try_namespaces(recorder)


def split_child(recorder: Recorder) -> None:
    """The new cluster deletes the other namespaces and their users, and holds its backups meanwhile."""
    with standby(recorder) as west:
        level5.back_up(recorder.node, recorder.json)
        (west.folder / "backups").mkdir()
        for name, rules in ("stays", "db=1 owner"), ("moves", "db=2 owner"), ("admin", "+@all"):
            recorder.change_users("SETUSER", name, "on", ">secret", "~*", *rules.split())
        operate(recorder.node, *SPLIT, "--user", "admin")
        recorder.inherited = dict(recorder.follower.new_entries())
        recorder.follow(west)
        recorder.log_in("admin")
        try_namespaces(recorder)
        recorder.note_state()
        eventually("the name is free", lambda: "error" not in manage(recorder, "reopen", "1"))
        try_namespaces(recorder)
        recorder.finish()


def freeze(recorder: Recorder, west: Node, steps: int) -> None:
    """Begins a split of which the standby stores only some steps, and ends the standby."""
    library, stall = west.folder / "failing.so", west.folder / "stall"
    subprocess.run(["cc", "-shared", "-fPIC", ROOT / "Tests/Tools/faults/failing.c", "-o", library], check=True)
    west.stop()
    west.environment = {
        "LD_PRELOAD": str(library),
        "FAILING_ROOT": str(west.volume),
        # The leader first checks the standby with an empty entry.
        "FAILING_FAULT": f"sync:consensus/*:{2 + steps}:hang:0",
        "FAILING_WHEN": str(stall),
    }
    west.start()
    west.environment = {}
    west.await_ready()
    await_standby(recorder.node)
    stall.touch()
    recorder.json.insist({"type": "site", "action": "split", "site": "west", "namespaces": ["2"]})
    eventually("the namespace is frozen", lambda: "split" in recorder.node.status())
    recorder.node.await_quiet_log()
    west.kill()
    try_namespaces(recorder)


def abandoned_split(recorder: Recorder) -> None:
    with standby(recorder) as west:
        freeze(recorder, west, steps=0)
        recorder.namespace = 1
        recorder.alone("FLUSHALL")
        recorder.note_state()
        operate(recorder.node, "site", "split", "west", "--abandon")
        try_namespaces(recorder)


def contested_split(recorder: Recorder) -> None:
    """A copy of the old cluster from before the site left abandons by force, and then meets the site that has left."""
    main = recorder.node
    with standby(recorder) as west:
        freeze(recorder, west, steps=1)
        main.kill()
        recorder.collect()
        shutil.copytree(main.volume, main.folder / "frozen")
        for node in (main, west):
            node.start()
        eventually("the site has left", lambda: "fork" in west.status())
        for node in (main, west):
            node.kill()
        shutil.rmtree(main.volume)
        shutil.move(main.folder / "frozen", main.volume)
        main.start()
        main.await_ready()
        recorder.follow(main)
        operate(main, "site", "split", "west", "--abandon", "--force", "--yes")
        try_namespaces(recorder)
        west.start()
        eventually("the split is contested", lambda: "split_contested" in str(main.status()))
        # The node has closed the connections to that namespace.
        recorder.connect()
        try_namespaces(recorder)
        recorder.note_state()
        manage(recorder, "remove", "2")


SCENES = [switched_sites, failed_over, split_parent, split_child, abandoned_split, contested_split]
