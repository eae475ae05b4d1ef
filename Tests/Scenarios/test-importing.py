"""Checks with real servers that `raftnode import` reports success only if the cluster has the source's data."""

import argparse
import sys
import time
import traceback
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from harness.redis_server import RedisServer
from importing import files, proofs, sources
from importing.stage import Stage, expires_fields


def scenes(options: argparse.Namespace) -> dict[str, Callable[[Stage], None]]:
    with RedisServer(options.server) as server:
        newer = sources.NEWER_SCENES if expires_fields(server.client()) else []
    found: dict[str, Callable[[Stage], None]] = {}
    for scene in (*files.SCENES, *sources.SCENES, *newer, *proofs.SCENES):
        found[scene.__name__] = scene
    found["appendonlydir"] = partial(files.appendonlydir, seed=options.seed)
    found["seeded"] = partial(proofs.seeded, seed=options.seed, rounds=options.rounds)
    if options.files:
        found["collection"] = partial(files.collection, folder=options.files)
    return found


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("raftnode", type=Path, help="the executable")
    parser.add_argument("scenes", nargs="*", help="functions in Tests/Scenarios/importing; by default, all")
    parser.add_argument("--server", default="redis-server", help="the executable of Redis or Valkey")
    parser.add_argument("--seed", type=int, default=1, help="for generated commands and faults")
    parser.add_argument("--rounds", type=int, default=2, help="of the scene `seeded`")
    parser.add_argument("--files", type=Path, help="a folder of RDB files for the scene `collection`")
    options = parser.parse_args()
    known, failed = scenes(options), []
    if unknown := set(options.scenes) - set(known):
        parser.error(f"there is no scene {min(unknown)} for this server; choose from {', '.join(known)}")
    for name in options.scenes or known:
        start = time.monotonic()
        with ExitStack() as stack:
            try:
                known[name](Stage(stack, options.raftnode.resolve(), options.server))
            except Exception:
                traceback.print_exc()
                failed.append(name)
        print(f"{name}: {'FAILED' if name in failed else 'ok'}, {time.monotonic() - start:.1f} s", flush=True)
    if failed:
        sys.exit(f"failed: {' '.join(failed)}")
    print("no difference")


if __name__ == "__main__":
    main()
