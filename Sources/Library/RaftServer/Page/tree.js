// The keys as a tree. It asks for one level at a time, so its cost doesn't depend on the number of keys. It repeats that
// instead of watching the namespace, whose changes could arrive faster than a browser can take them.
const treePageSize = 100;
// The namespace and the search, the open groups by prefix, and the row that the keyboard is at.
let tree;
const newGroup = prefix => ({ prefix, wanted: treePageSize, requests: 0 });

// Reads a group again, or with `proceeds` its next page. A search gives up after 20 requests, and can proceed from there.
async function loadGroup(group, proceeds = false) {
  const { namespace, glob } = tree, owner = tree, number = ++group.requests;
  const entries = proceeds ? [...group.entries] : [];
  let cursor = proceeds ? group.cursor : null, rounds = 0;
  if (proceeds) group.wanted = entries.length + treePageSize;
  try {
    do {
      const page = await read("keys", {
        namespace, prefix: group.prefix, cursor, match: glob, delimiter: glob ? null : "/:", limit: glob ? 1000 : Math.min(1000, group.wanted - entries.length),
      });
      if (tree !== owner || number !== group.requests) return;
      entries.push(...[...page.prefixes, ...page.data].map(each => ({ name: bytesOf(each, "key"), kind: each.kind, isGroup: !each.version }))
        .sort((one, other) => one.name < other.name ? -1 : 1));
      cursor = page.cursor;
    } while (cursor && entries.length < group.wanted && ++rounds < 20);
  } catch (error) {
    group.error = reasonOf(error);
    return drawTree();
  }
  const isFirst = !group.entries;
  Object.assign(group, { entries, cursor, error: null });
  // Nobody wants to click through levels that offer no choice, or to look for the open key.
  if (isFirst) for (const each of entries) if (each.isGroup && (entries.length === 1 || opened?.target.key.startsWith(each.name))) expand(each.name);
  drawTree();
}
function expand(prefix) {
  if (tree.groups.has(prefix)) return;
  tree.groups.set(prefix, newGroup(prefix));
  loadGroup(tree.groups.get(prefix));
}
function reveal(key) {
  for (const { index } of key.matchAll(/[/:]/g)) if (!tree.glob && key.startsWith(tree.root.prefix) && index >= tree.root.prefix.length && index < 1024) expand(key.slice(0, index + 1));
  tree.current = `key ${key}`;
}
function treeRows(group = tree.root, level = 1, parent = null) {
  const rows = (group.entries ?? []).flatMap(entry => {
    const id = `${entry.isGroup ? "group" : "key"} ${entry.name}`, inner = entry.isGroup && tree.groups.get(entry.name);
    const label = level === 1 ? entry.name : entry.name.slice(group.prefix.length) || entry.name;
    return [{ ...entry, id, level, parent, label, inner }, ...inner ? treeRows(inner, level + 1, id) : []];
  });
  return group.cursor ? [...rows, { id: `more ${group.prefix}`, level, parent, rest: group }] : rows;
}
async function activate(row) {
  tree.current = row.id;
  if (row.rest) {
    const index = treeRows().findIndex(each => each.id === row.id);
    await loadGroup(row.rest, true);
    tree.current = treeRows()[index]?.id;
  } else if (row.inner) tree.groups.delete(row.name);
  else if (row.isGroup) expand(row.name);
  else location.hash = keyAddress(row.name);
  drawTree();
}
function drawTree() {
  const rows = treeRows(), hadFocus = find("tree").contains(document.activeElement), { root } = tree;
  const current = Math.max(0, rows.findIndex(row => row.id === tree.current));
  draw("tree", rows.map((row, index) => make(`div.${row.rest ? "more" : row.isGroup ? "group" : "key"}`, {
    role: "treeitem", tabindex: index === current ? 0 : -1, style: `--level: ${Math.min(row.level, 12)}`, onclick: () => activate(row),
    "aria-level": row.level, "aria-expanded": row.isGroup ? !!row.inner : null, "aria-selected": row.id === `key ${opened?.target.key}` && !!opened,
  }, make("span.data", row.rest ? tree.glob ? "Search further" : "Show more" : shownName(row.label, 256)), row.kind && make("small", kinds[row.kind].name))));
  if (hadFocus) find("tree").children[current]?.focus({ preventScroll: true });
  const error = root.error ?? rows.find(row => row.inner?.error)?.inner.error;
  find("tree-note").className = error ? "bad" : "soft";
  draw("tree-note", error ?? (!root.entries ? "Loading…" : root.entries.length ? "" : root.cursor ? "No key was found so far."
    : tree.match ? "No key matches." : "This namespace has no keys."));
}
async function refreshTree() {
  const owner = tree;
  // A search may have to pass over all keys, so it runs only when asked for.
  if (tree.glob && !tree.root.error) return;
  for (const group of [tree.root, ...treeRows().map(row => row.inner).filter(Boolean)]) {
    if (tree === owner && (group.entries || group.error)) await loadGroup(group);
  }
}
function showTree(namespace, match) {
  if (tree?.namespace === namespace && tree.match === match) return;
  const parts = match.replace(/^([^*]*)\*$/, "$1").split("*").map(unescaped);
  const glob = parts.length > 1 ? parts.map(part => part.replace(/[*?[\\]/g, "\\$&")).join("*") : null;
  tree = { namespace, match, glob, root: newGroup(parts[0]), groups: new Map() };
  loadGroup(tree.root);
}
find("tree").onkeydown = event => {
  const rows = treeRows(), index = [...find("tree").children].indexOf(event.target), row = rows[index];
  if (!row || event.altKey || event.ctrlKey || event.metaKey) return;
  const go = target => {
    if (!target) return;
    tree.current = target.id;
    drawTree();
    document.activeElement.scrollIntoView({ block: "nearest" });
  };
  const action = {
    ArrowDown: () => go(rows[index + 1]), ArrowUp: () => index ? go(rows[index - 1]) : find("match").focus(),
    Home: () => go(rows[0]), End: () => go(rows.at(-1)), Enter: () => activate(row), " ": () => activate(row),
    ArrowRight: () => row.inner ? go(rows[index + 1]) : row.isGroup && activate(row),
    ArrowLeft: () => row.inner ? activate(row) : go(rows.find(each => each.id === row.parent)),
  }[event.key];
  if (!action) return;
  event.preventDefault();
  action();
};

const keyAddress = (key, tab) => address("keys", { namespace: currentNamespace(), match: place.match, key: key == null ? null : escaped(key), tab });
let typingTimer;
function search() {
  clearTimeout(typingTimer);
  const namespace = find("namespace").value || "default", isSame = namespace === currentNamespace();
  // Typing leaves no trail in the browser's history.
  history[isSame ? "replaceState" : "pushState"](null, "", address("keys", { namespace, match: find("match").value || null, key: isSame ? place.key : null }));
  navigate();
}
find("namespace").onchange = search;
find("match").oninput = () => {
  clearTimeout(typingTimer);
  typingTimer = setTimeout(search, 200);
};
find("match").onkeydown = event => {
  if (event.key !== "ArrowDown") return;
  event.preventDefault();
  find("tree").firstChild?.focus();
  tree.current = null;
};
find("search").onsubmit = event => {
  event.preventDefault();
  tree = null;
  search();
};
