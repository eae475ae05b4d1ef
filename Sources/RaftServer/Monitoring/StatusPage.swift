import RaftCore
import RaftDigest

/// The page that shows the state of the cluster, as known to one node. It loads nothing from other servers.
enum StatusPage {
  static let response: HTTPResponse = {
    let page = """
      <!doctype html>
      <html lang="en">
      <meta charset="utf-8">
      <meta name="viewport" content="width=device-width, initial-scale=1">
      <title>raftnode</title>
      <link rel="icon" href="data:,">
      <style>\(style)</style>
      <main>
      <h1 id="title">raftnode</h1>
      <p id="state" role="status">Loading…</p>
      <p id="spare"></p>
      <dl id="facts"></dl>
      <figure>
      <svg viewBox="0 0 119 40" preserveAspectRatio="none" aria-hidden="true">
      <polyline id="reads" points=""/><polyline id="writes" points=""/>
      </svg>
      <figcaption><span class="writes">writes</span> and <span class="reads">reads</span> a second, over two minutes;
      the top is <span id="top">0</span></figcaption>
      </figure>
      <table>
      <thead><tr id="heads"></tr></thead>
      <tbody id="members"></tbody>
      </table>
      <p id="hint"></p>
      </main>
      <script>\(script)</script>
      </html>

      """
    var response = HTTPResponse(.ok, type: "text/html; charset=utf-8", body: Bytes(page.utf8))
    response.policy =
      "default-src 'none'; img-src data:; connect-src 'self'; style-src '\(hash(style))'; "
      + "script-src '\(hash(script))'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    return response
  }()

  /// Returns the hash by which a policy allows a part of the page.
  private static func hash(_ text: String) -> String {
    "sha256-" + String(decoding: SHA256Digest.of(Bytes(text.utf8)).base64, as: UTF8.self)
  }

  private static let style = """
    :root { color-scheme: light dark; font: 16px/1.45 system-ui, sans-serif; --back: #f4f5f7; --card: #fff;
      --line: #dcdfe5; --text: #1b1f24; --soft: #5b6572; --good: #1a7f45; --bad: #c62828; --writes: #c2570c;
      --reads: #2563c9; }
    @media (prefers-color-scheme: dark) { :root { --back: #14171b; --card: #1e2228; --line: #353c46; --text: #e6e9ed;
      --soft: #9da7b4; --good: #4cc27d; --bad: #ff7b72; --writes: #f0954a; --reads: #6ea8fe; } }
    body { margin: 0; background: var(--back); color: var(--text); }
    main { max-width: 68rem; margin: auto; padding: 1rem; }
    h1 { font-size: 1.3rem; margin: .2rem 0 .8rem; overflow-wrap: anywhere; }
    dl, figure, tbody { font-variant-numeric: tabular-nums; }
    #state { margin: 0 0 1rem; padding: .6rem .8rem; border-radius: .4rem; background: var(--card);
      border-left: .4rem solid var(--soft); }
    #state.good { border-color: var(--good); }
    #state.bad { border-color: var(--bad); }
    dl { display: flex; flex-wrap: wrap; gap: .6rem; margin: 0 0 1rem; }
    dl div, figure, table { background: var(--card); border-radius: .4rem; }
    dl div { flex: 1 1 7rem; padding: .5rem .8rem; }
    dl div:first-child { flex-basis: 13rem; }
    dt, figcaption, th { font-size: .8rem; font-weight: normal; color: var(--soft); }
    dd { margin: 0; font-size: 1.15rem; overflow-wrap: anywhere; }
    figure { margin: 0 0 1rem; padding: .8rem; }
    svg { display: block; width: 100%; height: 5rem; border-bottom: 1px solid var(--line); }
    polyline { fill: none; stroke-width: 2; vector-effect: non-scaling-stroke; }
    #writes { stroke: var(--writes); } .writes { color: var(--writes); }
    #reads { stroke: var(--reads); } .reads { color: var(--reads); }
    table { border-collapse: collapse; width: 100%; }
    th, td { padding: .5rem .8rem; text-align: right; white-space: nowrap; }
    th:first-child, td:first-child, th:nth-child(2), td:nth-child(2) { text-align: left; }
    td { border-top: 1px solid var(--line); }
    .bad { color: var(--bad); }
    #hint { color: var(--soft); font-size: .85rem; }
    @media (max-width: 58rem) {
      thead { display: none; }
      table { background: none; }
      tr { display: grid; grid-template-columns: 1fr 1fr; padding: .5rem .8rem; margin-bottom: .6rem; border-radius: .4rem;
        background: var(--card); }
      td, td:first-child, td:nth-child(2) { border: 0; padding: .15rem 0; text-align: left; white-space: normal; }
      td:first-child { grid-column: 1 / 3; font-weight: bold; overflow-wrap: anywhere; }
      td:not(:first-child)::before { content: attr(data-head); display: block; font-size: .8rem; color: var(--soft); }
    }
    """

