#!/usr/bin/env python3
"""Compares raftnode with etcd and Redis, on this machine, in one run.

usage: compare.py [--quick] [--all] [--record] [--only GROUP,...] [--raftnode FILE] [--counter FILE] [--output FOLDER]

Installs missing servers with apt-get, runs all servers on loopback in temporary folders, and stops them at the end.
Writes compare.json and compare.md. Exits with status 1 if a measurement failed. With --check, exits with status 2 if a
target is missed.
"""
import argparse
import datetime
import json
import os
import shutil
import signal
import subprocess
import sys
import time

import beside_redis
import bounds
import conditions
import failover
import footprint
import load
import packages
import report
import rows
import scaling
import servers

# The groups with targets, and those that only run on request.
JUDGED = ["user_time", "allocations", "memory", "lua", "synced", "counter", "rows", "failover"]
FURTHER = ["conditions", "outage", "recovery", "start", "scaling"]
GROUPS = JUDGED + FURTHER


def arguments():
    release = os.path.join(packages.REPOSITORY, ".build/release")
    parser = argparse.ArgumentParser(description="Measures raftnode beside etcd and Redis.")
    parser.add_argument("--raftnode", type=os.path.abspath, default=f"{release}/raftnode")
    parser.add_argument("--counter", type=os.path.abspath, default=f"{release}/raftbench-counter")
    parser.add_argument("--output", default=os.path.join(packages.BUILT, "report"))
    parser.add_argument("--quick", action="store_true", help="three short repeats, and fewer keys")
    parser.add_argument("--all", action="store_true", help="also the groups and rows without a target")
    parser.add_argument("--record", action="store_true", help="write into Benchmarks/results, README and Docs")
    parser.add_argument("--check", action="store_true", help="end with status 2 if a target is missed")
    parser.add_argument("--only", help=f"groups: {', '.join(JUDGED)}; without a target: {', '.join(FURTHER)}")
    parser.add_argument("--rows", help="rows of the group `rows`, by their ids, separated by commas")
    parser.add_argument("--repeats", type=int)
    parser.add_argument("--seconds", type=float, help="how long each repeat is measured")
    parser.add_argument("--from", dest="earlier", metavar="FILE",
                        help="report this compare.json, and measure only the groups of --only again")
    options = parser.parse_args()
    options.repeats = options.repeats or (3 if options.quick else 5)
    options.seconds = options.seconds or (0.7 if options.quick else 2.0)
    options.only = options.only.split(",") if options.only else [] if options.earlier else (
        GROUPS if options.all else JUDGED)
    known = {row.id for row in rows.ROWS}
    judged = known & {target.id for target in bounds.TARGETS}
    options.rows = set(options.rows.split(",")) if options.rows else known if options.all else judged
    unknown = set(options.only) - set(GROUPS) | options.rows - known
    if unknown:
        parser.error(f"unknown: {', '.join(sorted(unknown))}")
    if options.repeats < 1 or options.seconds < 0:
        parser.error("--repeats and --seconds must be positive")
    return options


