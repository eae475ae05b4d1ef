// The views of namespaces, users and settings. The node sends a confined user only what belongs to its namespaces.

// The latest answers of `/namespaces`, `/users` and `/settings`.
const reports = {};
// The figures of a confined user's namespaces since the page was opened, by name.
const samples = new Map();
const sampleMilliseconds = 2000;
const currentNamespace = () => place.namespace ?? activity.viewer?.namespaces?.[0] ?? "default";
const evicts = usage => usage.policy !== "noeviction";
const storedSize = usage => (usage.exact ? "" : "≈\xa0") + size(usage.bytes);
const work = usage => `${count(Math.round(usage.work_us_per_second / 1000))}\xa0ms/s`;
// Returns the content for a report, or the reason why there is none.
const reported = (name, content) => reports[name] && !reports[name].error ? content(reports[name])
  : make("section.card", empty(reports[name]?.error ?? "Loading…"));

function noteSamples() {
  for (const { name, requests, bytes } of reports.namespaces.namespaces ?? []) {
    const series = samples.get(name) ?? [], last = series.at(-1), at = performance.now();
    if (at - last?.at < sampleMilliseconds / 2) continue;
    const rate = requests >= last?.requests ? 1000 * (requests - last.requests) / (at - last.at) : null;
    samples.set(name, [...series.filter(each => at - each.at < 36e5), { at, requests, rate, bytes }]);
  }
}
function usageCard(name, usage) {
  const { bytes, limit, policy } = usage;
  const outlook = !limit ? "It has no limit of its own, and shares the cluster's room."
    : evicts(usage) ? `At its limit, keys are evicted by the policy ${policy}.`
      : bytes >= limit ? "It is full, so writes that add data are rejected." : "Once it is full, writes that add data will be rejected.";
  return make("section.card.usage", make("div.bar", make("h2.text", make("span", "Namespace"), name),
    !activity.viewer.no_keys && make("a.button", { href: address("keys", { namespace: name }) }, "Browse keys")),
  make("p.amount", make("b", storedSize(usage)), limit && ` of ${size(limit)} · ${percent(1000 * bytes / limit)}`),
  meter(bytes, limit, evicts(usage)), make(limit && !evicts(usage) && bytes >= limit ? "p.bad" : "p.soft", outlook));
}
function drawOverview() {
  const name = currentNamespace(), own = activity.viewer.namespaces, series = samples.get(name) ?? [];
  const ago = series.map(each => performance.now() - each.at);
  const times = { now: activity.now, ago, interval: 4 * sampleMilliseconds, width: fittingMinutes(ago) * 6e4 };
  draw("overview",
    own.length > 1 && make("nav.choice", { "aria-label": "Namespaces" }, own.map(each =>
      make("a", { href: address("overview", { namespace: each }), "aria-current": each === name }, each))),
    activity.unready && make("p.notice.bad", `This node serves no requests now: ${activity.unready}.`),
    reported("namespaces", ({ namespaces }) => {
      // A namespace without keys and settings isn't listed.
      const usage = namespaces.find(each => each.name === name) ?? { bytes: 0, exact: true, keys: 0, evicted: 0, rejected: 0, work_us_per_second: 0 };
      return [usageCard(name, usage), make("dl.tiles", tiles({
        Keys: count(usage.keys), "Requests/s": [count(series.at(-1)?.rate), make("small", "at this node")],
        Hits: [hitRate(usage), make("small", "at this node")], Evicted: count(usage.evicted),
        "Rejected writes": make(usage.rejected ? "span.bad" : "span", count(usage.rejected)),
        Work: [work(usage), make("small", `longest wait ${time(usage.longest_wait_us)}`)],
      })), make("div.bar", make("h2", "Since this page was opened", make("span", "UTC"))), make("div.pair",
        chart("Requests a second", count, [["at this node", series.map(each => each.rate)]], times),
        chart("Size", size, [["stored", series.map(each => each.bytes)]], times))];
    }), make("div.pair", busyCards()));
}
function drawNamespaces() {
  const { counts, viewer } = activity;
  const heads = ["Name", ">Keys", ">Stored", ">Limit", "Use of limit", "Policy", ">Requests", ">Hits", ">Evicted", ">Rejected", ">Work", ">Longest wait"];
  const row = each => [
    make("td.data", viewer.no_keys ? each.name : make("a", { href: address("keys", { namespace: each.name }) }, each.name || "(empty)")),
    count(each.keys), storedSize(each), size(each.limit),
    each.limit ? make("span.use", meter(each.bytes, each.limit, evicts(each)), percent(1000 * each.bytes / each.limit)) : "–",
    make(each.own_policy ? "td" : "td.soft", each.policy), count(each.requests), hitRate(each), count(each.evicted),
    make(each.rejected ? "td.bad" : "td", count(each.rejected)), work(each), time(each.longest_wait_us),
  ];
  draw("namespaces", counts && make("dl.tiles", tiles({
    Keys: count(counts.keys), Expired: count(counts.expired), Evicted: count(counts.evicted), "Hits at this node": hitRate(counts),
  })), reported("namespaces", ({ namespaces, more }) => card("Namespaces", "the largest first",
    make("div.scroll", { tabindex: 0 }, table(heads, namespaces.toSorted((one, other) => other.bytes - one.bytes).map(row), "No namespace has keys.", "stacked")),
    make("p.note", "Requests and hits are those of this node. Work and waits cover the cluster's last ten seconds.",
      more && " Of the small namespaces without settings, only the first 256 by name are listed."))));
}
function drawUsers() {
  const row = user => [
    make("td.text", user.name, user.name === activity.viewer.user && badge("you")), badge(user.role, ["admin", "owner"].includes(user.role) ? "change" : "plain"),
    make("td.text", user.namespaces ? user.namespaces.join(", ") || "none" : "all"),
    make(`td.dot.${!user.on ? "plain" : user.needs_password ? "good" : "warning"}`, !user.on ? "off" : user.needs_password ? "password" : "no password"),
    make("td.data.soft.rules", user.rules ?? "–"),
  ];
  draw("users", reported("users", ({ users }) => card("Users", "read-only; change them with raftnode user",
    table(["Name", "Role", "Namespaces", "Login", "Rules"], users.map(row), "There are none.", "stacked"))));
}
const meanings = {
  "work-limit": "The work of one command, transaction or script", "work-memory-limit": "The memory of one command, transaction or script",
  "reply-limit": "The size of one reply", "redis-mode": "The kind of server that Redis clients see",
  "outage-replies": "The error that Redis clients get in an outage", databases: "The number of numbered databases",
  "proto-max-bulk-len": "The size of one string or member", maxmemory: "The size of the data",
  "maxmemory-policy": "What happens beyond that size", "notify-keyspace-events": "The changes that are published",
  "keep-versions": "The versions that are kept of each key",
};
function settingText(name, value) {
  if (!/^(maxmemory|work-memory-limit|reply-limit|proto-max-bulk-len|keep-versions)$/.test(name) || !/^\d+$/.test(value)) return value || "none";
  return value === "0" ? "none" : name === "keep-versions" ? value : size(+value);
}
function drawSettings() {
  const settingTable = (settings, head, origin) => table(["Setting", "Value", head, "Meaning"], settings.map(each =>
    [make("td.data", each.name), make(each.own || each.value !== each.default ? "b" : "span", settingText(each.name, each.value)),
      make("td.soft", origin(each)), make("td.text.soft.rules", meanings[each.name])]), "", "stacked.settings");
  const options = health?.status.shared_options ?? [];
  draw("settings", reported("settings", ({ cluster, namespaces }) => [
    cluster && card("Cluster", "read-only; change them with raftnode config set", settingTable(cluster, "Default", each => settingText(each.name, each.default))),
    namespaces.map(({ name, settings }) => card(`Namespace ${name}`, !cluster && "read-only; change them with raftnode config set",
      settingTable(cluster ? settings.filter(each => each.own) : settings, "Set for", each => each.own ? "this namespace" : "the cluster"))),
    options.length > 0 && card("Options of this node", "all nodes should agree on these", make("dl.list.options",
      tiles(Object.fromEntries(options.map(option => option.split(/=(.*)/s).slice(0, 2)).map(([name, value]) => [`--${name}`, value || "none"]))))),
  ]));
}
