"""The requests with which a release's own tests compare it with Redis. They use nearly every option and error."""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

from .recorder import Recorder

ROOT = Path(__file__).resolve().parents[3]
FOLDER = "Tests/EndToEndTests/Redis/cases"
# These files are about connections, which the log knows nothing of.
LEFT_OUT = ("command-info", "connection", "tracking", "users", "wire")
OF_CONNECTIONS = set(
    b"""acl auth client cluster command config discard echo exec hello info latency multi namespaces ping psubscribe
    pubsub punsubscribe quit readonly readwrite replicaof reset select slaveof slowlog subscribe time unsubscribe
    unwatch wait watch asking monitor role sentinel ssubscribe sunsubscribe sync replconf waitaof
    save bgsave lastsave module""".split()
)
DIRECTIONS = re.compile(rb"\s+(@\d )?((any|but-id|shape|fields|sorted|first6|~\d+) )?(send )?((?P<times>\d+) times )?")
MAY_WAIT = re.compile(rb"b[lrz].*|xread.*")
NO_REQUEST = re.compile(rb"(reply|blocked|end|closed|wait|inline|raw|raw-repeat|redis|node|\d+ replies)( |$)")


def git(*arguments: str) -> bytes:
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, check=True).stdout


def files(commit: str) -> Iterator[tuple[str, bytes]]:
    for path in git("ls-tree", "--name-only", commit, FOLDER + "/").decode().split():
        if Path(path).stem not in LEFT_OUT:
            yield Path(path).stem, git("show", f"{commit}:{path}")


def words(line: bytes) -> list[bytes]:
    """Splits a line as redis-cli does."""

    def unquoted(quoted: re.Match[bytes]) -> bytes:
        return quoted[1].decode("unicode_escape").encode("latin-1")

    text = rb'"((?:\\.|[^"\\])*)"'
    return [re.sub(text, unquoted, word[0]) for word in re.finditer(rb'(?:[^ "]|' + text + rb")+", line)]


def record(recorder: Recorder, text: bytes) -> None:
    """Runs each case in a namespace of its own, so that the digest of the state covers all of them.

    Each protocol hides some differences between replies, so the cases run in both. From level 6 on, they also run
    outside of transactions.
    """
    passes = [(3, False), (2, False)] + [(2, True)] * (recorder.level >= 6)
    for protocol, is_alone in passes:
        recorder.use_protocol(protocol)
        for number, line in enumerate(text.splitlines()):
            directions = DIRECTIONS.match(line)
            if not directions:
                if line and not line.startswith(b"#"):
                    recorder.namespace = f"{'alone' if is_alone else 'case'}-{protocol}-{number}"
            elif not NO_REQUEST.match(line, directions.end()):
                run(recorder, words(line[directions.end() :]), int(directions["times"] or 1), is_alone)


def run(recorder: Recorder, command: list[bytes], times: int = 1, is_alone: bool = False) -> None:
    name = command[0].lower()
    if name == b"select" and len(command) == 2 and command[1] in [b"%d" % number for number in range(16)]:
        recorder.namespace = command[1]
    if name == b"flushall" and recorder.protocol == 3:
        recorder.note_state()
    # In version 0.2, the connection answered FUNCTION.
    if name in OF_CONNECTIONS or name == b"function" and not recorder.has_collections:
        return
    if is_alone and times == 1 and not MAY_WAIT.fullmatch(name):
        recorder.alone(*command)
    else:
        recorder.together([command] * min(times, 100))
