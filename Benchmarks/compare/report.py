"""Writes the results as a Markdown report, and as sections of the README and of Docs/reference/benchmarks.md."""
import json
import os
import shutil

import bounds
import packages

BEGIN, END = "<!-- benchmarks: written by make bench RECORD=1 -->", "<!-- end of benchmarks -->"
README, MANUAL, RESULTS = "README.md", "Docs/reference/benchmarks.md", "Benchmarks/results"
# The rows that the README quotes.
HEADLINES = ["synced-set", "synced-set-deep", "synced-get", "write-64", "write-512"]


def write(results, folder):
    """Writes all figures and the whole report into a folder."""
    save(results, folder)
    with open(os.path.join(folder, "compare.md"), "w") as file:
        file.write("\n".join(["# Side by side", "", *targets(results), *details(results)]) + "\n")


def record(results, repository):
    """Replaces the recorded run: its figures, and the sections of the documents that show them."""
    shutil.rmtree(os.path.join(repository, RESULTS), ignore_errors=True)
    save(results, os.path.join(repository, RESULTS))
    for document, lines in ((README, headline(results)), (MANUAL, targets(results))):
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
    """Formats a median with at least three significant digits."""
    median = summary["median"]
    digits = 0 if median >= 100 or isinstance(median, int) else 1 if median >= 10 else 2
    text = f"{median:,.{digits}f}{unit if unit.startswith('/') else ' ' + unit}".strip()
    if not with_spread or summary["count"] == 1:
        return text
    return f"{text} ({summary['min']:,.{digits}f} to {summary['max']:,.{digits}f})"


def kind_of_run(meta):
    """Only the default lengths, or greater ones, make a full run."""
    return "quick" if meta["quick"] or meta["repeats"] < 5 or meta["seconds"] < 2 else "full"


def setting(meta):
    versions = meta["versions"]
    again = f" These groups were measured in a second run: {', '.join(meta['again'])}." if meta["again"] else ""
    return [
        f"A {kind_of_run(meta)} run of {meta['minutes']:.1f} minutes on {meta['date']}, with {meta['repeats']} repeats "
        f"of {meta['seconds']:g} s.{again}",
        "",
        f"- Hardware: {versions['processor']}, {versions['cores']} cores for all servers and clients, "
        f"{versions['memory_gib']} GiB. Appending to a file and syncing it takes {versions['sync_ms']:.2f} ms on "
        f"{versions['file_system']}.",
        f"- Software: {versions['raftnode']}, {versions['etcd']}, "
        f"Redis {versions['redis'].split()[2].removeprefix('v=')}, {versions['system']}, {versions['kernel']}.",
    ]


def targets(results):
    """Returns the section for Docs/reference/benchmarks.md."""
    def cells(verdict):
        target = verdict.target
        limit = f"{target.sense} {target.limit:g}" if target.limit else "0"
        if not verdict.ours:
            return [target.title, "", "", "", limit, "not measured"]
        theirs = f"{target.peer}: {figure(verdict.theirs, target.unit)}" if target.peer else ""
        return [target.title, figure(verdict.ours, target.unit), theirs, f"{verdict.value:.2f}" if theirs else "",
                limit, "met" if verdict.is_met else "**missed**"]

    lines = [*setting(results["meta"]), ""]
    lines += table(["what", "raftnode", "compared with", "ratio", "target", "result"], map(cells, bounds.judge(results)))
    if results["survivors"]:
        lines += ["", *table(["failover", "errors at the surviving nodes", "longest pause"], (
            [failure["title"], told(failure["errors"]) or "none", figure(failure["pause_ms"], "ms")]
            for failure in results["survivors"]))]
    for failure in results["failures"]:
        lines += ["", f"**Not measured:** {failure['text']}"]
    return lines


def headline(results):
    """Returns the section for the README."""
    meta, verdicts = results["meta"], bounds.judge(results)
    lines = list(table(["three nodes, every write synced", "raftnode", "compared with", "ratio"], (
        [verdict.target.title.split(": ")[1], figure(verdict.ours, "/s", False),
         f"{verdict.target.peer}: {figure(verdict.theirs, '/s', False)}", f"{verdict.value:.2f}"]
        for verdict in verdicts if verdict.ours and verdict.target.id in HEADLINES)))
    failures = {failure["kind"]: failure for failure in results["survivors"]}
    lines += [""]
    if "kill" in failures and "stop" in failures:
        errors = sum(sum(failures[kind]["errors"].values()) for kind in ("kill", "stop"))
        killed, hung = (figure(failures[kind]["pause_ms"], "ms", False) for kind in ("kill", "stop"))
        lines += [f"The longest wait at the other nodes is {killed} when the leader is killed, and {hung} when it "
                  f"hangs, with {errors or 'no'} errors."]
    return lines + [
        f"These are medians of a {kind_of_run(meta)} run on {meta['versions']['cores']} cores "
        f"({meta['versions']['processor']}), which all servers and clients share. It meets "
        f"{sum(verdict.is_met for verdict in verdicts)} of [{len(verdicts)} targets]({MANUAL})."]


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
