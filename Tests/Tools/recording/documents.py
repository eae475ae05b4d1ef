"""JSON documents, which came with version 0.10: their commands, paths, regular expressions, limits and dumps."""

import json
import random
from collections.abc import Callable

from harness.clients import JSON, Command, Word

from .level8 import split
from .level10 import in_script
from .recorder import Recorder, has_two_replies

DOCUMENT = """{"a": 1, "b": true, "s": "té\\u0078t", "none": null, "list": [1, 1.0, "two", [3, 4], {"a": 2.5}, false],
    "o": {"a": 9223372036854775807, "s": "", "list": [], "o": {"a": -0, "b": false}}, "a b": 1e2,
    "rows": [{"n": 1, "s": "Ada"}, {"n": 20, "s": "bob\\n7"}, {"n": 1180591620717411303424, "s": "é"}]}"""
PATHS = """$ . a $.a $..a ..a b $..b s $..s $.none list $.list $..list o $.o $..o $.* $..* $.absent absent $.o.new o.new
    $.absent.new $.list[0] list[-1] $.list[-99] $.list[99] $.list[0,2] $.list[1:4] $.list[::2] $.list[*] $..[0]
    $['a','s'] $["o"].a $.rows[*].n $.rows[?(@.n>1)] $.rows[?(@.n==$.a)].s $.rows[?(@.n<=20&&@.s!="Ada")].n
    $.list[?(@.a||@==false)] $.rows[?(@.n>=1180591620717411303424)] $.rows[?(@.s=~"(?i)^a")].s $[ $.list[::0]""".split()
VALUES = """1 -2.50 1e400 true null "x" "\\ud800" [] [3,4] {} {"a":null,"new":{"b":null}} {"a":1,"a":2} {bad""".split()
NUMBERS = "1 -1 0 2 0.5 1e308 64 9223372036854775807 x".split()
PATTERNS = r"""a ^A.a$ [a-c]+ [^a-z] [[:alpha:]]{3} \d \s \w+\b \x{e9} \Ab \d\z (?i)ADA (?m)^7 (?s)b.7 b.7 (A|b)o?
    (a*)*$ o{1,2}b o{2,} a+? \D\S\W \p{L} ( [ a{2,1}""".split()


def document_command(source: random.Random) -> Command:
    def one(*choices: str) -> list[Word]:
        return [*source.choice(choices).split()]

    def path() -> str:
        return source.choice(PATHS)

    def index() -> int:
        return source.choice((0, 0, 1, 2, -1, -2, 99, -99))

    key = source.choice(["d"] * 12 + ["text", "hash", "absent"])
    value, optional = source.choice(VALUES), [path()] * (source.random() < 0.9)
    formats = one("", "", "FORMAT EXPAND", "FORMAT EXPAND1", "FORMAT STRING")
    commands: list[Command] = [
        ["JSON.SET", key, path(), value, *one("", "", "NX", "XX", "FPHA FP32")],
        ["JSON.MSET", key, path(), value, "d", path(), source.choice(VALUES)],
        ["JSON.MERGE", key, path(), value],
        [*one("JSON.DEL", "JSON.FORGET", "JSON.CLEAR"), key, *optional],
        ["JSON.GET", key, *one("", "", "INDENT _ NEWLINE / SPACE +"), *optional, *[path()] * source.randrange(2)],
        ["JSON.GET", key, *one("FORMAT EXPAND", "FORMAT EXPAND1", "FORMAT VERSIONED"), path()],
        ["JSON.MGET", key, "d", "absent", path()],
        [*one("JSON.RESP", "JSON.TYPE", "JSON.DEBUG MEMORY"), key, *optional],
        [*one("JSON.STRLEN", "JSON.ARRLEN", "JSON.OBJLEN", "JSON.OBJKEYS"), key, *optional],
        [*one("JSON.NUMINCRBY", "JSON.NUMMULTBY", "JSON.NUMPOWBY"), key, *one(path(), "$..a", "a"), *one(*NUMBERS)],
        ["JSON.TOGGLE", key, *one(path(), "$..b")],
        ["JSON.STRAPPEND", key, *optional, *one(value, '"more"', '"\\n"')],
        ["JSON.ARRAPPEND", key, *one(path(), "list"), value, *one("", "7")],
        ["JSON.ARRINSERT", key, *one(path(), "list"), index(), value],
        ["JSON.ARRTRIM", key, *one(path(), "list"), index(), index()],
        ["JSON.ARRPOP", key, *formats, *one(path(), "list"), index()],
        ["JSON.ARRINDEX", key, *one(path(), "list"), value, *[index() for _ in range(source.randrange(3))]],
    ]
    return source.choice(commands)


