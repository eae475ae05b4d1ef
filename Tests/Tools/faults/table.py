"""The faults, in the order in which they are injected."""

import os
import shutil

import places
import volumes
from cases import Case, changed, damaged, injected, injected_at_start, killed_at, lied, torn

PLACES = ["beginning", "middle", "end"]
HURTS = [
    *((f"flipped bit, {place}", lambda path, place=place: volumes.flip(path, place)) for place in PLACES),
    ("cut to half", volumes.cut_half), ("cut by 5 bytes", volumes.cut_few), ("emptied", volumes.empty),
    ("removed", os.remove),
]
SEGMENTS, DRAFTS = "consensus/*.segment", "consensus/*.segment.new"
CHUNKS = "snapshots/*.chunks"


def make_cases(bench):
    old = bench and bench.old
    return [
        *segments_while_running(bench), *segments_at_start(bench), *segment_tails(bench), *segment_damages(bench),
        *moves(old), *while_running(bench), *at_first_start(bench), *at_later_start(old), *lies(bench),
        *tails(old), *damages(old), *young(old), *folders(bench), *places.make_cases(bench), *store_log(bench and bench.log),
    ]


def store_log(bench):
    """The same log, with snapshots in place of a database."""
    cases = [
        *segments_while_running(bench), *segments_at_start(bench), *segment_tails(bench), *snapshots(bench),
        lied(bench, "syncs were lies, then a power failure", ["consensus", "snapshots"]),
        *(killed_at(bench, milliseconds) for milliseconds in [5, 10, 20, 40, 80, 160]),
    ]
    return [Case(f"store log: {case.name}", case.run) for case in cases]


def snapshots(bench):
    """The large writes make the log outgrow the data, so that the node takes a snapshot."""
    for call, pattern, error in [
        ("open", CHUNKS, "EMFILE"), ("write", CHUNKS, "EIO"), ("write", CHUNKS, "ENOSPC"), ("write", CHUNKS, "short"),
        ("write", CHUNKS, "kill"), ("sync", CHUNKS, "EIO"), ("sync", CHUNKS, "kill"), ("sync", "snapshots", "EIO"),
        ("sync", "snapshots", "kill"), ("unlink", CHUNKS, "EIO"), ("unlink", CHUNKS, "kill"),
    ]:
        yield injected(
            bench, f"snapshots: {call} of {pattern} fails, {error}", f"{call}:{pattern}:1:{error}:0",
            names=["snapshots"], large=24, may_survive=error in ("ENOSPC", "short"))
    for call, error in [("open", "EACCES"), ("read", "EIO")]:
        yield injected_at_start(
            bench, f"snapshots: {call} fails at the start, {error}", f"{call}:{CHUNKS}:1:{error}:0", names=[".chunks"])
    for words, hurt in HURTS:
        yield damaged(bench, f"snapshots: {words}", hurt, CHUNKS, names=["snapshot"])
    yield changed(bench, "snapshots: the whole folder removed", lambda volume: shutil.rmtree(f"{volume}/snapshots"))


def segments_while_running(bench):
    for call, error, times in [
        ("write", "EIO", 0), ("write", "EIO", 1), ("write", "ENOSPC", 0), ("write", "short", 0), ("write", "kill", 0),
        ("sync", "EIO", 0), ("sync", "EIO", 1), ("sync", "ENOSPC", 0), ("sync", "kill", 0),
    ]:
        yield injected(
            bench, f"segments: {'one' if times else 'each'} {call} fails, {error}",
            f"{call}:{SEGMENTS}:9:{error}:{times}", names=[".segment"])
    for call, pattern, error in [
        ("open", DRAFTS, "EMFILE"), ("write", DRAFTS, "short"), ("sync", DRAFTS, "EIO"), ("sync", DRAFTS, "kill"),
        ("rename", SEGMENTS, "EIO"), ("sync", "consensus", "EIO"), ("sync", "consensus", "kill"),
    ]:
        yield injected(
            bench, f"segments: the next one is begun, and {call} of {pattern} fails, {error}",
            f"{call}:{pattern}:1:{error}:0", names=["consensus"], large=12)
    for error in ["EIO", "kill"]:
        yield injected(
            bench, f"segments: an old one cannot be removed, {error}", f"unlink:{SEGMENTS}:2:{error}:0",
            names=[".segment"], large=100)


