#!/usr/bin/env python3
"""Builds the tests and runs them, several suites at a time.

  test.py              what `make test` runs
  test.py --long       the rest: `make test-long`
  test.py --only TEXT  tests whose names contain TEXT, of either kind; it builds only their modules
  test.py --phase NAME a phase of `.ci/run`, which phases.py defines
  test.py --jobs REGEX only the jobs whose names match
  test.py --rounds N   the same again, N times in a row, until one fails

`make test` leaves out the tests that are marked as `long` or `slow`, and doesn't build those in LONG_FOLDERS and
SLOW_FOLDERS. Each suite is a process, with its own network where permitted. Logs are in .build/tests. If RAFT_SOURCE has
the digest that passes.py prints, the jobs that have passed for that source don't run again.
"""

import argparse
import contextlib
import os
import platform
import re
import resource
import shutil
import signal
import subprocess
import sys
import threading
import time

from passes import CHANGED, Passes
from phases import BINARY, LONG_FOLDERS, PHASES, ROOT, SLOW_FOLDERS, Test, module_of, suites

LOGS = ROOT / ".build/tests"
FOLDERS = sorted(path.name for path in ROOT.glob("Tests/*Tests"))
# The tests that `make test` and two phases build. The later phases need all.
BUILT_FOLDERS = {
    "": [folder for folder in FOLDERS if folder not in LONG_FOLDERS + SLOW_FOLDERS],
    "basics": [folder for folder in FOLDERS if folder not in LONG_FOLDERS],
    "build": FOLDERS,
}
# `make test-long` leaves out the jobs that have targets of their own.
LONG_JOBS = r"^(?!API$|lint$|coverage$|(build for )?(sanitizers|upgrades|SQLite)$)"
# The longest suites start first, so that none of them runs alone at the end.
FIRST = ("build", "simulations", "life", "imports", "history", "NewcomerTests", "RedisComparisonTests", "RecordedFileTests",
         "seeds of sites", "RaftKVTests", "RaftKVMachineTests", "RaftStoreTests", "RaftReplicaTests", "RaftSimulationTests", "Raft",
         "BrokenClusterTests", "ClientProgramTests", "RedisClientTests",
         "RedisLimitTests", "TortureTests", "VerifyTests", "SecurityTests", "MixedClientTests", "BackupTests",
         "JoinTests", "WatchTests", "FailureTests", "RestartTests")
# The number of jobs of each kind that run at once. Nodes mostly wait for each other, for disks and for clients.
PROCESSORS = os.cpu_count() or 1
LANES = {"calm": PROCESSORS, "other": 2 * PROCESSORS}


class Job:
    """A command that runs in parallel with others, and its result. It waits for the job `after`."""

    def __init__(self, check, prefix, logs, passes):
        self.after = None
        self.name = check.name
        self.command = prefix * check.is_isolated + check.command
        self.environment = check.environment
        self.lane = "calm" if check.is_calm else "other"
        self.niceness = 10 if check.is_calm else 0
        # Ends a suite that hangs. Those with a lower priority get three times as long, because they wait for the others.
        self.seconds_max = check.seconds_max * (3 if check.is_calm else 1)
        self.log = logs / (re.sub(r"[^\w.-]+", "-", self.name) + ".log")
        self.status = self.problem = self.group = None
        self.seconds = self.processor_seconds = 0.0
        self.passes = passes
        # The number of its tests, if it has passed in an earlier run.
        self.earlier = passes.count(self.log.stem, check.is_build)

    def run(self):
        """Runs the command, unless it has passed earlier, or the job that it needs has failed."""
        if self.earlier is not None:
            self.status = 0
            return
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
        if self.passes.is_outdated:
            self.status, self.problem = 1, CHANGED
        passed, failed = self.counts
        # A skipped test may get its requirement before the next run. Python's tests have their own words for one.
        if not failed and not self.skipped and not re.search(r"\d skipped|^skipped:", self.text, re.M):
            self.passes.note(self.log.stem, passed)

    @property
    def text(self):
        if self.earlier is not None:
            return f"Test run with {self.earlier} tests"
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


def may_have(folder: str, text: str) -> bool:
    """Whether the name of a test in the folder may contain the text. The build that would tell takes minutes."""
    sources = "".join(path.read_text() for path in (ROOT / "Tests" / folder).rglob("*.swift"))
    # A name has the module, the types around the function, and the function with its labels.
    types = re.findall(r"\b(?:struct|class|enum|actor|extension) ([\w.]+)", sources)
    functions = re.findall(r"@Test\b.*?\bfunc (\w+\([^)]*)", sources, re.S)
    names = " ".join([module_of(folder), *types, *functions])
    return all(word in names for word in re.findall(r"\w+", text))


