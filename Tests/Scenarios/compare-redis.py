"""Compares a node with Redis 7.4 on generated commands and scripts: the replies, the events, and the whole state of
each command's keys. Exits with 1 if they differ in a way that the manual doesn't list. The course of a run depends only
on the seeds and the servers' versions. The last line has a digest of it: the commands, Redis's replies and events, the
differences, and when the data was cleared.

With --newer, it compares with a later Redis or Valkey. Where that server differs from Redis 7.4, the node may answer
like either. What only that server has must be the same as there, or be listed as absent."""

import argparse
import os
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

from comparison import catalog, coverage, information, known, quiet, rights, scripting, trees
from comparison.commands import ComparedCommands, Redis8Commands, ValkeyCommands
from comparison.findings import Findings
from comparison.judge import Judge
from comparison.servers import Server
from harness.cluster import Cluster, eventually, free_ports
from harness.redis_server import RedisServer

ROOT = Path(__file__).resolve().parents[2]
# The comparisons that make their own connections. They run once, with the first seed.
SUBJECTS = {
    "COMMAND": catalog.differences,
    "ACL": rights.differences,
    "INFO": information.differences,
    "scripting": scripting.differences,
    "large collections": trees.differences,
    "quiet seconds": quiet.differences,
}


def parsed_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("executable")
    parser.add_argument("--newer", help="the executable of Redis 8 or Valkey 9.1, or of a later one")
    parser.add_argument("--seed", type=int, default=1, help="the first seed")
    parser.add_argument("--seeds", type=int, default=10, help="the number of seeds")
    parser.add_argument("--commands", type=int, default=10_000, help="for each seed")
    parser.add_argument("--scripts", type=int, default=200, help="for each seed")
    parser.add_argument("--shown", type=int, default=3, help="the differences to print for each name")
    parser.add_argument("--context", type=int, default=0, help="the earlier commands to print with a difference")
    parser.add_argument("--only", default="", help="a regular expression that selects lines of the patterns")
    parser.add_argument("--trace", action="store_true", help="print the course, to find where two runs part")
    parser.add_argument("--redis", help="the executable of Redis 7.4; by default, micromamba installs it in .build")
    parser.add_argument("--cluster", action="store_true", help="send the commands through redis-py's RedisCluster")
    parser.add_argument("--nodes", type=int, default=1, help="the number of nodes")
    return parser.parse_args()


def start_redis(executable: str, is_cluster: bool, stack: ExitStack) -> int:
    """Returns the port. A high frequency makes timeouts end soon."""
    mode = f"--cluster-enabled yes --cluster-announce-ip 127.0.0.1 --cluster-port {free_ports(1)[0]}" * is_cluster
    server = stack.enter_context(RedisServer(executable, "--hz", 500, *mode.split()))
    if is_cluster:
        with server.client() as client:
            client.insist("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
            eventually("Redis serves its slots", lambda: b"cluster_state:ok" in client.insist("CLUSTER", "INFO").text)
    return server.port


def start_servers(options: argparse.Namespace, stack: ExitStack) -> list[Server]:
    """Returns the references, and then the node."""
    if not options.redis and subprocess.run([ROOT / "Scripts/install-redis.sh"]).returncode:
        sys.exit("Redis 7.4 couldn't be installed; --redis names one that you have")
    # The locale decides how SORT and Lua compare strings.
    os.environ["LC_ALL"] = "C"
    programs = [options.newer, options.redis or str(ROOT / ".build/redis-7.4/bin/redis-server")]
    ports = [start_redis(program, options.cluster, stack) for program in programs if program]
    # On a machine that stalls, the node must answer late instead of giving up.
    cluster = Cluster(options.executable, options.nodes, store="memory", arguments=["--request-timeout", "3600"])
    ports.append(stack.enter_context(cluster).await_leader().port)
    if not options.cluster:
        return [Server(port, stack) for port in ports]
    # Only this mode needs a package.
    from comparison.routed import RoutedServer

    return [RoutedServer(port, stack) for port in ports]


def compare(options: argparse.Namespace, references: list[Server], node: Server) -> Findings:
    findings = Findings(references[0].version(), options.shown, options.trace)
    for seed in range(options.seed, options.seed + options.seeds):
        Judge(references, node, findings).commands(seed, options.commands, options.context, options.only)
        if options.newer:
            only, count = options.only or ComparedCommands.AROUND_NEWER, options.commands // 4
            Judge(references[:1], node, findings).commands(seed, count, options.context, only, has_newer=True)
            kind = ValkeyCommands if findings.version.startswith("valkey") else Redis8Commands
            if not options.only:
                Judge(references[:1], node, findings).commands(seed, 2 * count, options.context, "", True, kind)
        # The keys of the forms lie in different slots.
        if not options.cluster:
            Judge(references, node, findings).forms(seed)
        Judge(references, node, findings).scripts(seed, options.scripts)
    if options.newer:
        for text in coverage.gaps(references[0].observer, node.observer):
            findings.report("coverage", f"coverage: {text}")
    if not (options.newer or options.cluster or options.only):
        for name, differences in SUBJECTS.items():
            for server in (references[0], node):
                server.clear()
            for text in differences(references[0].port, node.port, options.seed):
                findings.report(name, f"{name}: {text}")
    return findings


def main() -> int:
    options = parsed_options()
    if missing := known.missing_from_manual():
        sys.exit(f"the manual no longer says: {missing}")
    with ExitStack() as stack:
        *references, node = start_servers(options, stack)
        findings = compare(options, references, node)
    for words, count in findings.known.most_common():
        print(f"{count:6} listed as: {words}")
    print(
        f"{findings.version}: "
        f"{options.seeds * options.commands} commands and {options.seeds * options.scripts} scripts "
        f"with {len(findings.names)} names: {findings.known.total()} differences that the manual lists, "
        f"{findings.unknown.total()} others{f' {dict(findings.unknown)}' if findings.unknown else ''}; "
        f"course {findings.course.hexdigest()[:16]}"
    )
    return 1 if findings.unknown else 0


if __name__ == "__main__":
    sys.exit(main())
