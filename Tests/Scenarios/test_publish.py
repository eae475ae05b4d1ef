"""The count that PUBLISH returns agrees with delivery, while subscribers at other nodes come and go."""

import itertools
import signal
import time

import pytest
from harness.cluster import Cluster, eventually

# A node waits at least this long for a peer. A slower round proves nothing, because the cluster wasn't healthy in it.
TIMEOUT = 0.049


@pytest.fixture(scope="module")
def cluster(raftnode):
    with Cluster(raftnode, store="memory") as cluster:
        yield cluster


def messages_until(client, confirmation):
    count = 0
    while (kind := client.read().items[0].text) != confirmation:
        count += kind.endswith(b"message")
    return count


@pytest.mark.parametrize("prefix", ["", "p", "s"])
@pytest.mark.parametrize("moment", ["after the message", "after the reply", "at once"])
def test_a_subscriber_leaves(cluster, prefix, moment):
    publish = ["SPUBLISH" if prefix == "s" else "PUBLISH", "jobs", "done"]
    results = []
    for one, other in itertools.permutations(cluster.nodes, 2):
        with one.redis() as publisher, other.redis() as subscriber:
            for _ in range(20):
                start = time.monotonic()
                subscriber.insist(prefix + "subscribe", "job*" if prefix == "p" else "jobs")
                publisher.send([publish])
                delivered = int(moment == "after the message" and subscriber.read().items[-1].text == b"done")
                reply = publisher.read() if moment == "after the reply" else None
                subscriber.send([[prefix + "unsubscribe"]])
                delivered += messages_until(subscriber, f"{prefix}unsubscribe".encode())
                counted = int((reply or publisher.read()).text)
                if time.monotonic() - start >= TIMEOUT:
                    recover(publisher, other)
                else:
                    results.append((counted, delivered))
    assert results and not [each for each in results if each[0] != each[1]]


def recover(publisher, node):
    """Has a node that was late report in time, so that the publisher's node waits for it again."""

    def is_prompt():
        start = time.monotonic()
        with node.redis() as subscriber:
            subscriber.insist("SUBSCRIBE", "probe")
            for _ in range(3):
                publisher.insist("PUBLISH", "probe", "")
                subscriber.read()
            subscriber.insist("UNSUBSCRIBE")
        return time.monotonic() - start < TIMEOUT

    eventually("the cluster is healthy again", is_prompt)


def test_a_later_subscription_in_the_pipeline_gets_no_message(cluster):
    with cluster.nodes[0].redis() as client, cluster.nodes[0].redis() as other:
        other.insist("SUBSCRIBE", "unrelated")
        assert client.pipeline([["PUBLISH", "own", "early"], ["SUBSCRIBE", "own"]])[0].text == b"0"
        client.send([["UNSUBSCRIBE"]])
        assert messages_until(client, b"unsubscribe") == 0


def test_the_reply_precedes_the_publishers_own_message(cluster):
    with cluster.nodes[0].redis() as client, cluster.nodes[1].redis() as other:
        other.insist("SUBSCRIBE", "both")
        client.pipeline([["HELLO", 3], ["SUBSCRIBE", "both"]])
        client.send([["PUBLISH", "both", "hello"], ["UNSUBSCRIBE"]])
        assert client.read().text == b"2"
        assert messages_until(client, b"unsubscribe") == 1


def test_a_frozen_node_holds_up_neither_the_publisher_nor_its_blocking_command(raftnode):
    with Cluster(raftnode, store="memory") as cluster:
        leader = cluster.await_leader()
        frozen = next(node for node in cluster.nodes if node is not leader)
        with leader.redis() as client, leader.redis() as worker, frozen.redis() as subscriber:
            subscriber.insist("SUBSCRIBE", "jobs")
            worker.insist("SUBSCRIBE", "jobs")
            frozen.process.send_signal(signal.SIGSTOP)
            client.send([["PUBLISH", "jobs", "start"], ["BLPOP", "results", 0]])
            worker.read()
            with leader.redis() as other:
                other.insist("RPUSH", "results", "done")
            assert client.read().text in (b"1", b"2")
            assert client.read().items[1].text == b"done"
