"""The differences from Redis that the manual lists."""

import re
from pathlib import Path

# An error about the words of a request. Two errors about the data must be the same.
WORDING = r"b.-ERR (syntax|Invalid|invalid|value is|wrong number|unknown subcommand|numkeys|[^,]*the provided max_del)"
# Each has words from the manual, and a pattern for the line that reports the difference.
KNOWN = [
    ("Redis may store the highest", r": '(?=GET |BITFIELD ).*SAT [^;]*SET (u\d+ \S+ -|i\d \S+ -\d{19})"),
    ("several faults", rf": '(X[A-Z]+|[LZ]MPOP|SORT(_RO)?) [^']*': (?=.*{WORDING})Redis b.-.*, node b.-"),
    ("several faults", r": 'FCALL_RO .*: Redis b.-ERR (Number|Bad number) of keys.*, node b'-ERR Can not execute"),
    ("may name another word", r": .FUNCTION LOAD .*Redis b.-ERR Unknown option given.*node b.-ERR Unknown option"),
    ("a surplus argument", r"Redis b.-ERR unknown subcommand or wrong number.*node b.-ERR wrong number of arguments"),
    ("words after its consumer", r": 'XPENDING \S+ \S+ (?!IDLE)(\S+ ){3}(ann|bob) [^']*': .*node b'-ERR syntax error"),
    ("the lowest 64-bit `RANK`", r": 'LPOS .* RANK -9223372036854775808[^']*': Redis b'-ERR value is out of range"),
    ("below a deleted entry", r": 'XSETID .*Redis b'-ERR .* smaller than current max_deleted_entry_id"),
    ("`MAXDELETEDID 0`", r" in (lag and )?max-deleted-entry-id: .*, after .*MAXDELETEDID 0(-0)?[;']"),
    ("that Redis sends to replicas", r" in consumers: .*, after .*(IDLE|TIME) \S+ RETRYCOUNT \d+ FORCE JUSTID LASTID"),
    ("Only raftnode can restore", r": 'RESTORE restored 0 <(listpackex|hashtable)>': Redis b'-ERR DUMP.*node b'\+OK"),
    ("A dump doesn't keep `active-time`", r" in active-time: .*, after 'RESTORE restored"),
    ("`PFMERGE` with one key", r": 'COMMAND GETKEYS PFMERGE \S+': Redis b'-ERR Invalid arguments"),
    ("a string's encoding depends only on its value", r": 'OBJECT ENCODING .*node b'\$\d....(int|embstr|raw)\\r"),
    ("`skiplist` after `SORT`", r"command \d+: 'OBJECT ENCODING .*skiplist.*node b'.*listpack"),
    ("an attempt is enough", r": 'OBJECT ENCODING .*listpackex.*node b'.*listpack\\r"),
    ("where Valkey differs", r"^valkey.*: 'OBJECT ENCODING .*hashtable.*node b'.*listpackex"),
    ("where Valkey differs", r"^valkey.*: 'OBJECT ENCODING .*listpack.*node b'.*hashtable.*, after 'HSETEX .*XAT 0 "),
    ("where Valkey differs", r"^valkey.*: 'H\w*(EX|TTL|PERSIST|GETDEL)\w* .*: Redis b.-[A-Z]+ .*, node b.-[A-Z]+ "),
    ("where Valkey differs", r"^valkey.*events: only Redis \[[^]]* hexpired'"),
    ("where Valkey differs", r"^valkey.*: 'H\w+ (?!.*FIELDS.*': Redis).*node b'-ERR Mandatory argument FIELDS"),
    ("as in Redis 7.4", r"^redis 8.*: 'HP?EXPIRE(AT)? .*: Redis b.-ERR .*, node b.-ERR "),
    ("`HSETEX` with a past time", r"events: only Redis \[[^]]* hset'.*only the node \[\], after 'HSETEX .*X(AT)? 0 "),
    ("no ACL changes in transactions", r"node b'-ERR (ACL|AUTH) is not allowed in transactions"),
    ("`ACL CAT` also lists `json`", r": 'ACL CAT': Redis b'\*21(.*)', node b'\*22\1\$4\\r\\njson\\r\\n'"),
    ("`EVAL_RO` doesn't store", r": (.EVALSHA.*node b'-NOSCRIPT|'SCRIPT EXISTS.*node b'\*1..\\n:0)"),
    (
        "an empty word",
        r": '(X[A-Z]+|Z[A-Z]+)( [^']*)?( |  1)( [^']*)?': .*node"
        r" b.-ERR (min or max|Invalid stream ID|Unrecognized XCLAIM)",
    ),
    ("changes nothing", r"only Redis \[b'[^']* setbit'\], only the node \[\], after .*BITFIELD(.* (SET|INCRBY)){2}"),
    ("changes nothing", r"events: only Redis \[(b'[^']* ltrim'(, )?)+\], only the node \[\]"),
    ("changes nothing", r"events: only Redis \[\], only the node \[(b'[^']* (zincr|setbit)'(, )?)+\]"),
    (
        "`coroutine`",
        r": return (coroutine\.|string\.dump)",
    ),
    (
        "internal names",
        r": return (__redis__err__handler|cmsgpack\._(COPYRIGHT|DESCRIPTION))",
    ),
    ("aren't valid UTF-8", r": return redis\.(error|status)_reply\('\\200"),
    ("worded differently", r"Redis b.(-ERR Error compiling .* near ')\d+'.*, node b.\1[\d.]+e\+\d+'"),
    ("a zero byte", r": return (redis\.\w+_reply|tonumber)\('a\\0"),
    ("an unknown subcommand", r"Redis b.-ERR unknown subcommand '.*node b'\+QUEUED"),
    ("an unknown subcommand", r"Redis b.-ERR wrong number of arguments for '(client|pubsub|slowlog|latency).*QUEUED"),
    ("beyond 64 bits", r": .EVAL .*Redis b.*:-9223372036854775808.*node b.*:9223372036854775807"),
    ("a malformed number of keys", r": '\w+ (\S+ )?( 1|1\.5) .*Redis b.-ERR .*node b'-ERR No way to dispatch"),
    ("positions below 1", r"table\.insert\(t, (0|-\d+), "),
    ("beyond 32 bits", r": return string\.char\(.*2\^40"),
]


def listed_as(report: str) -> str | None:
    """Returns the manual's words for a difference, if it has any."""
    return next((words for words, pattern in KNOWN if re.search(pattern, report)), None)


def missing_from_manual() -> list[str]:
    folder = Path(__file__).parents[3] / "Docs/reference"
    manual = "".join(page.read_text() for page in folder.glob("redis-*.md"))
    return [words for words, _ in KNOWN if words not in manual]
