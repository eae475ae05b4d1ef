"""Measures a failover to a standby, without data and with 1 GB. Fails if clients can't write within three seconds."""

import argparse
import os
import statistics
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "Tests/Tools"))

from harness.sites import TwoSites
from losing_a_site import FailoverResult, lose_and_regain

ROUND_TRIP_MS = 60
VALUE_BYTES, BATCH = 10_000, 100


def measure(executable: str, megabytes: int) -> FailoverResult:
    with TwoSites(executable, ROUND_TRIP_MS, is_steady=False) as sites:
        with sites.leader.redis() as client:
            for first in range(0, megabytes * 1_000_000 // VALUE_BYTES, BATCH):
                pairs = ((f"key:{key}", os.urandom(VALUE_BYTES)) for key in range(first, first + BATCH))
                client.insist("MSET", *(word for pair in pairs for word in pair))
        sites.await_standby(seconds=600)
        return lose_and_regain(sites, is_partition=False)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("raftnode")
    parser.add_argument("--megabytes", type=int, nargs="+", default=[0, 1_000])
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    longest = 0.0
    print("seconds from the start of the command, as median (highest)")
    for megabytes in options.megabytes:
        results = [measure(options.raftnode, megabytes) for _ in range(options.rounds)]
        rows = [each.command_seconds for each in results], [each.pause_seconds for each in results]
        command, pause = (f"{statistics.median(row):.2f} ({max(row):.2f})" for row in rows)
        print(f"  {megabytes:5} MB: the command ends after {command}, and a client writes after {pause}", flush=True)
        longest = max(longest, *rows[1])
    return 0 if longest < 3 else 1


if __name__ == "__main__":
    sys.exit(main())
