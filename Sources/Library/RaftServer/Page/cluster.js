// The views of the whole cluster: its health, its nodes and its backups.

// The latest answers of `/health` and `/charts`, and the time span that the viewer has chosen.
let health, past, minutes;

function verdictOf({ ready, reason, status, verdict: { healthy, problems, summary } }) {
  const outage = problems.find(problem => problem.code === "no_quorum");
  if (outage) {
    // The missing leader and members are the same news. Any other problem may be its cause.
    const others = problems.filter(problem => !["no_quorum", "no_leader", "no_answer"].includes(problem.code));
    return { tone: "bad", word: "No majority", text: "The cluster has no majority.", problems: [outage, ...others], summary: "" };
  }
  if (!ready) return { tone: "bad", word: "Not ready", text: `${status.addr} is not ready: ${reason}.`, problems, summary };
  if (healthy) return { tone: "good", word: "Healthy", text: "The cluster is healthy.", problems, summary };
  const word = plural(problems.length, "problem");
  return { tone: "bad", word, text: `The cluster has ${word}.`, problems, summary };
}
function stateOf(member, status) {
  if (member.withdrawn) return "serves no clients";
  if (member.stopped) return `stopped: ${member.stopped.reason}`;
  if (!member.reachable) return "not reachable";
  return member.addr === status.leader ? "leader" : member.role === "voter" ? "follower" : member.overdue_ms == null ? "learner" : "standby";
}
const membersOf = status => status.members.toSorted((one, other) => one.addr < other.addr ? -1 : 1).map(member => ({
  ...member, ...member.id === status.id ? { traffic: status.traffic, disk: status.disk } : member.reachable ? {} : { traffic: null },
  lag: !member.reachable ? null : member.addr === status.leader ? 0 : member.lag,
}));
const lagText = ms => ms == null ? "unknown" : `${(Math.ceil(ms / 100) / 10).toFixed(1)}\xa0s`;
function siteHead(site, members, columns) {
  const reachable = members.filter(member => member.reachable).length, isActive = site.role === "active";
  const isLate = site.lag_ms == null || site.lag_ms > (site.max_lag_ms ?? Infinity);
  return make("tr.site", make("th", { colspan: columns, scope: "rowgroup" }, make("b", site.name),
    badge(site.role, isActive ? "change" : "plain"),
    !isActive && badge(`lag ${lagText(site.lag_ms)}${site.max_lag_ms ? ` of at most ${lagText(site.max_lag_ms)}` : ""}`, isLate ? "warning" : "good"),
    site.may_fail_over && badge("can take over", "good"),
    badge(`${reachable} of ${members.length} reachable`, reachable < members.length ? "bad" : "plain")));
}
function memberTable(members, status) {
  const heads = ["Node", "State", ">Behind", ">Writes/s", ">Reads/s", ">Write p99", ">Read p99", ">Processor", ">Memory", ">Disk free", ">Clock"];
  const row = member => {
    const { addr, reachable, traffic, disk, clock_ms } = member;
    const load = activity.nodes?.find(node => reachable && node.addr === addr);
    return tableRow(heads, [
      addr, make(`td.dot.${reachable && !member.withdrawn && !member.stopped ? "good" : "bad"}`, stateOf(member, status)),
      count(member.lag), count(traffic?.writes), count(traffic?.reads), time(traffic?.write_us), time(traffic?.read_us),
      percent(load?.cpu), size(load?.memory || null),
      disk?.bytes ? `${size(disk.free)} (${Math.floor(100 * disk.free / disk.bytes)}\xa0%)` : "–",
      member.id === status.id ? "this node" : !reachable || clock_ms == null ? "–" : `${clock_ms > 0 ? "+" : ""}${clock_ms} ms`,
    ]);
  };
  return make("table.stacked", tableHead(heads), !status.sites ? make("tbody", members.map(row)) : status.sites.map(site => {
    const own = members.filter(member => (member.site ?? "main") === site.name);
    return make("tbody", siteHead(site, own, heads.length), own.map(row));
  }));
}
const lastBackup = backup => backup.last ? `${span(Math.max(0, backup.now - backup.last.time))} ago` : "none yet";
function drawHealth() {
  const { status, backup } = health, { tone, text, problems, summary } = verdictOf(health), members = membersOf(status);
  find("banner").className = `card ${find("state").className = tone}`;
  draw("state", text);
  draw("spare", `${summary} As seen by ${status.addr}${status.version ? `, version ${status.version}` : ""}, in term ${status.term}.`.trim());
  draw("problems", problems.map(problem => make("div", make("b", problem.what),
    problem.do && make("p", problem.do), problem.commands.map(command))),
  problems.some(problem => !problem.do) && make("div", "For the causes, and what to do, run:", command(`raftnode status --ip ${status.addr}`)));
  const all = name => members.map(member => member.traffic?.[name] ?? 0);
  const rate = name => [count(all(`${name}s`).reduce((sum, each) => sum + each, 0)),
    all(`${name}_us`).some(Boolean) && make("small", `p99 ${time(Math.max(...all(`${name}_us`)))}`)];
  const { checks } = status;
  draw("facts", tiles({
    Leader: [status.leader ?? "unknown", make("small", status.sites && status.leader ? `at ${status.sites[0].name}` : plural(members.length, "node"))],
    "Writes/s": rate("write"), "Reads/s": rate("read"),
    Data: [size(status.data_bytes), status.data_bytes_max > 0 && make("small", `of ${size(status.data_bytes_max)}`),
      meter(status.data_bytes, status.data_bytes_max, status.evicts)],
    "Last backup": backup && make("a", { href: "#backups" }, lastBackup(backup),
      backup.failing ? make("small.bad", "failing") : make("small", backup.to ? `every ${span(backup.every * 1e3)}` : "no schedule")),
    "Data compared": checks && (checks.difference ? make("span.bad", "differs") : checks.complete ? `${span(checks.complete.ago_ms)} ago` : "not yet"),
  }));
  draw("members", memberTable(members, status));
  draw("hint", status.awaited.length ? `Waits for ${status.awaited.join(", ")}.`
    : "Behind: committed entries that a node lacks. Processor: 100 % is one core. Clock: how far it is ahead of this node's.");
}
function drawHistory() {
  const shown = minutes ?? fittingMinutes(past.ago_ms);
  const times = { now: past.now, ago: past.ago_ms, interval: past.interval_ms, width: shown * 6e4 };
  const ofNodes = name => past.nodes.map(node => [node.addr, node[name]]);
  draw("spans", [[5, "5 min"], [15, "15 min"], [60, "1 hour"]].map(([value, text]) =>
    button(text, () => { minutes = value; drawHistory(); }, { "aria-pressed": value === shown })));
  draw("charts", [
    ["Requests a second", count, [["reads", past.reads], ["writes", past.writes]]],
    ["Latency, p99", time, [["reads", past.read_us], ["writes", past.write_us]]],
    ["Data", size, [["size", past.data_bytes]]],
    ["Processor", percent, ofNodes("cpu")], ["Memory", size, ofNodes("memory")],
    ...past.nodes.some(node => node.disk_free.some(free => free != null)) ? [["Free disk space", size, ofNodes("disk_free")]] : [],
  ].map(each => chart(...each, times)));
}
function busyCards() {
  const { slow, clients } = activity;
  return [
    card("Slow commands", "at this node", !slow ? make("p.soft", "This needs permission to run SLOWLOG GET.")
      : table(["UTC", "Command", "Client", ">Time"], slow.map(entry =>
        [make("td.soft", clock(entry.time)), make("td.data.wide", entry.command), make("td.soft.extra", entry.client), time(entry.us)]), "No command was slow.", "slow")),
    card("Clients", "the busiest at this node", !clients ? make("p.soft", "This needs permission to run CLIENT LIST.")
      : table(["Client", "User", ">Conns", ">Commands/s"], clients.map(client =>
        [make("td.text", `${client.host} ${client.name}`), make("td.text", client.user), count(client.connections), count(client.rate)]), "No client is connected.")),
  ];
}
function drawCluster() {
  if (health) drawHealth();
  if (past) drawHistory();
  draw("events", table(["UTC", "Event"], (activity.events ?? []).toSorted((one, other) => one.time - other.time).reverse().map(event =>
    [make(`td.soft.dot.${event.change ? "change" : event.level}`, clock(event.time)), make("td.text.wide", event.text)]), "Nothing has happened yet."));
  draw("busy", activity.viewer && busyCards());
}

