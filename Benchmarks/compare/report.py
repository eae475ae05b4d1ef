"""Writes the results as a Markdown report, and as sections of the README and of Docs/reference/benchmarks.md."""
import json
import os

import bounds
import packages

BEGIN, END = "<!-- benchmarks: written by make bench RECORD=1 -->", "<!-- end of benchmarks -->"
README, MANUAL, RESULTS = "README.md", "Docs/reference/benchmarks.md", "Benchmarks/results"
FULL_REPEATS, FULL_SECONDS = 5, 1.0
# The rows that the README quotes, in words that need no manual.
HEADLINES = {
    "synced-set-1": "writes, from 1 client",
    "synced-set": "writes, from 50 clients",
    "synced-set-deep": "writes, from 50 clients that each send 32 at a time",
    "synced-get": "reads, from 50 clients",
    "write-64": "writes, from 64 clients",
    "write-512": "writes, from 512 clients",
}
COLUMNS = ["raftnode", "compared with", "ratio"]
PEERS = {"synced Redis": "one Redis server", "etcd": "three etcd servers"}


def write(results, folder):
    """Writes all figures and the whole report into a folder."""
    save(results, folder)
    with open(os.path.join(folder, "compare.md"), "w") as file:
        file.write("\n".join(["# Side by side", "", *targets(results), *details(results)]) + "\n")


def record(results, repository):
    """Replaces the recorded run: its figures, and the sections of the documents that show them."""
    save(results, os.path.join(repository, RESULTS))
    for document, lines in ((README, headline(results)), (MANUAL, manual(results))):
        head, tail = around_section(os.path.join(repository, document))
        with open(os.path.join(repository, document), "w") as file:
            file.write(head + "\n".join([BEGIN, "", *lines, "", END]) + tail)


def check_documents(repository):
    for document in (README, MANUAL):
        around_section(os.path.join(repository, document))


def save(results, folder):
    os.makedirs(folder, exist_ok=True)
    with open(os.path.join(folder, "compare.json"), "w") as file:
        json.dump(results, file, indent=1)
        file.write("\n")


def table(head, lines):
    yield "| " + " | ".join(head) + " |"
    yield "|" + "---|" * len(head)
    for line in lines:
        yield "| " + " | ".join(str(cell) for cell in line) + " |"


def spread(figure, digits=0):
    """Formats a median with its minimum and maximum."""
    if not figure:
        return "none"
    return f"{figure['median']:,.{digits}f} ({figure['min']:,.{digits}f} to {figure['max']:,.{digits}f})"


def gap(figure):
    note = f"; {figure['unended']} of {figure['count']} had not ended" if figure["unended"] else ""
    return spread(figure) + note


def figure(summary, unit="", with_spread=True):
    """Formats a median in whole milliseconds, or else with at least three significant digits."""
    median = summary["median"]
    digits = 0 if median >= (1 if unit == "ms" else 100) or isinstance(median, int) else 1 if median >= 10 else 2
    text = f"{median:,.{digits}f}{unit if unit.startswith('/') else ' ' + unit}".strip()
    if not with_spread or summary["count"] == 1:
        return text
    return f"{text} ({summary['min']:,.{digits}f} to {summary['max']:,.{digits}f})"


def kind_of_run(results):
    """Only all rows, with the default lengths or greater ones, make a full run."""
    meta = results["meta"]
    if not all(verdict.ours for verdict in bounds.judge(results, bounds.ALL)):
        return "partial"
    return "quick" if meta["quick"] or meta["repeats"] < FULL_REPEATS or meta["seconds"] < FULL_SECONDS else "full"


def setting(results):
    meta = results["meta"]
    versions = meta["versions"]
    again = f" These groups were measured in a second run: {', '.join(meta['again'])}." if meta["again"] else ""
    return [
        f"A {kind_of_run(results)} run of {meta['minutes']:.1f} minutes on {meta['date']}. Each side of a row had "
        f"{meta['repeats']} rounds of about {meta['seconds']:g} s.{again}",
        "",
        f"- Hardware: {versions['processor']}, {versions['cores']} cores for all servers and clients, "
        f"{versions['memory_gib']} GiB. Appending to a file and syncing it takes {versions['sync_ms']:.2f} ms on "
        f"{versions['file_system']}.",
        f"- Software: {versions['raftnode']}, {versions['etcd']}, "
        f"Redis {versions['redis'].split()[2].removeprefix('v=')}, {versions['system']}, {versions['kernel']}.",
    ]


def limit(target: bounds.Target) -> str:
    return f"{target.sense} {target.limit:.2g}"


def outcome(verdict: bounds.Verdict) -> str:
    if not verdict.ours:
        return "not measured"
    return "met" if verdict.is_met else "**missed**" + ", within the spread" * verdict.is_within_spread


def compared(verdict: bounds.Verdict) -> list[str]:
    target = verdict.target
    if not verdict.ours:
        return [target.title, "not measured", "", ""]
    return [target.title, figure(verdict.ours, target.unit), f"{target.peer}: {figure(verdict.theirs, target.unit)}",
            f"{verdict.value:.2f}"]


def errors_of(verdict: bounds.Verdict) -> str:
    if not verdict.ours:
        return ""
    ours, theirs = (told(side["errors"]) or "none" for side in (verdict.ours, verdict.theirs))
    return "none" if ours == theirs == "none" else f"{ours}; {verdict.target.peer}: {theirs}"


def unmeasured(results: dict) -> list[str]:
    return [line for failure in results["failures"] for line in ("", f"**Not measured:** {failure['text']}")]