  /// The script inserts text from the node as text, never as HTML.
  private static let script = #"""
    const find = id => document.getElementById(id);
    const make = (name, text) => Object.assign(document.createElement(name), { textContent: text });
    const size = bytes => {
      let unit = 0;
      for (; bytes >= 1024 && unit < 4; unit++) bytes /= 1024;
      return `${unit ? bytes.toFixed(1) : bytes} ${["B", "KiB", "MiB", "GiB", "TiB"][unit]}`;
    };
    const count = number => number == null ? "–" : number.toLocaleString("en");
    const time = us => us == null ? "–" : us < 1000 ? `${us} µs` : us < 1e6 ? `${(us / 1e3).toFixed(us < 1e5 ? 1 : 0)} ms`
      : `${(us / 1e6).toFixed(1)} s`;
    const history = [];
    function tell(isGood, text) {
      find("state").className = isGood ? "good" : "bad";
      if (find("state").textContent !== text) find("state").textContent = text;
    }
    function draw(writes, reads) {
      history.push({ writes, reads });
      if (history.length > 120) history.shift();
      const top = Math.max(1, ...history.flatMap(Object.values));
      find("top").textContent = count(top);
      for (const name of ["writes", "reads"])
        find(name).setAttribute("points", history.map((sample, place) =>
          `${120 - history.length + place},${39 - 38 * sample[name] / top}`).join(" "));
    }
    function state(member, status) {
      if (member.withdrawn) return "serves no clients";
      if (member.addr === status.leader) return "leader";
      if (member.stopped) return `stopped: ${member.stopped.reason}`;
      return member.reachable ? member.role === "voter" ? "follower" : "learner" : "not reachable";
    }
    function showMembers(members, status) {
      const rows = members.map(member => ({
        Node: member.addr, State: state(member, status), Behind: count(member.lag),
        "Writes/s": count(member.traffic?.writes), "Reads/s": count(member.traffic?.reads),
        "Write p99": time(member.traffic?.write_us), "Read p99": time(member.traffic?.read_us),
        "Disk free": member.disk ? `${size(member.disk.free)} (${Math.floor(100 * member.disk.free / member.disk.bytes)} %)` : "–",
        Clock: member.id === status.id ? "this node" : !member.reachable || member.clock_ms == null ? "–"
          : `${member.clock_ms > 0 ? "+" : ""}${member.clock_ms} ms`,
      }));
      find("heads").replaceChildren(...Object.keys(rows[0] ?? {}).map(head => make("th", head)));
      find("members").replaceChildren(...rows.map((row, place) => {
        const line = make("tr", "");
        for (const [head, text] of Object.entries(row)) {
          const cell = make("td", text);
          cell.dataset.head = head;
          if (head === "State" && (!members[place].reachable || members[place].withdrawn)) cell.className = "bad";
          line.append(cell);
        }
        return line;
      }));
    }
    const ago = ms => ms < 120e3 ? `${Math.round(ms / 1e3)} s ago` : ms < 72e5 ? `${Math.round(ms / 6e4)} min ago`
      : `${Math.round(ms / 36e5)} h ago`;
    const backupText = backup => !backup || !backup.to && !backup.last ? null
      : (backup.last ? ago(Math.max(0, backup.now - backup.last.time)) : "none yet")
        + (backup.failing ? `; the last one FAILED: ${backup.failure.reason}` : backup.to ? "" : "; no schedule");
    const checkText = checks => !checks ? null : checks.difference ? "DIFFERS"
      : checks.complete ? ago(checks.complete.ago_ms) : "not yet";
    function show({ ready, reason, status, backup, verdict }) {
      document.title = `${status.addr} · raftnode`;
      find("title").textContent = `The cluster, as ${status.addr} knows it`;
      tell(ready && verdict.healthy, [
        ready ? `${status.addr} is ready to serve requests.` : `${status.addr} is not ready: ${reason}.`,
        ...verdict.problems.map(problem => problem.what),
      ].join(" "));
      find("spare").textContent = verdict.summary;
      const members = status.members.toSorted((one, other) => one.addr < other.addr ? -1 : 1).map(member => ({
        ...member, ...(member.id === status.id ? { traffic: status.traffic, disk: status.disk } : {}),
        lag: member.addr === status.leader ? 0 : member.lag,
      }));
      const sum = name => members.reduce((sum, member) => sum + (member.traffic?.[name] ?? 0), 0);
      const most = name => members.reduce((most, { traffic }) => Math.max(most, traffic?.[name] ?? -1), -1);
      const latency = name => time(most(name) < 0 ? null : most(name));
      const facts = {
        Leader: status.leader ?? "unknown", Term: status.term,
        "Writes/s": count(sum("writes")), "Reads/s": count(sum("reads")),
        "Write p99": latency("write_us"), "Read p99": latency("read_us"),
        "Last backup": backupText(backup), "Data compared": checkText(status.checks),
        Data: size(status.data_bytes), Version: status.version,
      };
      find("facts").replaceChildren(...Object.entries(facts).filter(fact => fact[1] != null).map(([name, value]) => {
        const fact = make("div", "");
        fact.append(make("dt", name), make("dd", value));
        return fact;
      }));
      draw(sum("writes"), sum("reads"));
      showMembers(members, status);
      find("hint").textContent = status.awaited.length ? `Waits for ${status.awaited.join(", ")}.`
        : "Behind: committed entries that a node lacks, as the leader counts them. Clock: how far it is ahead of this node's.";
    }
    // Browsers refuse to fetch from an address with a user and a password. They send those of the page anyway.
    const health = Object.assign(new URL("health", location.href), { username: "", password: "" });
    async function update() {
      try {
        const answer = await fetch(health, { signal: AbortSignal.timeout(5000) });
        if (answer.headers.get("content-type") === "application/json") show(await answer.json());
        else tell(false, await answer.text());
      } catch {
        tell(false, "This node does not answer. What is shown below is old.");
      }
      setTimeout(update, 1000);
    }
    update();
    """#
}