def segments_at_start(bench):
    for call, error in [("open", "EACCES"), ("read", "EIO"), ("write", "EIO"), ("sync", "EIO")]:
        yield injected_at_start(
            bench, f"segments: {call} fails at the start, {error}", f"{call}:{SEGMENTS}:1:{error}:0", names=[".segment"])


def segment_tails(bench):
    """A power failure while a segment is being written. Any of the unsynced sectors may survive."""
    for words, lost in [
        ("all sectors", slice(None)), ("the first sector", slice(1)), ("the second sector", slice(1, 2)),
        ("the last sector", slice(-1, None)), ("every other sector", slice(1, None, 2)),
    ]:
        yield torn(
            bench, f"segments: a power failure during a write loses {words}",
            lambda path, synced, lost=lost: volumes.lose_sectors(path, synced, lost), SEGMENTS)


def segment_damages(bench):
    hurts = [
        *HURTS, ("zeros in the middle", lambda path: volumes.blank_sector(path, 0.5)),
        ("zeros in the last sector", lambda path: volumes.blank_sector(path, 1)),
        ("noise at its end", volumes.append_noise),
    ]
    for pick in [volumes.oldest, volumes.newest]:
        for words, hurt in hurts:
            yield damaged(bench, f"segments: the {pick.__name__}: {words}", hurt, SEGMENTS, pick=pick)
    yield changed(
        bench, "segments: VOLUME says format 1",
        lambda volume: volumes.write(volume, "VOLUME", "raftnode volume, format 1\n"), names=["VOLUME/VOLUME"])


def moves(bench):
    """A node that moves its log from RocksDB into segments."""
    for call, pattern, count, errors in [
        ("sync", DRAFTS, 1, ["kill"]), ("write", SEGMENTS, 2, ["kill", "short"]), ("sync", SEGMENTS, 1, ["kill", "EIO"]),
        ("rename", SEGMENTS, 2, ["kill"]), ("write", "VOLUME.new", 1, ["kill", "ENOSPC"]),
        ("rename", "VOLUME", 1, ["kill", "EIO"]), ("unlink", "consensus/CURRENT", 1, ["kill", "EIO"]),
        ("unlink", "consensus/IDENTITY", 1, ["kill"]),
    ]:
        for error in errors:
            yield injected(
                bench, f"move: the {ordinal(count)} {call} of {pattern} fails, {error}",
                f"{call}:{pattern}:{count}:{error}:0", names=[pattern.split("*")[0].removesuffix(".new")], is_moving=True,
                may_survive=pattern == SEGMENTS)


def while_running(bench):
    """Calls that fail while a client writes to the node."""
    yield from tables_while_running(bench, "data-1")
    yield injected(
        bench, "data-1: a file that is done with cannot be removed, EIO", "unlink:data-1/*:1:EIO:0", may_survive=True)


def tables_while_running(bench, database):
    """The files that are written when a database's memory is full."""
    table, manifest = f"{database}/*.sst", f"{database}/MANIFEST-*"
    for call, error in [("open", "EMFILE"), ("write", "EIO"), ("write", "ENOSPC"), ("write", "short"), ("sync", "EIO")]:
        yield injected(
            bench, f"{database}: {call} of a table fails, {error}", f"{call}:{table}:1:{error}:0", names=[".sst"])
    yield injected(bench, f"{database}: one sync of a table fails, EIO", f"sync:{table}:1:EIO:1", names=[".sst"])
    for call, error in [("write", "EIO"), ("write", "short"), ("sync", "EIO"), ("sync", "ENOSPC")]:
        yield injected(
            bench, f"{database}: {call} of the manifest fails, {error}", f"{call}:{manifest}:1:{error}:0",
            names=["MANIFEST"])
    yield injected(bench, f"{database}: a sync of the folder fails, EIO", f"sync:{database}:1:EIO:0", names=[database])
    yield injected(bench, f"{database}: killed before a sync of a table", f"sync:{table}:1:kill:0")
    yield injected(bench, f"{database}: killed before a sync of the manifest", f"sync:{manifest}:1:kill:0")


