"""A command that waits says for what, long before it gives up."""

import os
import socket
import subprocess
from contextlib import ExitStack

from harness.cluster import Cluster, eventually

COMMANDS = ["backup", "get k", "put k v", "user", "lock k --show", "lock k -- true", "register k v -- true", "watch k"]


def first_errors(raftnode, lines, word, **variables):
    """Starts all commands, and returns the first line with a word that each writes to standard error."""
    found = {}
    with ExitStack() as stack:
        started = {}
        for line in lines:
            process = subprocess.Popen(
                ["timeout", "30", raftnode, *line.split()],
                env=os.environ | variables,
                stderr=subprocess.PIPE,
                text=True,
            )
            started[line] = stack.enter_context(process)
            stack.callback(process.terminate)
        for line, process in started.items():
            found[line] = next((text for text in process.stderr if word in text), None)
    return found


def test_a_silent_server_is_named(raftnode):
    with socket.create_server(("127.0.0.1", 0)) as server:
        address = f"127.0.0.1:{server.getsockname()[1]}"
        errors = first_errors(
            raftnode,
            [*COMMANDS, "status", "member add 127.0.0.1:1", "backup list s3://bucket", f"import redis://{address}"],
            "an answer",
            RAFTNODE_ADDRS=address,
            AWS_EC2_METADATA_DISABLED="true",
            AWS_ENDPOINT_URL_S3=f"http://{address}",
            AWS_ACCESS_KEY_ID="id",
            AWS_SECRET_ACCESS_KEY="secret",
        )
    assert errors == dict.fromkeys(errors, f"raftnode: still waiting for an answer from {address}\n")


def test_a_missing_leader_is_named(raftnode):
    with Cluster(raftnode, 3) as cluster:
        leader = cluster.await_leader()
        survivor = next(node for node in cluster.nodes if node is not leader)
        for node in cluster.nodes:
            if node is not survivor:
                node.kill()
        eventually("the leader is forgotten", lambda: not survivor.status().get("leader"))
        errors = first_errors(raftnode, COMMANDS, "a leader, because", RAFTNODE_ADDRS=survivor.address)
    expected = f"raftnode: still waiting for a leader, because {survivor.address} knows none; see raftnode status\n"
    assert errors == dict.fromkeys(errors, expected)
