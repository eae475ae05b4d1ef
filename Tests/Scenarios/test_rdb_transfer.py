"""`redis-cli --rdb` gets all data, or an error."""

import subprocess
from pathlib import Path

import pytest
from harness.cluster import Cluster

LIBRARY = "#!lua name=own\nredis.register_function('one', function() return 1 end)"


@pytest.mark.parametrize(
    ("commands", "named"),
    [
        ([["SELECT", "shop"], ["SET", "a", 1]], '1 named namespace ("shop")'),
        ([["BF.ADD", "seen", "a"]], "1 Bloom filter"),
        ([["HSET", "h", "a", 1], ["HEXPIRE", "h", 9_999, "FIELDS", 1, "a"]], "the expiries of fields in 1 hash"),
        ([], "1 library of namespaces"),
    ],
)
def test_it_names_what_the_format_cannot_hold(raftnode: Path, commands: list, named: str) -> None:
    with Cluster(raftnode, 1, store="memory") as cluster:
        node, file = cluster.nodes[0], cluster.folder / "dump.rdb"
        with node.redis() as client, node.json() as admin:
            for command in commands:
                client.insist(*command)
            if not commands:
                admin.insist({"type": "namespace", "action": "load", "namespace": "shop", "code": LIBRARY})
        words = ["redis-cli", "-p", str(node.port), "--rdb", file]
        done = subprocess.run(words, capture_output=True, text=True, check=False)
        assert done.returncode != 0 and not file.exists()
        assert f"can't hold {named};" in done.stderr
