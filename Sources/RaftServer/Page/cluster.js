// The part of the script that shows the cluster, and starts the updates.
function tell(isGood, text, problems, spare) {
  find("state").className = isGood ? "good" : "bad";
  say("state", text);
  fill(find("problems"), problems.map(problem => make("p",
    [make("b", problem.what), ` ${problem.do || "raftnode status says what to do."}`, ...problem.commands.map(command => make("code", command))])));
  say("spare", spare);
}
function showVerdict({ healthy, problems, summary }, ready, readiness) {
  const outage = problems.find(problem => problem.code === "no_quorum");
  if (!outage) return tell(ready && healthy, readiness, problems, summary);
  // The missing leader and members are the same news. Any other problem may be its cause.
  const others = problems.filter(problem => !["no_quorum", "no_leader", "no_answer"].includes(problem.code));
  tell(false, outage.what, [{ ...outage, what: "" }, ...others], "");
}
function state(member, status) {
  if (member.withdrawn) return "serves no clients";
  if (member.stopped) return `stopped: ${member.stopped.reason}`;
  if (!member.reachable) return "not reachable";
  const role = member.addr === status.leader ? "leader" : member.role === "voter" ? "follower" : member.overdue_ms == null ? "learner" : "standby";
  return status.sites ? `${role} at ${member.site ?? "main"}` : role;
}
function showMembers(members, status) {
  const heads = ["Node", "State", "Behind", "Writes/s", "Reads/s", "Write p99", "Read p99", "Processor", "Memory", "Disk free", "Clock"];
  table("members", heads, members.map(member => {
    const { addr, reachable, traffic, disk, clock_ms } = member;
    const load = activity.nodes.find(node => reachable && node.addr === addr);
    return [
      addr, cell(state(member, status), reachable && !member.withdrawn && !member.stopped ? "dot good" : "dot bad"),
      count(member.lag), count(traffic?.writes), count(traffic?.reads), time(traffic?.write_us), time(traffic?.read_us),
      percent(load?.cpu), size(load?.memory || null),
      disk?.bytes ? `${size(disk.free)} (${Math.floor(100 * disk.free / disk.bytes)}\xa0%)` : "–",
      member.id === status.id ? "this node" : !reachable || clock_ms == null ? "–" : `${clock_ms > 0 ? "+" : ""}${clock_ms} ms`,
    ];
  }));
  say("hint", status.awaited.length ? `Waits for ${status.awaited.join(", ")}.`
    : "Behind: committed entries that a node lacks. Processor: 100 % is one core. Clock: how far it is ahead of this node's.");
}
const backupText = backup => !backup || !backup.to && !backup.last ? null
  : (backup.last ? `${span(Math.max(0, backup.now - backup.last.time))} ago` : "none yet")
    + (backup.failing ? "; the last one FAILED" : backup.to ? "" : "; no schedule");
function restorableText(backup) {
  if (!backup?.log) return null;
  const { from, through } = backup.log;
  if (!from) return backup.checked?.failure ? "NOT CONFIRMED" : "not yet";
  const [first, last] = [from, Math.max(from, through)].map(ms => new Date(ms).toISOString().slice(0, 19).split("T"));
  return `${first.join(" ")} to ${first[0] === last[0] ? last[1] : last.join(" ")} UTC`;
}
const checkText = checks => !checks ? null : checks.difference ? "DIFFERS"
  : checks.complete ? `${span(checks.complete.ago_ms)} ago` : "not yet";