def at_first_start(bench):
    """A new node in an empty folder."""
    faults = [
        ("the folder cannot be made, ENOSPC", "mkdir:*:1:ENOSPC:0", ""),
        ("the lock cannot be made, EACCES", "open:LOCK:1:EACCES:0", "LOCK"),
        ("the mark cannot be made, EMFILE", "open:VOLUME.new:1:EMFILE:0", "VOLUME"),
        ("the mark cannot be written, EIO", "write:VOLUME.new:1:EIO:0", "VOLUME"),
        ("the mark is written by half, then ENOSPC", "write:VOLUME.new:1:short:0", "VOLUME"),
        ("the mark cannot be synced, EIO", "sync:VOLUME.new:1:EIO:0", "VOLUME"),
        ("the mark cannot be renamed, EIO", "rename:VOLUME:1:EIO:0", "VOLUME"),
        ("consensus cannot be made, ENOSPC", "mkdir:consensus:1:ENOSPC:0", "consensus"),
        ("consensus: write of the first segment fails, ENOSPC", f"write:{DRAFTS}:1:ENOSPC:0", "consensus"),
        ("consensus: sync of the first segment fails, EIO", f"sync:{DRAFTS}:1:EIO:0", "consensus"),
        ("consensus: the first segment cannot be renamed, EIO", f"rename:{SEGMENTS}:1:EIO:0", "consensus"),
        ("consensus: sync of the folder fails, EIO", "sync:consensus:1:EIO:0", "consensus"),
    ]
    for database in ["snapshots", "data-1"]:
        faults += [
            (f"{database} cannot be made, ENOSPC", f"mkdir:{database}:1:ENOSPC:0", database),
            (f"{database}: write of the manifest fails, ENOSPC", f"write:{database}/MANIFEST-*:1:ENOSPC:0", database),
            (f"{database}: sync of the manifest fails, EIO", f"sync:{database}/MANIFEST-*:1:EIO:0", database),
            (f"{database}: CURRENT cannot be renamed, EIO", f"rename:{database}/CURRENT:1:EIO:0", database),
            (f"{database}: sync of the folder fails, EIO", f"sync:{database}:1:EIO:0", database),
        ]
    for words, fault, name in faults:
        yield injected(bench, f"first start: {words}", fault, is_prepared=False, names=[name] if name else ())
    kills = [("mkdir", "*", [1, 2, 3]), ("open", "*", [1, 3, 10, 30, 60]), ("write", "*", [1, 2, 4, 8, 16]),
             ("sync", "*", [1, 2, 3, 5, 8, 12]), ("rename", "*", [1, 2, 4])]
    for call, pattern, counts in kills:
        for count in counts:
            yield injected(
                bench, f"first start: killed before the {ordinal(count)} {call}", f"{call}:{pattern}:{count}:kill:0",
                is_prepared=False)


    for milliseconds in [5, 10, 20, 40, 80, 160]:
        yield killed_at(bench, milliseconds)


def ordinal(count):
    return f"{count}" + {1: "st", 2: "nd", 3: "rd"}.get(count, "th")


def at_later_start(bench):
    """A node with data."""
    for name in ["VOLUME", "consensus/CURRENT", "consensus/MANIFEST-*", "consensus/*.log", "consensus/*.sst",
                 "snapshots/CURRENT", "snapshots/MANIFEST-*", "data-1/CURRENT", "data-1/MANIFEST-*", "data-1/*.sst"]:
        yield injected_at_start(
            bench, f"start: {name} cannot be read, EIO", f"read:{name}:1:EIO:0", names=[name.split("*")[0]])
    yield injected_at_start(
        bench, "a table of data-1 cannot be read later, EIO", "read:data-1/*.sst:40:EIO:0", names=["data-1/"])
    for name in ["LOCK", "VOLUME", "consensus/CURRENT", "consensus/*.sst", "data-1/*.sst"]:
        yield injected_at_start(
            bench, f"start: {name} cannot be opened, EACCES", f"open:{name}:1:EACCES:0", names=[name.split("*")[0]])
    yield injected_at_start(bench, "start: no more files can be opened, EMFILE", "open:*:20:EMFILE:0", names=["VOLUME/"])
    for database in ["consensus", "snapshots", "data-1"]:
        yield injected_at_start(
            bench, f"start: {database}: CURRENT cannot be renamed, EIO", f"rename:{database}/CURRENT:1:EIO:0",
            names=[database])
        yield injected_at_start(
            bench, f"start: {database}: the new manifest cannot be written, ENOSPC",
            f"write:{database}/MANIFEST-*:1:ENOSPC:0", names=[database])