class Run:
    """One run of all measurements, and its results."""

    def __init__(self, options):
        self.options = options
        with_etcd = bool({"rows", "outage", "recovery"} & set(options.only))
        etcdload, counting, self.disk = packages.build(with_etcd)
        self.loads = load.Loads(options.raftnode, etcdload, options.seconds, 0.3 if options.quick else 0.4)
        self.beside = beside_redis.BesideRedis(
            options.raftnode, options.counter, counting, self.loads, options.repeats, options.seconds, options.quick)
        self.began = time.monotonic()
        self.group = None
        self.results = self.continued() if options.earlier else {
            "meta": {
                "date": datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%d"),
                "versions": packages.versions(options.raftnode), "repeats": options.repeats,
                "seconds": options.seconds, "quick": options.quick, "minutes": 0, "again": [],
            },
            "figures": {}, "rows": [], "survivors": [], "conditions": [], "outage": [], "recovery": {}, "start": {},
            "scaling": [], "failures": [],
        }

    def continued(self):
        """Returns the results of an earlier run, without the failures of the groups that run again."""
        options = self.options
        with open(options.earlier) as file:
            results = json.load(file)
        meta = results["meta"]
        if options.only and any(meta[name] != getattr(options, name) for name in ("quick", "repeats", "seconds")):
            raise packages.Missing(f"{options.earlier} was measured with another --quick, --repeats or --seconds")
        meta["again"] = sorted({*meta["again"], *options.only})
        results["failures"] = [failure for failure in results["failures"] if failure["group"] not in options.only]
        return results

    def say(self, text):
        print(f"{time.monotonic() - self.began:6.0f} s  {text}", flush=True)

    def attempt(self, what, measure):
        """Runs one measurement. If it fails, records the error in the report and continues with the rest."""
        try:
            return measure()
        except (servers.Failed, packages.Missing, failover.NotPermitted, OSError, ValueError, KeyError,
                subprocess.SubprocessError) as error:
            self.results["failures"].append({"group": self.group, "text": f"{what}: {error}"})
            self.say(f"FAILED {what}: {error}")
            return None

    def all(self):
        for group in [group for group in GROUPS if group in self.options.only]:
            self.group = group
            if hasattr(self.beside, group):
                self.attempt(group, self.beside_redis)
            else:
                getattr(self, group)()
        self.results["meta"]["minutes"] += (time.monotonic() - self.began) / 60

    def beside_redis(self):
        for row, figures in getattr(self.beside, self.group)():
            self.results["figures"][row] = figures
            self.say(f"{row}: " + ", ".join(f"{name} {report.figure(figures[name])}" for name in figures))

    def rows(self):
        self.results["rows"] = []
        judged = {target.id for target in bounds.TARGETS}
        for group in rows.groups([row for row in rows.ROWS if row.id in self.options.rows]):
            # Even a quick run repeats the rows that have a target.
            repeats = 1 if self.options.quick and group[0].id not in judged else self.options.repeats
            self.results["rows"] += self.attempt("; ".join(row.title for row in group), lambda: rows.measure(
                group, self.loads, repeats, self.options.raftnode, self.say)) or []

    def failover(self):
        self.results["survivors"] = []
        repeats = 1 if self.options.quick else min(self.options.repeats, 3)
        for kind, title in failover.SURVIVORS.items():
            self.attempt(f"{title}, surviving nodes", lambda kind=kind: self.results["survivors"].append(
                failover.survivors(kind, self.loads, repeats, self.options.raftnode, self.say)))

    def conditions(self):
        self.results["conditions"] = []
        options = self.options
        for what, measure in conditions.measure(self.loads, options.repeats, options.raftnode, self.disk, self.say):
            self.results["conditions"] += self.attempt(what, measure) or []

    def outage(self):
        self.results["outage"] = []
        # Long enough to see the end of the failover.
        seconds = {"raftnode": 5, "etcd": 7}
        repeats = 1 if self.options.quick else self.options.repeats
        for kind in failover.KINDS:
            self.attempt(f"failover, {failover.KINDS[kind]}", lambda kind=kind: self.results["outage"].append(
                failover.measure(
                    kind, ("raftnode", "etcd"), self.loads, repeats, seconds, self.options.raftnode, self.say)))

    def recovery(self):
        keys = 30_000 if self.options.quick else 1_000_000
        for system in ("raftnode", "raftnode-memory", "etcd", "redis"):
            found = self.attempt(f"recovery, {system}", lambda system=system: footprint.memory_and_recovery(
                system, self.loads, keys, self.options.raftnode, self.say))
            if found:
                self.results["recovery"][system] = found

    def start(self):
        self.results["start"] = self.attempt("start", lambda: footprint.start_times(
            ("raftnode", "etcd"), self.options.repeats, self.options.raftnode, self.say)) or {}

    def scaling(self):
        self.results["scaling"] = []
        options = self.options
        for measure in scaling.measure(self.loads, options.repeats, options.raftnode, options.quick, self.say):
            found = self.attempt("scaling", measure)
            if found:
                self.results["scaling"].append(found)


def main():
    options = arguments()
    # If the run is terminated from outside, it stops its servers too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))
    # Ignore the keys, users and addresses of any other cluster.
    for name in [name for name in os.environ if name.startswith("RAFTNODE_")]:
        del os.environ[name]
    try:
        packages.install()
        for program in [options.raftnode] * bool(options.only) + [options.counter] * ("counter" in options.only):
            if not os.access(program, os.X_OK):
                raise packages.Missing(f"{program} is not there: `make bench` builds it")
        if options.record:
            report.check_documents(packages.REPOSITORY)
        run = Run(options)
    except (packages.Missing, OSError) as error:
        print(f"compare: {error}", file=sys.stderr)
        return 1
    try:
        run.all()
    finally:
        shutil.rmtree(os.path.join(packages.BUILT, "data"), ignore_errors=True)
        # An interrupted run keeps what it has measured.
        report.write(run.results, options.output)
    if options.record:
        report.record(run.results, packages.REPOSITORY)
    print(f"\n{options.output}/compare.md, after {run.results['meta']['minutes']:.1f} minutes")
    verdicts = [verdict for verdict in bounds.judge(run.results) if verdict.ours]
    for verdict in verdicts:
        target = verdict.target
        print(f"  {'met   ' if verdict.is_met else 'MISSED'} {target.title}{f', to {target.peer}' * bool(target.peer)}: "
              f"{verdict.value:g} ({target.sense} {target.limit:g})")
    if run.results["failures"]:
        print("not measured:", *(failure["text"] for failure in run.results["failures"]), sep="\n  ", file=sys.stderr)
        return 1
    return 2 if options.check and not all(verdict.is_met for verdict in verdicts) else 0


if __name__ == "__main__":
    sys.exit(main())