def build(options: argparse.Namespace, phase: str = "") -> bool:
    """Builds only the test modules that may run, and the programs that they start. Returns whether that has worked."""
    if options.only:
        folders = [folder for folder in FOLDERS if any(may_have(folder, text) for text in options.only)]
    else:
        folders = BUILT_FOLDERS[phase]
    if not folders:
        sys.exit(f"no test has a name with {' or '.join(options.only)} in it")
    goals = [["--product", BINARY.stem]]
    if "EndToEndTests" in folders:
        folders, goals = list(dict.fromkeys([*folders, "SmokeTests"])), [["--build-tests"]]
    elif "SmokeTests" in folders and "RaftNodeTests" not in folders:
        # Otherwise, RaftNodeTests has linked it.
        goals.append(["--product", "raftnode"])
    environment = {**os.environ, "RAFTNODE_TESTS": " ".join(folders)}
    return all(subprocess.run(["Scripts/build.sh", *goal], cwd=ROOT, env=environment).returncode == 0 for goal in goals)


def run_bundle(options: argparse.Namespace) -> int:
    """Runs the tests on macOS. There they aren't a program, but a bundle that SwiftPM must load."""
    if options.long or options.phase:
        sys.exit("the long tests need Linux; run 'make test'")
    if not build(options):
        return 1
    # A process starts with 256 files there.
    files, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(files, min(most, 10_240)), most))
    command = ["swift", "test", "--build-system", "native", "--skip-build", "--disable-xctest", "--no-parallel"]
    command += [f"--filter={re.escape(text)}" for text in options.only]
    long = {"RAFTNODE_TEST_LONG": "1"} if options.only else {}
    return subprocess.run(command, cwd=ROOT, env={**os.environ, **long}).returncode


def all_tests():
    listing = subprocess.run([BINARY, "--testing-library", "swift-testing", "--list-tests"], cwd=ROOT,
                             capture_output=True, text=True, check=True)
    return [Test(name) for name in listing.stdout.splitlines()]


def is_built(folders):
    """Whether the test program has these tests. `make test` links the same program with fewer."""
    return BINARY.exists() and set(map(module_of, folders)) <= {test.module for test in all_tests()}


def prepare(options, phase, passes):
    """Builds the tests for a phase, or checks that an earlier one has."""
    if phase not in BUILT_FOLDERS:
        if not is_built(FOLDERS):
            sys.exit("not all tests are built: run '.ci/run build'")
    elif passes.count("tests", is_build=True) is None or not is_built(BUILT_FOLDERS[phase]):
        if not build(options, phase):
            sys.exit(1)
        passes.note("tests", 0)


def plan(options, phase, passes):
    """The jobs to run."""
    tests = all_tests()
    if phase:
        checks = PHASES[phase](tests)
    elif options.only:
        checks = suites(test for test in tests if any(text in test.name for text in options.only))
        if not checks:
            sys.exit(f"no test has a name with {' or '.join(options.only)} in it")
    else:
        checks = suites(test for test in tests if not test.is_long and not test.is_slow)
    checks = [check for check in checks if re.search(options.jobs, check.name)]
    if not checks:
        sys.exit(f"no job has a name that matches {options.jobs}")
    prefix, logs = network(), LOGS / phase
    logs.mkdir(parents=True, exist_ok=True)
    jobs = [Job(check, prefix, logs, passes) for check in checks]
    for job, check in zip(jobs, checks):
        job.after = next((other for other in jobs if other.name == check.after), None)
    return jobs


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
                    if not job.after or job.after.status is not None:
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
                times = f"{job.seconds:6.1f} s, processor {job.processor_seconds:5.1f} s"
                print(f"{mark} {times if job.earlier is None else 'in an earlier run'.ljust(27)}  {job.name}: {passed} passed"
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
    slowest = sorted((test for job in jobs if job.earlier is None for test in job.tests), reverse=True)[:10]
    print("\nThe slowest tests:")
    for duration, name in slowest:
        print(f"{duration:8.1f} s  {name}")
    counts = [job.counts for job in jobs]
    print(f"\n{seconds:.0f} seconds for these jobs")
    print(f"{sum(passed for passed, _ in counts)} passed, {sum(failed for _, failed in counts)} failed"
          + f", {len(skipped)} skipped" * bool(skipped), flush=True)
    return not failures


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--long", action="store_true")
    parser.add_argument("--only", nargs="*", default=[])
    parser.add_argument("--phase", choices=PHASES)
    parser.add_argument("--jobs", default="")
    parser.add_argument("--rounds", type=int, default=1)
    options = parser.parse_args()
    if platform.system() == "Darwin":
        sys.exit(run_bundle(options))
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    phases = [options.phase or ""]
    # The jobs don't inherit it, because some of them run this script.
    source = os.environ.pop("RAFT_SOURCE", None)
    if options.only or options.rounds > 1:
        source = None
    if options.long and not options.only:
        phases = [name for name in PHASES if name not in ("costs", "sanitizers", "upgrades", "kubernetes")]
        options.jobs = LONG_JOBS
    for number in range(options.rounds):
        if options.rounds > 1:
            print(f"\nround {number + 1} of {options.rounds}")
        for phase in phases:
            passes = Passes(source, phase or "test")
            prepare(options, phase, passes)
            jobs = plan(options, phase, passes)
            start = time.monotonic()
            run(jobs)
            if not report(jobs, time.monotonic() - start):
                sys.exit(1)


if __name__ == "__main__":
    main()