def documents(recorder: Recorder) -> None:
    """Each command with many paths, in both protocols, in and outside of transactions and scripts."""
    source = random.Random(12)
    for number in range(1_200):
        if number % 6 == 0:
            recorder.namespace = f"documents-{number}"
            recorder.use_protocol(source.choice((2, 3)))
            recorder.together([["JSON.SET", "d", "$", DOCUMENT], *split("SET text abc; HSET hash f 1")])
        words = document_command(source)
        if has_two_replies(words) and number % 4:
            recorder.alone("EVAL", f"redis.setresp({recorder.protocol}) return redis.pcall(unpack(ARGV))", 0, *words)
        elif number % 5 == 0:
            recorder.alone(*(in_script(words) if number % 2 else words))
        else:
            recorder.run(*words)
    for version in (2, 3):
        recorder.run("JSON.SET", "d", "$", DOCUMENT)
        for words in split("JSON.TYPE d $..*; JSON.TYPE d; JSON.NUMINCRBY d $.list[*] 0.5; JSON.NUMMULTBY d a 3"):
            recorder.alone("EVAL", f"redis.setresp({version}) return redis.pcall(unpack(ARGV))", 0, *words)
    recorder.each("JSON.DEBUG HELP; JSON.DEBUG NONE; JSON.SET d $ [1]; EXPIRE d 1000000000; JSON.ARRPOP d; TTL d")


def document_paths(recorder: Recorder) -> None:
    """The charges of each kind of step and of pattern, one in each entry."""
    recorder.run("JSON.SET", "d", "$", DOCUMENT)
    for path in PATHS:
        recorder.run("JSON.GET", "d", path)
    for pattern in PATTERNS:
        recorder.run("JSON.GET", "d", f"$.rows[?(@.s =~ {json.dumps(pattern)})].n")
    # Patterns that come from the document are compiled for each value.
    long_class = "[" + "".join(chr(0x100 + 2 * number) for number in range(200)) + "]"
    for pattern in ("a+b", "(a|aa){20}b", long_class + "{30}", f"({long_class}|a)*b", "("):
        recorder.run("JSON.SET", "p", "$", json.dumps([{"text": "a" * 100, "pattern": pattern}] * 3))
        recorder.run("JSON.STRLEN", "p", "$[?(@.text =~ @.pattern)]")
        recorder.run("JSON.DEL", "p", "$[?(@.text =~ $[0].pattern)]")
    recorder.run("JSON.SET", "wide", "$", json.dumps({f"m{number}": [number] for number in range(200)}))
    for path in ("$..*", "$..*..*", "$[?(@[0] == $.*[0])]", "$.*[0,0,0]", "$['m1','m199','none']"):
        recorder.run("JSON.ARRLEN", "wide", path)


def document_limits(recorder: Recorder) -> None:
    def nested(levels: int) -> str:
        return "[" * levels + "]" * levels

    def reads(path: Callable[[int], str], accepted: int, refused: int, value: str = '["a"]') -> None:
        recorder.edge(lambda size: [["JSON.SET", "d", "$", value], ["JSON.GET", "d", path(size)]], accepted, refused)

    recorder.edge(lambda levels: [["JSON.SET", "d", "$", nested(levels)]], 126, 130)
    for edit in split("JSON.ARRAPPEND d $; JSON.SET d $[0]; JSON.MERGE d $[0]"):
        for levels in (126, 127):
            recorder.together([["JSON.SET", "d", "$", "[1]"], [*edit, nested(levels)]])
    recorder.edge(lambda levels: [["JSON.SET", "d", "$", nested(levels)], ["JSON.RESP", "d"]], 26, 32)
    reads(lambda length: "$." + "a" * length, 65_530, 65_540)
    reads(lambda levels: "$[?(" + "(" * levels + "@" + ")" * levels + ")]", 28, 36)
    reads(lambda levels: '$[?(@ =~ "' + "(" * levels + "a" + ")" * levels + '")]', 28, 36)
    reads(lambda count: '$[?(@ =~ "(a{100}){99}' + "b" * count + '")]', 0, 256)
    recorder.configure("work-limit=5ms")
    reads(lambda count: '$[?(@ =~ "' + "[a-c]?" * count + 'd")]', 1, 1_024, json.dumps(["a" * 500]))
    reads(lambda count: "$[?(" + "||".join(["@<0"] * count) + ")]", 1, 1_024, json.dumps([1] * 100))
    recorder.configure("work-limit=5s proto-max-bulk-len=1mb")
    half = json.dumps("x" * (1 << 19))
    recorder.edge(
        lambda length: [["JSON.SET", "d", "$", f"[{half}]"], ["JSON.ARRAPPEND", "d", "$", json.dumps("y" * length)]],
        (1 << 19) - 16,
        1 << 19,
    )
    recorder.configure("work-memory-limit=1mb")
    many = json.dumps([0] * 100)
    recorder.edge(lambda size: [["JSON.SET", "d", "$", many], ["JSON.SET", "d", "$[*]", f'"{"x" * size}"']], 1, 16_384)