function backupVerdict(backup) {
  if (backup.failing) return ["bad", "The last backup failed.", `At ${backup.failure.node}, ${clock(backup.failure.time)} UTC: ${backup.failure.reason}`];
  if (backup.log?.failure) return ["bad", "The log is not being archived.", backup.log.failure];
  if (backup.checked?.failure) return ["bad", "Some backups cannot be restored.", backup.checked.failure];
  if (!backup.to) return ["warning", "No backups are scheduled.", "To start them, run:", command("raftnode backup schedule s3://BUCKET/PREFIX --every 1h --keep 48")];
  if (backup.paused) return ["warning", "Backups are paused since a restore.", "To resume them, run:", command("raftnode backup now")];
  const late = health.verdict.problems.find(problem => problem.code === "backup_late");
  if (late) return ["bad", "Backups are late.", late.what];
  return backup.last ? ["good", "Backups are up to date.", backup.last.complaint] : ["warning", "The first backup is under way.", ""];
}
function drawBackups() {
  const backup = health?.backup;
  if (!backup) return draw("backups", make("section.card", empty(health ? "This node knows nothing about backups." : "Loading…")));
  const [tone, text, ...details] = backupVerdict(backup), { last, log, running, checked, failure } = backup;
  const facts = Object.entries({
    Destination: backup.to, Schedule: backup.to && `every ${span(backup.every * 1e3)}, keeping ${plural(backup.copies, "copy", "copies")}`,
    "Newest backup": last?.name, Running: running && `at ${running.node} since ${clock(running.begin)} UTC, ${size(running.bytes)} so far`,
    "Log archive": backup.to && (log?.lag ? `within ${span(log.lag * 1e3)}${log.waiting ? `; changes wait since ${clock(log.waiting)} UTC` : ""}` : "off"),
    Restorable: log && (log.from ? `any moment from ${dated(log.from)} to ${dated(Math.max(log.from, log.through))} UTC` : "not confirmed"),
    "Destination checked": checked?.time && `by ${checked.node}, ${clock(checked.time)} UTC`,
    "Last failure": failure && !backup.failing && `at ${failure.node}, ${clock(failure.time)} UTC: ${failure.reason}`,
  }).filter(([, value]) => value);
  draw("backups", make(`section.card.banner.${tone}`, make("div", make("p.verdict", text), make("p.soft", details))),
    (backup.to || last) && make("dl.tiles", tiles({
      "Last backup": lastBackup(backup), Size: size(last?.bytes), "Failed attempts": count(backup.failures),
      Next: running ? "running" : backup.next == null ? "–" : `in ${span(Math.max(0, backup.next - backup.now))}`,
    })),
    facts.length > 0 && card("Details", "read-only", make("dl.list", tiles(Object.fromEntries(facts)))),
    backup.kept?.length > 0 && card("Kept beyond the rotation", "because the data has shrunk", table(["Backup", ">Size", ">Shrunk to", "Until, UTC"],
      backup.kept.map(each => [make("td.data", each.name), size(each.bytes), size(each.shrunk_to), dated(each.until)]), "", "stacked")));
}
