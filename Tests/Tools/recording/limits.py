"""Requests that both releases know, at the places where they have limits or differ from each other."""

import random
import time

from harness.clients import JSON, Command, Word

from .recorder import Recorder

MEBIBYTE = 1 << 20


def many_keys(count: int, prefix: str = "k") -> Command:
    return ["MSET", *(word for number in range(count) for word in (f"{prefix}{number}", "v"))]


def large_mset(recorder: Recorder) -> None:
    recorder.run(*many_keys(20_000))
    recorder.each("SET after 1; DBSIZE")


def many_pfadds(recorder: Recorder) -> None:
    recorder.together([["PFADD", "visitors", number] for number in range(9_000)])
    recorder.each("PFCOUNT visitors")


def bloom_filters(recorder: Recorder) -> None:
    recorder.each("BF.RESERVE f 0.01 10 EXPANSION 1")
    for first in range(0, 900, 100):
        recorder.run("BF.MADD", "f", *range(first, first + 100))
    recorder.run("BF.MADD", "usual", *range(400))
    recorder.each(
        """BF.INFO f; BF.EXISTS f 899; BF.MEXISTS f 1 none 500; BF.ADD f more; BF.INFO usual SIZE; TYPE f; GET f
        BF.RESERVE tiny 1e-30 5; BF.MADD tiny a b c d e f g; BF.INFO tiny; BF.RESERVE least 1e-19 5; BF.ADD least a
        BF.RESERVE less 9e-20 5; BF.RESERVE full 0.1 2 NONSCALING; BF.MADD full a b c d e f; BF.INFO full EXPANSION
        BF.RESERVE f 0.1 1; BF.RESERVE huge 0.01 1000000000; BF.RESERVE x 1 1; BF.RESERVE x 0.1 0; BF.RESERVE x y 1
        BF.RESERVE x 0.1 1 EXPANSION 32769; BF.RESERVE x 0.1 1 EXPANSION 32768; BF.RESERVE y 0.1 1 EXPANSION
        BF.RESERVE y 0.1 1 EXPANSION 2 NONSCALING; BF.INFO none; BF.INFO f x; BF.EXISTS none a; OBJECT ENCODING f
        SET text a; BF.ADD text a; BF.EXISTS text a; COPY f g; RENAME g h; PEXPIREAT h 7258118400000; BF.ADD h z"""
    )


def odd_values(recorder: Recorder) -> None:
    """Numbers, counts and options that the releases read differently, or by different methods."""
    draw = random.Random(1)
    edges = """1e-4951 1.8e-4951 1.9e-4951 3.6451995318824746e-4951 3.6451995318824747e-4951 4e-4951 1e-4950 -2e-4951
        0x1p-16446 0x1.8p-16446 0X1.ffffffffffffffffffffp-16446 0x1p-16445 0x0.8p-16444 1e-41 -1e-40 1e4932 1.2e4932
        9e4932 0x1p16383 0x1p16384 0e99999 0e-99999 infinity infinityx 0.000000000000000005 0x.1 1e 5."""
    numbers = edges.split() + [f"{draw.randrange(-(10**30), 10**30)}e{draw.randrange(-75, 20)}" for _ in range(60)]
    numbers += ["0." + "1" * 5_117, "0." + "1" * 5_118]
    for place, number in enumerate(numbers):
        recorder.together([["INCRBYFLOAT", f"n{place}", number], ["INCRBYFLOAT", f"n{place}", "0.1"]])
    recorder.each("PFADD runs a; PFADD other b c")
    for register in (b"\x33", b"\x34", b"\x3f"):
        recorder.run("SETRANGE", "runs", 16, register)
        recorder.run("PFADD", "runs", register)
    recorder.each("PFCOUNT runs; PFMERGE merged runs other; SET timed a EXAT 7258118400")
    recorder.run("SET", "timed", "b", "\N{KELVIN SIGN}EEPTTL")
    recorder.run("EXPIRE", "timed", 1, "x" * 300)
    recorder.run("GET", "timed")


def scans(recorder: Recorder) -> None:
    recorder.run(*many_keys(300, "common-prefix:"))
    recorder.run(*many_keys(700))
    for options in ("COUNT 30", "MATCH common-*7 COUNT 25", "TYPE string COUNT 5000"):
        cursor: Word = 0
        while (cursor := recorder.run("SCAN", cursor, *options.split()).items[0].text) != b"0":
            pass
    recorder.each(f"SCAN {(1 << 53) - 5}; KEYS k1?; KEYS *[5-6]9; COPY k1 k1 DB 1; RANDOMKEY; FLUSHDB; DBSIZE")
    recorder.run(*many_keys(1_200))
    recorder.together([["RANDOMKEY"]] * 3)
    recorder.each("RANDOMKEY; RANDOMKEY")
    recorder.run("DEL", *(f"k{number}" for number in range(199)))
    recorder.each("EXPIREAT k500 7258118400; FLUSHDB")