def edit(recorder: Recorder, request: JSON) -> None:
    """Sends a JSON request. The replay has no words for the refusals that only edits get."""
    reply = recorder.json.ask(request)
    if "error" in reply:
        recorder.collect_unanswered()
    else:
        recorder.collect(lambda _: (b"O", b"made []"))


def document_roots(recorder: Recorder) -> None:
    """Merges and edits in both protocols, at each kind of value that a key can hold."""
    text = '{"host":"db1","size":5}'
    values: dict[str, object] = {"object": json.loads(text), "quoted": text, "list": [1], "number": 5, "null": None}
    requests: list[JSON] = [
        {"type": "merge", "value": {"size": 20, "host": None}},
        {"type": "merge", "value": [{"op": "replace"}], "version": True},
        {"type": "merge", "path": "$", "value": None},
        {"type": "merge", "path": "size", "value": {"max": 1}},
        {"type": "put_path", "path": "$", "value": {"a": 1}},
        {"type": "put_path", "path": "$.new", "value": 1},
        {"type": "put_path", "path": "$.absent.new", "value": 1},
    ]
    commands = split('JSON.MERGE $ {"size":20}; JSON.MERGE . null; JSON.MERGE $.size 1; JSON.STRAPPEND $ "x"')
    keys = [*values, "string", "binary", "hash", "absent"]
    changes: list[JSON | Command] = [*requests, *commands]
    for number, change in enumerate(changes):
        recorder.namespace = namespace = f"roots-{number}"
        recorder.together([["SET", "string", text, "EX", 10**9], ["SET", "binary", b"\xff"], ["HSET", "hash", "f", 1]])
        puts = [{"type": "put", "key": key, "value": value} for key, value in values.items()]
        recorder.ask({"type": "batch", "namespace": namespace, "ops": puts})
        for key in keys:
            if isinstance(change, dict):
                edit(recorder, {**change, "namespace": namespace, "key": key})
            else:
                recorder.run(change[0], key, *change[1:])
        recorder.together([["JSON.MGET", *keys, "$"], ["TTL", "string"]])
    merge = {"type": "merge", "key": "a", "value": {"n": 1}}
    recorder.ask({"type": "batch", "ops": [merge, {"type": "incr", "key": "n"}]})
    recorder.ask({**merge, "if_absent": True})
    edit(recorder, {"type": "batch", "ops": [{"type": "incr", "key": "n"}, {**merge, "path": "$.absent.new"}]})
    for levels in (126, 127):
        deep = json.loads("[" * levels + "]" * levels)
        edit(recorder, {"type": "put_path", "key": "a", "path": f"deep{levels}", "value": deep})
    session = recorder.ask({"type": "session"})["session"]
    for _ in range(2):
        recorder.ask({**merge, "session": session, "seq": 1, "version": True})


def document_dumps(recorder: Recorder) -> None:
    """Arrays and objects are dumped as documents of Redis, unless it would refuse them."""
    for number, value in enumerate([DOCUMENT, *VALUES[:-1], '["\\ud800"]', "[1e400]", json.dumps(["x" * 70_000])]):
        recorder.run("JSON.SET", number, "$", value)
        dump = recorder.run("DUMP", number).text
        recorder.together([["RESTORE", f"restored-{number}", 0, dump], ["JSON.GET", f"restored-{number}"]])


SCENES = [documents, document_paths, document_limits, document_roots, document_dumps]