def manual(results: dict) -> list[str]:
    """Returns the section for Docs/reference/benchmarks.md: all figures, with a table for each setup."""
    setups: dict[str, list[list[str]]] = {}
    for title, *cells in map(compared, bounds.judge(results, bounds.TARGETS + bounds.COMPARISONS)):
        setup, work = title.split(": ", 1)
        setups.setdefault(setup, []).append([work, *cells])
    lines = setting(results)
    for setup, rows in setups.items():
        lines += ["", *table([setup, *COLUMNS], rows)]
    lines += ["", *table(["longest pause of a failover", *COLUMNS, "errors"], (
        [*compared(verdict), errors_of(verdict)] for verdict in bounds.judge(results, bounds.FAILOVERS)))]
    return lines + unmeasured(results)


def targets(results):
    """Returns the section of the report that judges the figures."""
    lines = [*setting(results), ""]
    lines += table(["with a target", *COLUMNS, "target", "result"], (
        [*compared(verdict), limit(verdict.target), outcome(verdict)]
        for verdict in bounds.judge(results, bounds.TARGETS)))
    lines += ["", *table(["without a target", *COLUMNS], map(compared, bounds.judge(results, bounds.COMPARISONS)))]
    lines += ["", *table(["longest pause of a failover", *COLUMNS, "errors", "no errors, and no slower"], (
        [*compared(verdict), errors_of(verdict), outcome(verdict)]
        for verdict in bounds.judge(results, bounds.FAILOVERS)))]
    return lines + unmeasured(results)


def headline(results):
    """Returns the section for the README."""
    meta = results["meta"]
    found = {verdict.target.id: verdict for verdict in bounds.judge(results, bounds.ALL) if verdict.ours}
    lines = [
        "Three nodes serve an application that logs in with [the role `write`](Docs/operating/security.md#users). Every",
        "server here puts a write on disk before it answers. Redis keeps one copy of the data, and the others keep three.",
        "",
        *table(["requests per second", "raftnode", "compared with"], (
            [title, figure(found[row].ours, "", False),
             f"{PEERS[found[row].target.peer]}: {figure(found[row].theirs, '', False)}"]
            for row, title in HEADLINES.items() if row in found)),
        ""]
    if "failover-kill" in found and "failover-stop" in found:
        pauses = [found[row].ours for row in ("failover-kill", "failover-stop")]
        killed, hung = (figure(pause, "ms", False) for pause in pauses)
        errors = "some" if any(pause["errors"] for pause in pauses) else "no"
        lines += [f"Clients of the other nodes wait {killed} when the leading node crashes, and {hung} when it hangs. "
                  f"They get {errors} errors."]
    return lines + [
        f"The figures are medians of short rounds on one machine with {meta['versions']['cores']} cores "
        f"({meta['versions']['processor']}), which all servers and clients share."]


def details(results):
    """Returns the sections without targets, as far as they were measured."""
    sections = {
        title: comparison(results["rows"], name, digits) for title, name, digits in (
            ("Throughput, requests per second", "throughput", 0), ("Latency, median, ms", "p50_ms", 2),
            ("Latency, p99, ms", "p99_ms", 2), ("Latency, p99.9, ms", "p999_ms", 2),
            ("Processor seconds of all nodes for a million requests", "nodes_cpu_per_million", 1))}
    sections["Requests that failed"] = table(["workload", "system", "errors"], (
        [row["title"], system, told(values["errors"])]
        for row in results["rows"] for system, values in row["systems"].items() if values["errors"]))
    sections["Failover: longest time without a write, ms"] = table(["what happens to the leader", "raftnode", "etcd"], (
        [failure["title"], *(gap(failure["systems"][system]) for system in ("raftnode", "etcd"))]
        for failure in results["outage"]))
    sections["Memory and recovery"] = table(
        ["system", "keys", "peak memory of a node, MB", "filled in, s", "there again after a kill of all nodes, s"],
        ([system, f"{found['keys']:,}", f"{found['peak_megabytes']:,.0f}", f"{found['fill_seconds']:.1f}",
          f"{found['recovery_seconds']:.2f}" if "recovery_seconds" in found else "does not apply"]
         for system, found in results["recovery"].items()))
    sections["From start to the first write"] = table(
        ["system", "seconds"], ([system, spread(found, 2)] for system, found in results["start"].items()))
    sections["Alternating pipelines, a slow disk, encryption"] = relations(results["conditions"])
    sections["How cost grows"] = relations(results["scaling"])
    for title, lines in sections.items():
        lines = list(lines)
        if len(lines) > 2:
            yield from ["", f"## {title}", "", *lines]


def relations(rows):
    """Returns a table that compares pairs of workloads on raftnode."""
    def cells(row):
        digits = 2 if row["unit"] == "ms" else 0
        return [row["title"], *(f"{spread(row[side], digits)} {row['unit']}" for side in ("more", "base")),
                f"{row['ratio']:.2f}", row["note"] or ""]

    return table(["what", "measured", "beside", "ratio", "note"], map(cells, rows))


def told(errors):
    return ", ".join(f"{count} {code}" for code, count in errors.items())


def comparison(rows, figure, digits):
    def cells():
        for row in rows:
            (ours, our), (peer, their) = row["systems"].items()
            ratio = ""
            if our[figure] and their[figure] and their[figure]["median"]:
                ratio = f"{our[figure]['median'] / their[figure]['median']:.2f}"
            yield [row["title"], spread(our[figure], digits), peer, spread(their[figure], digits), ratio]

    return table(["workload", "raftnode", "beside", "", "ratio"], cells())


def around_section(document):
    """Returns the text before and after a document's generated section."""
    with open(document) as file:
        head, _, rest = file.read().partition(BEGIN)
    if END not in rest:
        raise packages.Missing(f"{document} has no lines '{BEGIN}' and '{END}'")
    return head, rest.split(END, 1)[1]