function showHealth({ error, ready, reason, status, backup, verdict }) {
  document.body.classList.toggle("old", !!error);
  if (error) return tell(false, error, [], "What is shown below is old.");
  document.title = `${status.addr} · raftnode`;
  say("title", `as ${status.addr} knows it`);
  showVerdict(verdict, ready, ready ? `${status.addr} is ready to serve requests.` : `${status.addr} is not ready: ${reason}.`);
  const members = status.members.toSorted((one, other) => one.addr < other.addr ? -1 : 1).map(member => ({
    ...member, ...member.id === status.id ? { traffic: status.traffic, disk: status.disk } : member.reachable ? {} : { traffic: null },
    lag: !member.reachable ? null : member.addr === status.leader ? 0 : member.lag,
  }));
  const all = name => members.map(member => member.traffic?.[name] ?? 0);
  const sum = name => count(all(name).reduce((sum, each) => sum + each, 0));
  const latency = name => time(Math.max(0, ...all(name)) || null);
  facts("facts", {
    Leader: status.leader ?? "unknown", Term: status.term, "Writes/s": sum("writes"), "Reads/s": sum("reads"),
    "Write p99": latency("write_us"), "Read p99": latency("read_us"), Data: size(status.data_bytes),
    "Active site": status.sites?.[0].name ?? null,
    "Standby lag": status.sites?.slice(1).map(site => `${site.name}: ${site.lag_ms == null ? "unknown" : `${(Math.ceil(site.lag_ms / 100) / 10).toFixed(1)} s`}`).join(", ") || null,
    "Last backup": backupText(backup), Restorable: restorableText(backup),
    "Data compared": checkText(status.checks), Version: status.version || null,
  });
  showMembers(members, status);
}
function showActivity({ events, viewer, counts, slow, clients }) {
  table("events", ["UTC", ""], events.toSorted((one, other) => one.time - other.time).reverse().map(event =>
    [cell(clock(event.time), `soft dot ${event.change ? "change" : event.level}`), cell(event.text, "text")]));
  // A program's own machine has no users, keys or clients.
  for (const part of document.querySelectorAll(".store, #tabs")) part.hidden = !viewer;
  if (!viewer) return;
  say("user", viewer.user ?? "");
  find("login").hidden = !viewer.can_log_in;
  if (counts) facts("counts", {
    Keys: count(counts.keys), Expired: count(counts.expired), Evicted: count(counts.evicted),
    "Hits at this node": percent(counts.hits + counts.misses ? 1000 * counts.hits / (counts.hits + counts.misses) : null),
  });
  table("slow", ["UTC", "Command", "Client", "Time"],
    (slow ?? []).map(entry => [cell(clock(entry.time), "soft"), cell(entry.command, "data"), cell(entry.client, "soft"), time(entry.us)]),
    !slow ? "This needs the right to SLOWLOG GET." : slow.length ? "" : "No command was slow.");
  table("clients", ["Client", "User", "Conns", "Commands/s"], (clients ?? []).map(client =>
    [cell(`${client.host} ${client.name}`, "text"), cell(client.user, "text"), count(client.connections), count(client.rate)]),
    !clients ? "This needs the right to CLIENT LIST." : clients.length ? "" : "No client is sending commands.");
}
function showNamespaces({ error, namespaces = [], more }) {
  const total = namespaces.reduce((sum, each) => sum + each.bytes, 0);
  table("namespaces", ["Name", "Keys", "Stored", "", "Limit", "Policy", "Requests", "Hits", "Evicted", "Rejected", "Work", "Longest wait"], namespaces.toSorted((one, other) => other.bytes - one.bytes).map(each => {
    const share = make("span", [], "share");
    share.style.setProperty("--part", `${Math.round(100 * each.bytes / total)}%`);
    return [cell(activity.viewer.no_keys ? each.name : link(each.name, { namespace: each.name }), "data"),
      count(each.keys), (each.exact ? "" : "≈ ") + size(each.bytes), cell(share),
      size(each.limit), cell(each.policy, each.own_policy ? "" : "soft"), count(each.requests),
      percent(each.hits + each.misses ? 1000 * each.hits / (each.hits + each.misses) : null), count(each.evicted), count(each.rejected),
      `${count(Math.round(each.work_us_per_second / 1000))} ms/s`, `${count(Math.round(each.longest_wait_us / 1000))} ms`];
  }), error ?? (more ? "Of the small namespaces without settings, only the first 256 by name are listed." : namespaces.length ? "" : "There are none to show."));
  fill(find("known"), namespaces.map(each => make("option", each.name)));
}
// A page that nobody sees costs the node nothing.
async function repeat(ms, work) {
  try {
    await work();
  } finally {
    const again = () => repeat(ms, work);
    setTimeout(() => document.hidden ? document.addEventListener("visibilitychange", again, { once: true }) : again(), ms);
  }
}
let measuring;
navigate();
repeat(2000, async () => {
  const answer = await ask("activity");
  if (!answer.error) showActivity(activity = answer);
  if (activity.viewer) measuring ??= repeat(5000, async () => showNamespaces(await ask("namespaces")));
});
repeat(1000, async () => showHealth(await ask("health")));
repeat(5000, async () => {
  const answer = await ask("charts");
  if (!answer.error) past = answer;
  drawCharts();
});
