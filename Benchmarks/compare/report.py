"""Writes the results as a Markdown report, charts, and sections of the README and of Docs/reference/benchmarks.md."""
import json
import os

import bounds
import packages
import plots

BEGIN, END = "<!-- benchmarks: written by make bench RECORD=1 -->", "<!-- end of benchmarks -->"


def write(results, folder, repository=None):
    """Writes everything into a folder. If a repository is given, also updates the sections in its documents."""
    os.makedirs(folder, exist_ok=True)
    judged = bounds.judge(results)
    results["bounds"] = [bound.json() for bound in judged]
    with open(os.path.join(folder, "compare.json"), "w") as file:
        json.dump(results, file, indent=1)
        file.write("\n")
    pictures = plots.draw(results)
    for name, picture in pictures.items():
        with open(os.path.join(folder, name), "w") as file:
            file.write(picture)
    with open(os.path.join(folder, "compare.md"), "w") as file:
        file.write(markdown(results, judged, pictures))
    if repository:
        update(os.path.join(repository, "README.md"),
               section(pictures, os.path.relpath(folder, repository)))
        update(os.path.join(repository, "Docs/reference/benchmarks.md"), targets(results, judged))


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


def digits_of(value):
    return 0 if value == 0 else 2 if value < 10 else 1 if value < 100 else 0


def value_of(bound):
    return f"{bound.value:,.{digits_of(bound.value)}f} {bound.unit}".strip()


def limit_of(bound):
    share = 1 / bound.limit if bound.limit else 0
    text = f"1/{share:.0f}" if not bound.is_least and share > 1 and abs(share - round(share)) < 1e-9 else f"{bound.limit:g}"
    return f"{'at least' if bound.is_least else 'at most'} {text} {bound.unit}".strip()


def setting(results):
    meta = results["meta"]
    versions = meta["versions"]
    return (
        f"{meta['date']}: {versions['processor']}, {versions['cores']} cores, {versions['system']}, "
        f"{versions['kernel']}; {versions['raftnode']}, {versions['etcd']}, "
        f"{' '.join(versions['redis'].split()[:3])}. {meta['repeats']} repeats of {meta['seconds']:g} s, "
        "the load generator on the same machine.")


def markdown(results, judged, pictures):
    lines = ["# Side by side", "", setting(results), ""]
    lines += ["What each row means, and how it is measured: [Docs/reference/benchmarks.md](../../Docs/reference/benchmarks.md).", ""]
    for failure in results["failures"]:
        lines += [f"**Not measured:** {failure}", ""]
    lines += [f"![{name}]({name})" for name in pictures]
    lines += ["", "## Targets", "", *bound_table(judged)]
    for title, figure, digits in (
            ("Throughput, requests per second", "throughput", 0), ("Latency, median, ms", "p50_ms", 2),
            ("Latency, p99, ms", "p99_ms", 2), ("Latency, p99.9, ms", "p999_ms", 2),
            ("Processor seconds of all nodes for a million requests", "nodes_cpu_per_million", 1)):
        lines += ["", f"## {title}", ""]
        lines += comparison(results["rows"], figure, digits)
    lines += ["", "## Failover: clients of surviving nodes", ""]
    lines += table(["what happens to the leader", "errors", "longest pause, ms"], (
        [failure["title"], told(failure["errors"]) or "none", spread(failure["pause_ms"])]
        for failure in results["survivors"]))
    lines += ["", "## Failover: longest time without a write, ms", ""]
    lines += table(["what happens to the leader", "raftnode", "etcd"], (
        [failure["title"], *(gap(failure["systems"][system]) for system in ("raftnode", "etcd"))]
        for failure in results["failover"]))
    lines += ["", "## Memory, start, recovery", ""]
    lines += table(
        ["system", "keys", "peak memory of a node, MB", "filled in, s", "there again after a kill of all nodes, s"],
        ([system, f"{found['keys']:,}", f"{found['peak_megabytes']:,.0f}", f"{found['fill_seconds']:.1f}",
          f"{found['recovery_seconds']:.2f}" if "recovery_seconds" in found else "does not apply"]
         for system, found in results["memory"].items()))
    lines += [""] + [f"From start to the first write, {system}: {spread(found, 2)} s.  "
                     for system, found in results["start"].items()]
    lines += ["", "## Alternating pipelines, a slow disk, encryption", "", *relations(results["conditions"])]
    lines += ["", "## How cost grows", "", *relations(results["scaling"])]
    lines += ["", "## Allocations on the leader, for each request", ""]
    lines += table(["store", "workload", "allocations"], (
        [row["store"], row["title"], f"{row['per_request']:.2f}"] for row in results["allocations"]))
    lines += ["", "Every call of `malloc` and its kin in the leader's process counts: the database's threads, "
              "heartbeats, and answers to the followers included."]
    lines += cross_check(results) + errors(results["rows"])
    return "\n".join(lines) + "\n"


def bound_table(judged):
    return table(["what", "measured", "target", ""], (
        [bound.title, value_of(bound), limit_of(bound), "met" if bound.is_met else "**missed**"] for bound in judged))


def relations(rows):
    """Returns a table that compares pairs of workloads on raftnode."""
    def cells(row):
        digits = 2 if row["unit"] == "ms" else 0
        target = "none" if row["bound"] is None else f"{row['sense']} {row['bound']:g}"
        return [row["title"], *(f"{spread(row[side], digits)} {row['unit']}" for side in ("more", "base")),
                f"{row['ratio']:.2f}", target, row["note"] or ""]

    return table(["what", "measured", "beside", "ratio", "target", "note"], map(cells, rows))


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


def cross_check(results):
    check = results.get("cross_check")
    if not check:
        return []
    return ["", "## The load generator beside redis-benchmark", ""] + list(table(
        ["workload on one Redis", "raftnode bench, requests/s", "redis-benchmark, requests/s"],
        ([row["title"], f"{row['ours']:,.0f}", f"{row['theirs']:,.0f}"] for row in check)))


def errors(rows):
    found = [
        [row["title"], system, told(values["errors"])]
        for row in rows for system, values in row["systems"].items() if values["errors"]]
    if not found:
        return ["", "No request failed in any of the rows of throughput."]
    return ["", "## Requests that failed", ""] + list(table(["workload", "system", "errors"], found))


def section(pictures, folder):
    """Returns the section for the README."""
    picture = f"![Longest time without a write when the leader fails]({folder}/failover.svg)"
    return "\n".join([BEGIN, *([picture] if "failover.svg" in pictures else []), END])


def targets(results, judged):
    """Returns the section for Docs/reference/benchmarks.md."""
    return "\n".join([BEGIN, "", setting(results), "", *bound_table(judged), "", END])


def update(document, text):
    with open(document) as file:
        before = file.read()
    if BEGIN not in before or END not in before:
        raise packages.Missing(f"{document} has no lines '{BEGIN}' and '{END}'")
    head, rest = before.split(BEGIN, 1)
    with open(document, "w") as file:
        file.write(head + text + rest.split(END, 1)[1])
