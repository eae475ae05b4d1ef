#!/usr/bin/env python3
"""Builds the tests and runs them, several suites at a time.

  test.py              what `make test` runs
  test.py --long       the rest: `make test-long`
  test.py --only TEXT  tests whose names contain TEXT, of either kind
  test.py --rounds N   the same again, N times in a row, until one fails

`make test` neither builds nor runs the tests in LONG_FOLDERS. It also leaves out a suite whose name ends in `LongTests`,
and a function whose name ends in `LongTest`. Each suite is a process, with its own network where permitted. Logs are in
.build/tests.
"""

import argparse
import contextlib
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import threading
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent
BINARY = ROOT / ".build/debug/raftnodePackageTests.xctest"
LOGS = ROOT / ".build/tests"
# Ends a suite that hangs. Those with the lowest priority get three times as long, because they wait for the others.
SECONDS_MAX = 600

# Pure computation. These suites run at a lower priority, so that they only use the time in which real nodes wait.
CALM_MODULES = ("RaftCoreTests", "RaftSimulationTests", "RaftNodeSimulationTests", "RaftStyleTests")
# These suites have deadlines for clusters, so the other suites yield to them.
TIMED_SUITES = ("SoakTests", "FailoverTests", "SecurityTests", "RedisLimitTests", "BadClientTests",
                "EmbeddingTests", "RaftTransportTests")
# These suites compile for minutes, and the others shouldn't wait for that.
BUILDING_SUITES = ("ReadmePackageTests",)
# `make test-long` tests the release builds of these programs. They are what people run, and need far less CPU time.
OPTIMIZED = ("raftnode", "raftfuzz")
# These tests need modules, packages and programs that no others do, which take minutes to build.
LONG_FOLDERS = ("EndToEndTests", "RaftSimulationTests", "RaftNodeSimulationTests", "RaftServiceTests")
# The number of jobs for a module that would otherwise keep one processor busy long after the others have finished.
PARTS = {"RaftKVTests": 3}
# The longest suites start first, so that none of them runs alone at the end.
FIRST = ("release builds", "embedding builds", "simulations", "life", "imports", "history", "NewcomerTests", "RedisComparisonTests", "RaftKVTests",
         "RaftSimulationTests", "Raft", "LongTests", "BrokenClusterTests", "ClientProgramTests", "RedisClientTests",
         "BackupTests", "JoinTests", "WatchTests", "FailureTests", "RestartTests")
# The number of jobs of each kind that run at once. Nodes mostly wait for each other, for disks and for clients.
PROCESSORS = os.cpu_count() or 1
LANES = {"soak": 1, "timed": 1, "calm": PROCESSORS, "other": 2 * PROCESSORS + 1}


