"""Runs redis-py's own tests of JSON against three nodes, with each store, in RESP2 and RESP3: redis-py-json.py RAFTNODE

It downloads the source of the installed redis-py to .build. Those tests dial only the addresses in their options."""

import importlib.metadata
import subprocess
import sys
import tempfile
from pathlib import Path

from harness.cluster import Cluster, Node

VERSION = importlib.metadata.version("redis")
ARCHIVE = Path(__file__).resolve().parents[2] / f".build/redis-{VERSION}.tar.gz"
# Two tests wait for a version of Redis that doesn't exist.
WITHOUT_SKIPS = """
def pytest_collection_modifyitems(items):
    for item in items:
        item.own_markers = [mark for mark in item.own_markers if mark.name != "skipif"]
"""


def passes(source: Path, node: Node, protocol: int, title: str) -> bool:
    url = f"redis://{node.address}"
    options = [f"--redis-url={url}", f"--redis-mod-url={url}", f"--protocol={protocol}", "-p", "without_skips"]
    command = [sys.executable, "-m", "pytest", "-q", "--tb=short", *options, "tests/test_json.py"]
    ended = subprocess.run(command, cwd=source, capture_output=True, text=True, check=False)
    output = ended.stdout + ended.stderr if ended.returncode else ended.stdout.splitlines()[-1]
    print(f"{title}, RESP{protocol}: {output}", flush=True)
    return ended.returncode == 0


def main(raftnode: str) -> int:
    if not ARCHIVE.exists():
        options = ["--quiet", "--no-deps", "--no-binary", "redis", "--dest", str(ARCHIVE.parent)]
        subprocess.run([sys.executable, "-m", "pip", "download", *options, f"redis=={VERSION}"], check=True)
    results = []
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(["tar", "xf", ARCHIVE, "--strip-components=1"], cwd=folder, check=True)
        Path(folder, "without_skips.py").write_text(WITHOUT_SKIPS)
        for store in "memory", "log", "database":
            with Cluster(raftnode, store=store) as cluster:
                leader = cluster.await_leader()
                follower = next(node for node in cluster.nodes if node is not leader)
                results += [passes(Path(folder), follower, 2, store), passes(Path(folder), leader, 3, store)]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