def lies(bench):
    """Syncs that did nothing, revealed by a power failure. The node can't detect this earlier."""
    yield lied(bench, "syncs were lies, then a power failure", ["consensus", "snapshots", "data-1"])
    yield lied(bench, "syncs were lies at the first start, then a power failure", None, is_prepared=False)
    yield lied(bench, "syncs of consensus were lies, then a power failure", ["consensus"])
    yield lied(bench, "syncs of data-1 were lies, then a power failure", ["data-1"])
    yield lied(bench, "syncs of consensus and snapshots were lies, then a power failure", ["consensus", "snapshots"])


def damages(bench):
    """Files of a killed node."""
    hurts = HURTS
    for database in ["consensus", "data-1"]:
        for kind in (["*.log"] if database == "consensus" else []) + ["*.sst", "MANIFEST-*", "CURRENT"]:
            for words, hurt in hurts:
                # RocksDB records the name of its log nowhere, so the node can only say what kind of file is missing.
                names = [f"{database}/{kind}"] if (kind, words) == ("*.log", "removed") else None
                yield damaged(bench, f"{database}/{kind}: {words}", hurt, f"{database}/{kind}", names=names)
        for kind in ["OPTIONS-*", "IDENTITY"]:
            for words, hurt in hurts[1:2] + hurts[5:]:
                yield damaged(bench, f"{database}/{kind}: {words}", hurt, f"{database}/{kind}")
    for kind in ["MANIFEST-*", "CURRENT"]:
        for words, hurt in hurts[1:2] + hurts[5:]:
            yield damaged(bench, f"snapshots/{kind}: {words}", hurt, f"snapshots/{kind}")
    for words, hurt in hurts:
        yield damaged(bench, f"VOLUME: {words}", hurt, "VOLUME", names=["VOLUME/VOLUME", "file VOLUME"])
    for words, hurt in hurts[5:]:
        yield damaged(bench, f"LOCK: {words}", hurt, "LOCK")
    for words, hurt in [("half a record at its end", volumes.append_torn), ("zeros at its end", volumes.append_zeros)]:
        yield damaged(bench, f"consensus/*.log: {words}", hurt, "consensus/*.log")
    yield damaged(bench, "consensus/*.log: noise at its end", volumes.append_noise, "consensus/*.log")


def young(bench):
    """Files of a node whose log hasn't been compacted yet."""
    for kind in ["consensus/MANIFEST-*", "data-1/MANIFEST-*", "data-1/*.sst"]:
        yield damaged(bench, f"a young volume: {kind}: cut to half", volumes.cut_half, kind, is_young=True)


def tails(bench):
    """A power failure while the log is being written. Part of the unsynced data survives."""
    for part, words in [(0.0, "nothing"), (0.1, "a tenth"), (0.5, "half"), (0.9995, "almost everything")]:
        yield torn(
            bench, f"power failure during a write to the log: {words} of it is there",
            lambda path, synced, part=part: volumes.cut_record(path, synced, part))
        yield torn(
            bench, f"power failure during a write to the log: {words} of it is there, and zeros for the rest",
            lambda path, synced, part=part: volumes.blank_record(path, synced, part))


def folders(bench):
    """Folders with the wrong contents or type."""
    for database in ["consensus", "snapshots", "data-1"]:
        yield changed(
            bench, f"{database}: the whole folder removed",
            lambda volume, database=database: shutil.rmtree(f"{volume}/{database}"))
        yield changed(
            bench, f"{database}: the whole folder emptied",
            lambda volume, database=database: volumes.empty_folder(f"{volume}/{database}"))
    yield changed(
        bench and bench.old, "consensus: all tables removed",
        lambda volume: volumes.remove_all(volume, "consensus/*.sst"), names=["consensus"])
    yield changed(
        bench, "data-1: all tables removed", lambda volume: volumes.remove_all(volume, "data-1/*.sst"),
        names=["data-1"])
    yield changed(
        bench, "VOLUME says format 9", lambda volume: volumes.write(volume, "VOLUME", "raftnode volume, format 9\n"),
        names=["format 9"])
    yield changed(bench, "consensus and data-1 exchanged", volumes.exchange)