class Job:
    """A command that runs in parallel with others, and its result. It waits for the job `after`."""

    def __init__(self, name, command, environment=None, is_calm=False, seconds_max=SECONDS_MAX, after=None):
        self.after = after
        # A job that has to end first, whatever its result.
        self.behind = None
        self.name = name
        self.command = command
        self.environment = environment or {}
        is_building = any(suite in name for suite in BUILDING_SUITES)
        is_timed = any(suite in name for suite in TIMED_SUITES)
        self.lane = "soak" if "SoakTests" in name else "timed" if is_timed else "calm" if is_calm else "other"
        self.niceness = 0 if is_timed else 15 if is_calm or is_building else 5
        self.seconds_max = 3 * seconds_max if is_calm or is_building else seconds_max
        self.log = LOGS / (re.sub(r"[^\w.-]+", "-", name) + ".log")
        self.status = self.problem = self.group = None
        self.seconds = self.processor_seconds = 0.0

    def run(self):
        """Runs the command, unless the job that it needs has failed."""
        self.problem = f"not run, because '{self.after.name}' failed" if self.after and self.after.status else None
        try:
            if not self.problem:
                return self.execute()
        except OSError as error:
            self.problem = str(error)
        self.status = 1

    def stop(self):
        """Stops every process that the command has started."""
        with contextlib.suppress(ProcessLookupError):
            if group := self.group:
                os.killpg(group, signal.SIGKILL)

    def execute(self):
        start = time.monotonic()
        command = ["nice", "-n", str(self.niceness)] + self.command
        with self.log.open("wb") as log:
            # Linux shares processors equally among sessions, and compares priorities only within one. In a common
            # session, a suite with deadlines would get a tenth of a processor beside another busy program.
            process = subprocess.Popen(command, cwd=ROOT, env={**os.environ, **self.environment},
                                       stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT,
                                       preexec_fn=os.setpgrp if self.niceness else os.setsid)
            self.group = process.pid
            deadline = threading.Timer(self.seconds_max, self.stop)
            deadline.start()
            _, status, usage = os.wait4(process.pid, 0)
            deadline.cancel()
            self.status = process.returncode = os.waitstatus_to_exitcode(status)
            self.stop()
            self.group = None
        self.seconds = time.monotonic() - start
        self.processor_seconds = usage.ru_utime + usage.ru_stime

    @property
    def text(self):
        return self.problem or self.log.read_text(errors="replace")

    @property
    def counts(self):
        """The numbers of passed and failed tests."""
        summary = re.findall(r"Test run with (\d+) tests?", self.text)
        failed = len(re.findall(r"^✘ Test (?!run|case).* failed after", self.text, re.M))
        if self.status != 0:
            failed = max(failed, 1)
        return max((int(summary[-1]) if summary else 1) - failed - len(self.skipped), 0), failed

    @property
    def skipped(self):
        """The name of each skipped test, and its requirement."""
        return re.findall(r'^\S+ Test ((?:".*"|\S+) skipped(?:\.|: .*))$', self.text, re.M)

    @property
    def tests(self):
        """The duration and name of each test."""
        pattern = r'^[✔✘] Test (?!run|case)"?(.*?)"?(?: with \d+ test cases?)? (?:passed|failed) after ([\d.]+) seconds'
        found = [(float(seconds), test) for test, seconds in re.findall(pattern, self.text, re.M)]
        return found or [(self.seconds, self.name)]


