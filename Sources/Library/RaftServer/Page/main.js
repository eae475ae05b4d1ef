// Chooses the view, and keeps it up to date.
const views = {
  cluster: { title: "Cluster", draw: drawCluster, load: loadCharts },
  overview: { title: "Overview", draw: drawOverview },
  keys: { title: "Keys", draw: drawKeys, load: () => activity.viewer.sees_figures && loadReport("namespaces") },
  namespaces: { title: "Namespaces", draw: drawNamespaces, load: () => loadReport("namespaces") },
  backups: { title: "Backups", draw: drawBackups },
  users: { title: "Users", draw: drawUsers, load: () => loadReport("users") },
  settings: { title: "Settings", draw: drawSettings, load: () => loadReport("settings") },
};
const browsesKeys = () => place.view === "keys" && !activity.viewer.no_keys;
function offeredViews() {
  const { viewer } = activity;
  if (!viewer) return ["cluster", "backups"];
  if (!viewer.sees_figures) return ["keys"];
  return (viewer.namespaces ? ["overview", "keys", "users", "settings"] : ["cluster", "keys", "namespaces", "backups", "users", "settings"])
    .filter(name => name !== "users" || viewer.sees_users);
}
async function loadReport(name) {
  const answer = await ask(name);
  // Old figures say more than none, and the page says that they are old.
  if (!answer.error || !reports[name] || find("offline").hidden) reports[name] = answer;
  if (name === "namespaces" && activity.viewer.namespaces) noteSamples();
}
async function loadCharts() {
  const answer = await ask("charts");
  if (!answer.error) past = { ...answer, now: activity.now };
}
function drawKeys() {
  const { no_keys, namespaces } = activity.viewer;
  find("finder").hidden = !!no_keys;
  if (no_keys) return draw("opened", empty(no_keys));
  find("namespace-label").hidden = namespaces?.length === 1;
  find("create").hidden = !mayRun("set");
  draw("known", (namespaces ?? reports.namespaces?.namespaces?.map(each => each.name) ?? []).map(name => make("option", { value: name })));
}
function drawHeader() {
  const { viewer, name } = activity, offered = offeredViews(), isOffline = !find("offline").hidden;
  const title = [name ?? "raftnode", viewer?.namespaces && currentNamespace()].filter(Boolean).join(" / ");
  const { tone, word } = isOffline ? { tone: "bad", word: "No answer" } : offered.includes("cluster") ? health ? verdictOf(health) : {}
    : activity.unready ? { tone: "bad", word: "Not ready" } : { tone: "good", word: "Ready" };
  draw("name", title);
  document.title = `${tone === "bad" ? `${word} · ` : ""}${views[place.view].title} · ${title}`;
  find("pill").className = `badge dot ${tone}`;
  notify("pill", word);
  draw("tabs", offered.map(view => make("a", {
    href: place.namespace == null ? `#${view}` : address(view, { namespace: place.namespace }), "aria-current": view === place.view ? "page" : null,
  }, views[view].title)));
  draw("user", viewer?.user);
  find("login").hidden = !viewer?.can_log_in;
}
function drawView() {
  if (!place.view) return;
  drawHeader();
  views[place.view].draw();
}
async function loadView() {
  await views[place.view]?.load?.();
  drawView();
}
function navigate() {
  const [, name, query] = location.hash.match(/^#?(\w*)\??(.*)/s), former = place;
  place = { ...Object.fromEntries(new URLSearchParams(query)), view: offeredViews().includes(name) ? name : offeredViews()[0] };
  for (const view in views) find(view).hidden = view !== place.view;
  if (browsesKeys()) {
    const namespace = unescaped(currentNamespace());
    find("namespace").value = currentNamespace();
    if (find("match").value !== (place.match ?? "")) find("match").value = place.match ?? "";
    showTree(namespace, place.match ?? "");
    showKey(namespace, place.key == null ? null : unescaped(place.key));
    drawTree();
    drawKey();
    // On a phone, the key takes the place of the tree.
    if (opened && former.key !== place.key && !find("finder").checkVisibility()) find("key").focus();
  }
  drawView();
  if (former.view !== place.view) loadView();
}

function setTheme(theme) {
  document.documentElement.style.colorScheme = theme;
  // Browsers may refuse to store anything.
  try { localStorage.theme = theme; } catch {}
}
try { setTheme(localStorage.theme ?? ""); } catch {}
find("theme").onclick = () => setTheme(document.documentElement.style.colorScheme ? "" : matchMedia("(prefers-color-scheme: dark)").matches ? "light" : "dark");
find("login").onclick = async () => { if ((await fetch(route("login"))).ok) location.reload(); };
find("help").onclick = () => askUser("Keyboard shortcuts", make("dl.list", [
  ["/", "Find keys"], ["↑ ↓ ← →", "Move in the tree, or through a chart"], ["Enter", "Open a key or a group"], ["e", "Edit the open key"],
  ["n", "New key"], ["Ctrl Enter", "Save"], ["Esc", "Close a dialog"], ["?", "Show this list"],
].map(([keys, effect]) => make("div", make("dt", keys.split(" ").map(key => [make("kbd", key), " "])), make("dd", effect)))));
onkeydown = event => {
  if (event.ctrlKey || event.metaKey || event.altKey || event.target.matches("input, textarea, select") || document.querySelector("dialog[open]")) return;
  if (event.key === "/" && offeredViews().includes("keys")) {
    if (!find("match").checkVisibility()) history.pushState(null, "", keyAddress(null));
    navigate();
    find("match").select();
    return event.preventDefault();
  }
  const control = find({ e: "edit", n: "create", "?": "help" }[event.key]);
  if (!control?.checkVisibility()) return;
  event.preventDefault();
  control.click();
};

function start() {
  onhashchange = navigate;
  navigate();
  repeat(1000, async () => {
    if (!offeredViews().includes("cluster")) return;
    const answer = await ask("health");
    if (!answer.error) health = answer;
    drawView();
  });
  repeat(sampleMilliseconds, async () => { if (offeredViews().includes("overview")) await loadReport("namespaces").then(drawView); });
  setTimeout(repeat, 5000, 5000, loadView);
  repeat(1000, () => browsesKeys() && refreshKey());
  repeat(2000, () => browsesKeys() && refreshTree());
}
repeat(2000, async () => {
  const answer = await ask("activity"), abilities = () => `${offeredViews()} ${activity.viewer?.no_keys}`, former = abilities();
  notify("offline", answer.error && `${answer.error.replace(/\.?$/, ".")}${place.view ? " What is shown below is old." : ""}`);
  document.body.classList.toggle("old", !!answer.error);
  if (answer.error) return drawView();
  activity = answer;
  if (!place.view) start();
  else if (abilities() !== former) navigate();
  else drawView();
});
