#!/usr/bin/env python3
"""Makes a released executable record logs, files and a crashed cluster, in Tests/Recorded/VERSION.

It only writes files that are missing. A recording says what users have stored, so never replace one to make a
test pass.
"""

import argparse
from collections.abc import Callable
from functools import partial
from pathlib import Path

from harness.cluster import Cluster
from harness.releases import COMMITS, is_since
from recording import (
    cases,
    crashes,
    files,
    level5,
    level6,
    level7,
    level8,
    level9,
    level10,
    level11,
    level12,
    limits,
    reopening,
    sites,
)
from recording.recorder import Recorder

SCENES = {
    "0.2.0": limits.SCENES,
    "0.3.0": limits.SCENES + level5.SCENES,
    "0.4.0": level6.SCENES,
    "0.5.0": level7.SCENES,
    "0.6.0": level8.SCENES,
    "0.7.0": level9.SCENES,
    "0.8.0": level10.SCENES,
    "0.9.0": level11.SCENES + sites.SCENES,
    "0.10.0": level12.SCENES + sites.SCENES,
}
# The first release that has each kind of file.
FILES = {"volume": "0.2.0", "snapshot": "0.2.0", "backup": "0.3.0", "stored-log": "0.5.0", "volume-log": "0.10.0"}
# The scenes that need a node below its highest level.
ENVIRONMENTS: dict[Callable[[Recorder], None], dict[str, str]] = {
    level5.level_4: {"RAFTNODE_FEATURE_LEVEL": "4"},
    level6.held_level: {"RAFTNODE_HOLD_LEVEL": "5"},
    level7.held_at_level_6: {"RAFTNODE_HOLD_LEVEL": "6"},
    level8.held_at_level_7: {"RAFTNODE_HOLD_LEVEL": "7"},
    level9.held_at_level_8: {"RAFTNODE_HOLD_LEVEL": "8"},
    level10.held_at_level_9: {"RAFTNODE_HOLD_LEVEL": "9"},
    level11.held_at_level_10: {"RAFTNODE_HOLD_LEVEL": "10"},
    level11.adopted_garbage: {"RAFTNODE_HOLD_LEVEL": "10"},
    level12.held_at_level_11: {"RAFTNODE_HOLD_LEVEL": "11"},
}


def record_log(executable: Path, scene: Callable[[Recorder], None], path: Path) -> None:
    with Cluster(executable, 1, environment=ENVIRONMENTS.get(scene)) as cluster:
        recorder = Recorder(cluster.nodes[0])
        scene(recorder)
        recorder.save(path)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("version", choices=COMMITS)
    parser.add_argument("executable", type=Path, help="raftnode, built from the release's commit")
    options = parser.parse_args()
    executable = options.executable.resolve()
    with Cluster(executable, 1, store="memory") as cluster:
        if (version := cluster.nodes[0].status().get("version", "0.2.0")) != options.version:
            parser.error(f"{executable} is version {version}")

    jobs: dict[str, Callable[[Path], None]] = {}
    for name, text in cases.files(COMMITS[options.version]):
        jobs[f"redis-{name}.entries.gz"] = partial(record_log, executable, partial(cases.record, text=text))
    for scene in SCENES[options.version]:
        jobs[scene.__name__.replace("_", "-") + ".entries.gz"] = partial(record_log, executable, scene)
    for kind in (kind for kind, since in FILES.items() if is_since(options.version, since)):
        jobs[f"{kind}.tar.gz"] = partial(files.record, executable, kind)
    jobs["cluster.tar.xz"] = partial(crashes.record, options.version, executable)

    folder = cases.ROOT / "Tests/Recorded" / options.version
    folder.mkdir(parents=True, exist_ok=True)
    for name, job in jobs.items():
        if not (path := folder / name).exists():
            job(path)
            print(f"{path.stat().st_size:8} bytes  {name}", flush=True)
    for archive in (path for kind in FILES for path in folder.parent.glob(f"*/{kind}.tar.gz")):
        if not (path := reopening.inventory_file(archive)).exists():
            reopening.record_inventory(executable, archive, path)


if __name__ == "__main__":
    main()
