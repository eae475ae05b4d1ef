"""All that may differ in what a team receives: times, IDs, log positions and random choices."""

import re
from typing import Any

from comparison.replies import essence
from harness.clients import Reply

from .steps import ANY_COMMAND

# Replies with times or a connection's ID, which the comparison with Redis finds. A dump can hold times.
WITH_TIMES = r"H?P?(TTL|EXPIRETIME) .*|TIME|(XINFO|XPENDING|DUMP) .*|HELLO.*|CLIENT ID"
# Only the shape of these replies counts.
RANDOM = r"(SPOP|[SHZ]RAND(MEMBER|FIELD)|RANDOMKEY|ACL GENPASS).*"
# These have only the addresses, IDs and log positions of nodes.
TOPOLOGY = r"ROLE|SENTINEL .*|CLUSTER (?!KEYSLOT).*"
CLIENT_FIELDS = r"\b(id|age|idle|redir)=\d+"
INFO_FIELDS = "|".join(
    [
        # Times and rates.
        r"server_time_usec|uptime_in_.*|rdb_last_save_time|instantaneous_.*|latency_percentiles_.*",
        # IDs and log positions.
        r"process_id|run_id|tcp_port|master_repl.*|raft_(role|leader|term|applied)",
        # The lengths of times and IDs count in these.
        r"total_net_(in|out)put_bytes",
    ]
)
INFO_PARTS = r"\b(usec|usec_per_call|avg_ttl)=[\d.]+"
# Revisions, sessions and times. `more` says whether two writes have the same revision.
JSON_FIELDS = {"version", "index", "from", "oldest", "session", "ttl", "age", "more", "revision", "time"}
# The page of an export holds dumps.
JSON_FIELDS |= {"page"}
# Waits, and rates over the last seconds.
JSON_FIELDS |= {"longest_wait_us", "wait_us_per_second", "work_us_per_second"}
# The replies that describe the nodes. Only the names of their fields count.
JSON_TOPOLOGY = {"status", "peers", "add_peer"}


def shape(reply: Reply) -> object:
    return [shape(item) for item in reply.items] or reply.raw[:1]


def content(reply: Reply) -> Any:
    """Returns a reply without the lengths of its texts, and with the same word for all addresses."""
    if reply.items:
        return [reply.raw[:1].decode(), *map(content, reply.items)]
    text = reply.raw[:1] + reply.text if reply.text else reply.raw
    unsalted = re.sub(r"\b[0-9a-f]{96}\b", "password", text.decode(errors="backslashreplace"))
    return re.sub(r"127\.0\.0\.1:\d+", "address", unsalted)


def information(text: str) -> dict[str, str]:
    fields = re.findall(r"^([\w|.-]+):(.*)\r$", text, re.M)
    return {name: "" if re.fullmatch(INFO_FIELDS, name) else re.sub(INFO_PARTS, r"\1", value) for name, value in fields}


def masked(words: list[str], reply: Reply) -> object:
    if words[:2] == ["EVAL", ANY_COMMAND]:
        words = words[3:]
    command = " ".join(words)
    if reply.is_error:
        return content(reply)
    if re.fullmatch(WITH_TIMES, command, re.S):
        return repr(essence(words, reply))
    if re.fullmatch(RANDOM, command, re.S):
        return shape(reply)
    if re.fullmatch(TOPOLOGY, command, re.S):
        return reply.raw[:1], len(reply.items)
    if words[0] == "INFO":
        return information(reply.text.decode())
    if words[:2] in (["CLIENT", "LIST"], ["CLIENT", "INFO"]):
        return re.sub(CLIENT_FIELDS, r"\1", content(reply))
    if words[:2] == ["SLOWLOG", "GET"]:
        return [[content(item) for item in (entry.items[0], *entry.items[3:])] for entry in reply.items]
    return content(reply)


def message(reply: Reply) -> str:
    """Returns something that a connection got without asking. A monitor's line begins with a time."""
    return re.sub(r"^\+\d+\.\d+ \[", "[", str(content(reply)))


def masked_json(value: Any) -> Any:
    if isinstance(value, list):
        return [masked_json(item) for item in value]
    if isinstance(value, str):
        value = re.sub(r"\d{4}-\d\d-\d\dT[\d:.]+Z", "time", value)
        return re.sub(r"(127\.0\.0\.1:|the version of the key is |revision )[1-9]\d*", r"\1", value)
    if not isinstance(value, dict):
        return value
    if value.get("type") in JSON_TOPOLOGY and "error" not in value:
        return sorted(value)
    return {name: masked_json(item) for name, item in value.items() if name not in JSON_FIELDS}
