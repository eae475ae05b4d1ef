#!/usr/bin/env python3
"""Compares raftnode with etcd, Redis and an earlier release, on this machine, in one run.

usage: compare.py [--quick] [--all] [--record] [--only GROUP,...] [--raftnode FILE] [--old FILE] [--output FOLDER]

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

import bounds
import conditions
import failover
import footprint
import groups
import load
import packages
import report
import rows
import scaling
import servers

# The groups of the table of targets, all those of a full run, and those that only run on request.
TARGETS = ["release", "proposals", "idle", "failover"]
FULL = TARGETS + ["rights", "commands", "synced", "hashes", "rates", "rows"]
FURTHER = ["conditions", "outage", "recovery", "start", "scaling"]
GROUPS = FULL + FURTHER


def arguments():
    release = os.path.join(packages.REPOSITORY, ".build/release")
    parser = argparse.ArgumentParser(description="Measures raftnode beside etcd and Redis.")
    parser.add_argument("--raftnode", type=os.path.abspath, default=f"{release}/raftnode")
    parser.add_argument("--old", type=os.path.abspath, help=f"a release build of raftnode {bounds.OLD_RELEASE}")
    parser.add_argument("--output", default=os.path.join(packages.BUILT, "report"))
    parser.add_argument("--quick", action="store_true", help="three short repeats, and fewer keys")
    parser.add_argument("--all", action="store_true", help="also the groups and rows that only run on request")
    parser.add_argument("--record", action="store_true", help="write into Benchmarks/results, README and Docs")
    parser.add_argument("--check", action="store_true", help="end with status 2 if a target is missed")
    parser.add_argument("--only", help=f"groups: {', '.join(GROUPS)}; `targets` stands for {', '.join(TARGETS)}")
    parser.add_argument("--rows", help="rows of the group `rows`, by their ids, separated by commas")
    parser.add_argument("--repeats", type=int)
    parser.add_argument("--seconds", type=float, help="how long each repeat is measured")
    parser.add_argument("--from", dest="earlier", metavar="FILE",
                        help="report this compare.json, and measure only the groups of --only again")
    options = parser.parse_args()
    options.repeats = options.repeats or (3 if options.quick else report.FULL_REPEATS)
    options.seconds = options.seconds or (0.4 if options.quick else report.FULL_SECONDS)
    options.only = options.only.split(",") if options.only else [] if options.earlier else (
        GROUPS if options.all else FULL)
    options.only = [group for name in options.only for group in (TARGETS if name == "targets" else [name])]
    known = {row.id for row in rows.ROWS}
    judged = known & {target.id for target in bounds.ALL}
    options.rows = set(options.rows.split(",")) if options.rows else known if options.all else judged
    unknown = set(options.only) - set(GROUPS) | options.rows - known
    if unknown:
        parser.error(f"unknown: {', '.join(sorted(unknown))}")
    if options.repeats < 1 or options.seconds < 0:
        parser.error("--repeats and --seconds must be positive")
    if options.record and not options.earlier and set(FULL) - set(options.only):
        parser.error("--record needs all groups of a full run, or the others --from an earlier one")
    return options


class Run:
    """One run of all measurements, and its results."""

    def __init__(self, options):
        self.options = options
        etcdload = packages.etcd_client() if {"rows", "outage", "recovery"} & set(options.only) else None
        self.disk = packages.slow_disk() if "conditions" in options.only else None
        self.loads = load.Loads(options.raftnode, etcdload, options.seconds, 0.3)
        self.groups = groups.Groups(options.raftnode, options.old, self.loads, options.repeats, options.seconds)
        self.began = time.monotonic()
        self.group = None
        self.results = self.continued() if options.earlier else {
            "meta": {
                "date": datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%d"),
                "versions": packages.versions(options.raftnode), "repeats": options.repeats,
                "seconds": options.seconds, "quick": options.quick, "minutes": 0, "again": [],
            },
            "figures": {}, "rows": [], "conditions": [], "outage": [], "recovery": {}, "start": {},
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
            if hasattr(self.groups, group):
                self.attempt(group, lambda: self.keep(getattr(self.groups, group)()))
            else:
                getattr(self, group)()
        self.results["meta"]["minutes"] += (time.monotonic() - self.began) / 60

    def keep(self, measured: groups.Rows) -> None:
        for row, figures in measured:
            self.results["figures"][row] = figures
            self.say(f"{row}: " + ", ".join(f"{name} {report.figure(figures[name])}" for name in figures))

    def rows(self):
        self.results["rows"] = []
        judged = {target.id for target in bounds.ALL}
        for group in rows.groups([row for row in rows.ROWS if row.id in self.options.rows]):
            # Even a quick run repeats the rows that the manual shows.
            repeats = 1 if self.options.quick and group[0].id not in judged else self.options.repeats
            self.results["rows"] += self.attempt("; ".join(row.title for row in group), lambda: rows.measure(
                group, self.loads, repeats, self.options.raftnode, self.say)) or []

    def failover(self):
        def measure(kind: str) -> groups.Rows:
            new, old = (rows.make("raftnode", binary) for binary in (self.options.raftnode, self.options.old))
            with groups.running(raftnode=new, old=old) as clusters:
                yield f"failover-{kind}", failover.survivors(kind, clusters, self.loads, repeats)

        repeats = 1 if self.options.quick else self.options.repeats
        for kind in failover.SURVIVORS:
            self.attempt(f"failover-{kind}", lambda: self.keep(measure(kind)))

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
        if options.only:
            os.makedirs(packages.BUILT, exist_ok=True)
            packages.install(packages.NEEDS + packages.IPTABLES * ("outage" in options.only))
            if not os.access(options.raftnode, os.X_OK):
                raise packages.Missing(f"{options.raftnode} is not there: `make bench` builds it")
        if {"rights", *TARGETS} & set(options.only):
            version = options.old and subprocess.run([options.old, "--version"], capture_output=True, text=True).stdout
            if version != f"raftnode {bounds.OLD_RELEASE}\n":
                raise packages.Missing(f"--old must name raftnode {bounds.OLD_RELEASE}: `make bench` builds it")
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
    verdicts = [verdict for verdict in bounds.judge(run.results, bounds.TARGETS + bounds.FAILOVERS) if verdict.ours]
    for verdict in verdicts:
        target = verdict.target
        print(f"  {target.title}, to {target.peer}: {verdict.value:.2f} ({report.limit(target)}): "
              f"{report.outcome(verdict).replace('**', '')}")
    if run.results["failures"]:
        print("not measured:", *(failure["text"] for failure in run.results["failures"]), sep="\n  ", file=sys.stderr)
        return 1
    return 2 if options.check and not all(verdict.is_met for verdict in verdicts) else 0


if __name__ == "__main__":
    sys.exit(main())
