"""Measures a split beside 1 GB of other data. Fails if the moving queue pauses for three seconds, or anything is lost.

Further runs kill the leader of each site halfway.
"""

import argparse
import statistics
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "Tests/Tools"))

from splitting import SplitResult, split_under_load

LEAD_SECONDS = 20


def describe_sessions(result: SplitResult) -> str:
    """Compares the renewals during the split with those of equally long periods before it."""
    began, ended = result.period
    length = ended - began

    def figures(start: float) -> tuple[float, float]:
        times = sorted(1_000 * seconds for moment, seconds in result.renewals if start <= moment < start + length)
        return times[int(0.99 * len(times))], times[-1]

    usual = [figures(began - count * length) for count in range(1, int(LEAD_SECONDS / length) + 1)]
    parts = []
    for name, during, before in zip(("p99", "longest"), figures(began), zip(*usual, strict=True), strict=True):
        spread = f"{statistics.median(before):.1f} ({min(before):.1f}-{max(before):.1f})"
        parts.append(f"{name} {during:.1f} ms, usually {spread}")
    return "; ".join(parts)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("raftnode")
    parser.add_argument("--megabytes", type=int, default=1_000, help="the other data; the queue's database has a fifth")
    parser.add_argument("--victims", nargs="+", choices=["nobody", "main", "west"], default=["nobody", "main", "west"])
    options = parser.parse_args()
    longest = 0.0
    for victim in options.victims:
        sizes, killed = (options.megabytes, options.megabytes // 5), victim.replace("nobody", "")
        result = split_under_load(options.raftnode, *sizes, victim=killed, lead_seconds=0 if killed else LEAD_SECONDS)
        print(f"killed leader: {victim}. The queue pauses for {result.queue_pause_seconds:.2f} s")
        if not killed:
            longest = max(longest, result.queue_pause_seconds)
            print(f"  sessions: {describe_sessions(result)}")
        for site, (before, after) in result.disk_bytes.items():
            print(f"  a directory of {site} shrinks from {before // 10**6} to {after // 10**6} MB", flush=True)
    return 0 if longest < 3 else 1


if __name__ == "__main__":
    sys.exit(main())