def network():
    """The prefix for a command with its own network."""
    command = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
    is_possible = shutil.which("unshare") and shutil.which("ip") and subprocess.run(
        command + ["true"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL).returncode == 0
    return command if is_possible else []


def suite(test):
    """The suite that runs as one job: a module, or a suite of end-to-end tests."""
    return re.match(r"\w+(\.EndToEnd/\w+)?", test).group()


def module_of(folder):
    return folder if folder.startswith("Raft") else "Raft" + folder


def is_marked(test):
    return re.search(r"LongTests/|LongTest\(", test) is not None


def is_long(test):
    return is_marked(test) or test.split(".")[0] in map(module_of, LONG_FOLDERS)


def may_have(folder, text):
    """Whether the name of a test in the folder may contain the text. The build that would tell takes minutes."""
    sources = module_of(folder) + "".join(path.read_text() for path in (ROOT / "Tests" / folder).rglob("*.swift"))
    return all(word in sources for word in re.findall(r"\w+", text))


def build(options):
    """Builds the tests that may run, and the programs that they start."""
    if options.long or any(may_have(folder, text) for folder in LONG_FOLDERS for text in options.only):
        return subprocess.run(["Scripts/build.sh", "--build-tests"], cwd=ROOT)
    folders = sorted(path.name for path in ROOT.glob("Tests/*Tests") if path.name not in LONG_FOLDERS)
    # This also links raftnode, which RaftNodeTests depends on.
    return subprocess.run(["Scripts/build.sh", "--product", BINARY.stem], cwd=ROOT,
                          env={**os.environ, "RAFTNODE_TESTS": " ".join(folders)})


def all_tests():
    listing = subprocess.run([BINARY, "--testing-library", "swift-testing", "--list-tests"], cwd=ROOT,
                             capture_output=True, text=True, check=True)
    return listing.stdout.split("\n")[:-1]


def test_jobs(tests, prefix, store=None, sockets=None, release=None):
    """One job for each suite of these tests, with a store and a method of waiting for sockets. `release` is the job
    that builds the programs, if their release builds are to be tested."""
    environment = {"RAFTNODE_TEST_STORE": store} if store else {}
    if sockets:
        environment["RAFTNODE_SOCKETS"] = sockets
    if release:
        environment["RAFTNODE_TEST_RELEASE"] = " ".join(OPTIMIZED)
    suites = {}
    for test in tests:
        suites.setdefault(suite(test), []).append(test)
    jobs = []
    for name, members in suites.items():
        count = min(PARTS.get(name, 1), len(members))
        for part in range(count):
            # A name may be followed by numbers of arguments.
            filters = "^(" + "|".join(re.escape(test) for test in members[part::count]) + ")"
            command = prefix + [str(BINARY), "--testing-library", "swift-testing", "--no-parallel", "--filter", filters]
            label = [re.sub(r"\w+\.EndToEnd", "EndToEnd", name), count > 1 and f"part {part + 1}", store, sockets]
            jobs.append(Job(", ".join(filter(None, label)), command, environment, name in CALM_MODULES, after=release))
    return jobs


def plan(options):
    """The jobs to run."""
    prefix = network()
    tests = all_tests()
    if options.only:
        chosen = [test for test in tests if any(text in test for text in options.only)]
        if not chosen:
            sys.exit(f"no test has a name with {' or '.join(options.only)} in it")
        return test_jobs(chosen, prefix)
    if not options.long:
        return test_jobs([test for test in tests if not is_long(test)], prefix)
    # These also run with the code for systems other than Linux.
    shells = [test for test in tests if re.match(r"RaftTransportTests|RaftSmokeTests\.EndToEnd/RestartTests", test)]
    processes = [test for test in tests if ".EndToEnd/" in test and not any(f"/{name}/" in test for name in BUILDING_SUITES)]
    release = Job("release builds", ["Scripts/test-release.sh", "build", *OPTIMIZED], seconds_max=3_000)
    server = ["Scripts/python.sh", "Tests/Scenarios/test-embedding.py", "--build", ".build/embedding"]
    embedding = Job("embedding builds", server, is_calm=True, seconds_max=1_000)
    life = ["Scripts/python.sh", "Tests/Scenarios/life.py", ".build/release/raftnode", "--short"]
    history = "--count 4 --only moments accident damage rotation fewer".split()
    imports = ("appendonlydir single_aof base_alone gzipped old_groups odd_values standard_output replica lost_primary shards "
               "busy full_buffer crash functions high_database dead_leader cut_load planted early_client "
               "shards_in_turn wrong_shard few_rights few_forks shared_file role_write hosted").split()
    # Most jobs wait for this one.
    release.niceness = 2
    durable = [Job("life", prefix + life, seconds_max=2_400, after=release),
               Job("history", prefix + ["Scripts/python.sh", "Tests/Scenarios/test-history.py", ".build/release/raftnode", *history], after=release),
               Job("imports", prefix + ["Scripts/python.sh", "Tests/Scenarios/test-importing.py", ".build/release/raftnode", *imports], after=release),
               *test_jobs(processes, prefix, "database", release=release)]
    # The soak's clients also wait for the restart of a single node. That takes some twenty syncs, and each of them would
    # wait for the writes of the other jobs.
    soak = next(job for job in durable if job.lane == "soak")
    for job in durable:
        job.behind = soak if job is not soak else None
    return (
        [release, embedding,
         Job("EmbeddingTests", prefix + ["Scripts/python.sh", "Tests/Scenarios/test-embedding.py", "--run", ".build/embedding"], after=embedding),
         Job("async frames", ["Scripts/check-frames.py", ".build/release/raftnode"], is_calm=True, after=release),
         Job("allocations", ["Scripts/test-release.sh", "allocations"], is_calm=True),
         Job("simulations", ["Scripts/test-release.sh", "simulations"], is_calm=True, after=release)]
        + test_jobs([test for test in shells if not is_long(test)], prefix, sockets="dispatch")
        + durable
        + test_jobs([test for test in processes if re.search(r"/(Soak|Failover|RealSize)LongTests/|LongTest\(", test)],
                    prefix, "memory", release=release)
        # Only debug builds check their invariants, so the end-to-end tests that are fast enough also run with them.
        + test_jobs([test for test in tests if is_long(test) and not (test in processes and is_marked(test))], prefix))


def run(jobs):
    """Runs all jobs, and reports each one when it ends."""
    def rank(job):
        return next((place for place, name in enumerate(FIRST) if name in job.name), len(FIRST))

    waiting = sorted(jobs, key=rank)
    changed = threading.Condition()

    def take(lane):
        """Waits for the lane's next job, or returns None if there is none left."""
        with changed:
            while left := [job for job in waiting if job.lane == lane]:
                for job in left:
                    if all(other.status is not None for other in (job.after, job.behind) if other):
                        waiting.remove(job)
                        return job
                changed.wait()
        return None

    def work(lane):
        while job := take(lane):
            job.run()
            with changed:
                changed.notify_all()
                passed, failed = job.counts
                mark = "ok    " if failed == 0 else "FAILED"
                print(f"{mark} {job.seconds:6.1f} s, processor {job.processor_seconds:5.1f} s  {job.name}: {passed} passed"
                      + f", {failed} failed" * (failed > 0), flush=True)

    workers = [threading.Thread(target=work, args=(lane,), daemon=True)
               for lane, count in LANES.items() for _ in range(count)]
    for worker in workers:
        worker.start()
    try:
        for worker in workers:
            worker.join()
    finally:
        # Ctrl-C doesn't reach other process groups.
        with changed:
            waiting.clear()
        for job in jobs:
            job.stop()


def report(jobs, seconds):
    """Prints the failures, the slowest tests and the summary. Returns whether all tests passed."""
    failures = [job for job in jobs if job.counts[1]]
    for job in failures:
        if job.after and job.after.status:
            continue
        print(f"\n--- {job.name} ({job.status}), {job.log.relative_to(ROOT)}:")
        lines = job.text.splitlines()
        told = [line for line in lines if re.match(r"^\s*(✘|↳ (?!Testing Library|Target Platform|///))", line)]
        print("\n".join(told or lines[-100:]))
    skipped = [f"  {job.name}: {test}" for job in jobs for test in job.skipped]
    if skipped:
        print("\nSkipped, because a requirement is missing:", *skipped, sep="\n")
    slowest = sorted((test for job in jobs for test in job.tests), reverse=True)[:10]
    print("\nThe slowest tests:")
    for duration, name in slowest:
        print(f"{duration:8.1f} s  {name}")
    counts = [job.counts for job in jobs]
    print(f"\n{seconds:.0f} seconds, without the debug build")
    print(f"{sum(passed for passed, _ in counts)} passed, {sum(failed for _, failed in counts)} failed"
          + f", {len(skipped)} skipped" * bool(skipped), flush=True)
    return not failures


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--long", action="store_true")
    parser.add_argument("--only", nargs="*", default=[])
    parser.add_argument("--rounds", type=int, default=1)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    if build(options).returncode:
        sys.exit(1)
    LOGS.mkdir(exist_ok=True)
    for number in range(options.rounds):
        if options.rounds > 1:
            print(f"\nround {number + 1} of {options.rounds}")
        jobs = plan(options)
        start = time.monotonic()
        run(jobs)
        if not report(jobs, time.monotonic() - start):
            sys.exit(1)


if __name__ == "__main__":
    main()