def reclaiming(recorder: Recorder) -> None:
    """Commands and ticks take turns in removing expired keys, and DBSIZE shows how many each has removed."""
    recorder.together([["SET", f"k{number:04}", "v", "PX", 1] for number in range(4_500)])
    time.sleep(0.002)
    recorder.together([["DBSIZE"], ["DEL", "k4499"], ["DBSIZE"], ["GET", "k4498"], ["APPEND", "k4497", "a"]])
    recorder.ask({"type": "delete", "key": "k4496"})
    while int(recorder.together([["DBSIZE"], many_keys(20, "other")])[0].text) > 21:
        pass
    recorder.ask({"type": "incr", "key": "k4495"})
    for milliseconds in (1, 2, 3):
        recorder.run("SET", "long", "x" * 9_000, "PX", milliseconds)
        time.sleep(milliseconds / 1_000)
        recorder.run("GET", "long")
    recorder.each("SET soon v PX 1")


def long_answers(recorder: Recorder) -> None:
    def read(length: int) -> list[Command]:
        value: Command = ["SET", "long", "x" * (MEBIBYTE - 100)]
        return [value, *[["GET", "long"]] * 8, ["SET", "rest", "y" * length], ["GETDEL", "rest"]]

    recorder.edge(read, 1, 2_000)
    recorder.together([*read(2_000), ["EXISTS", "rest"], ["SET", "after", 1]])
    recorder.each("EXISTS rest after; DEL long")


def long_values(recorder: Recorder) -> None:
    """Version 0.2 limits the bytes that an entry reads and writes. Later ones limit rereading long values."""

    long: Command = ["SET", "long", "x" * (MEBIBYTE - 11)]

    def spend(length: int) -> list[Command]:
        return [long, *[["STRLEN", "long"]] * 254, ["SET", "rest", "y" * length], ["STRLEN", "rest"], ["DBSIZE"]]

    def reread(count: int, length: int) -> list[Command]:
        copies: list[Command] = [["COPY", "long", number] for number in range(22)]
        rest: list[Command] = [["SET", "rest", "y" * length], ["COPY", "rest", "more"]]
        return [long, *copies, *rest, ["EXISTS", *range(22), "more", *["long"] * count]]

    if recorder.has_collections:
        recorder.edge(lambda count: reread(count, 600_000), 1, 600)
        recorder.edge(lambda length: reread(600, length), 1, 600_000)
    else:
        recorder.edge(spend, 1, 600_000)


def json_requests(recorder: Recorder) -> None:
    def put(key: str, value: object, **fields: object) -> JSON:
        return {"type": "put", "key": key, "value": value, **fields}

    values = ["text", "", 'é\n"\\\x01', "\ud800", 12, "12", -0.5, 2**70, None, True, [1, {"a": []}], {"b": "c"}]
    for number, value in enumerate(values):
        recorder.ask(put(f"k{number}", value))
        recorder.ask(put(f"k{number}", value, namespace="a\x00b", ttl=3e9, version=True))
        recorder.ask(put(f"k{number}", 1, if_value="12"))
        recorder.ask(put(f"k{number}", value, if_absent=True))
        recorder.ask({"type": "incr", "key": f"k{number}", "by": 5, "version": True})
        recorder.each(f"GET k{number}; OBJECT ENCODING k{number}")
    version = recorder.ask(put("v", 2**63 - 1, version=True))["version"]
    recorder.ask({"type": "incr", "key": "v"})
    for expected in (version + 1, version):
        recorder.ask({"type": "delete", "key": "v", "if_version": expected})
    recorder.ask({"type": "delete", "key": "k0"})
    batch = [put("a", 1), {"type": "incr", "key": "n", "by": -3}, {"type": "delete", "key": "k1"}]
    recorder.ask({"type": "batch", "ops": batch})
    recorder.ask({"type": "batch", "ops": [*batch, put("k2", 1, if_absent=True)]})
    recorder.ask({"type": "batch", "namespace": "many", "ops": [put(str(number), number) for number in range(1_000)]})
    with_watch(recorder)
    sessions(recorder)


def with_watch(recorder: Recorder) -> None:
    for changed in ("other", "a"):
        recorder.client.insist("WATCH", "a", "absent")
        recorder.ask({"type": "put", "key": changed, "value": 2})
        recorder.run("INCR", "guarded")


def sessions(recorder: Recorder) -> None:
    kept, closed = (recorder.ask({"type": "session"})["session"] for _ in range(2))
    for session in (kept, closed):
        for fields in ({"seq": 1}, {"seq": 1}, {"seq": 3}, {"seq": 2, "acked": 1}, {"seq": 1}):
            recorder.ask({"type": "incr", "key": "once", "session": session, **fields})
        recorder.ask({"type": "put", "key": "once", "value": 0, "if_absent": True, "session": session, "seq": 4})
        recorder.ask({"type": "put", "key": "plain", "value": 0, "session": session, "seq": 5})
    recorder.ask({"type": "session", "close": closed})
    recorder.ask({"type": "incr", "key": "once", "session": closed, "seq": 6})


SCENES = [
    large_mset,
    many_pfadds,
    bloom_filters,
    odd_values,
    scans,
    reclaiming,
    long_answers,
    long_values,
    json_requests,
]
