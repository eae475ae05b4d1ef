// The open key: its value in pages, and its versions.

// Its `target`, the `cursors` that have led to its `page`, its `history`, and what the viewer has chosen.
let opened;
// The longest value that is formatted and edited as a whole, and the lines or bytes of a value that are added at a time.
const wholeBytesMax = 4 << 20, lineStep = 500, cellBytesMax = 300;

async function loadKey() {
  const key = opened;
  if (!key) return;
  const number = ++key.requests, { target, cursors } = key;
  try {
    const page = { cursors, ...await read("members/", { ...target, cursor: cursors.at(-1) }).catch(absentIfMissing) };
    if (isText(page.kind)) {
      page.bytes = page.data.map(each => bytesOf(each, "value")).join("");
      if (page.kind === "json" && page.cursor && page.length <= wholeBytesMax) Object.assign(page, await readValue(target), { cursor: null });
      page.json = page.cursor || cursors.length || page.bytes == null ? null : page.kind === "json" ? decoded(page.bytes) : jsonIn(page.bytes);
      page.lines = page.json == null ? null : formatted(page.json).split("\n");
    }
    if (number !== key.requests) return;
    // A cursor means nothing to a value of another type.
    if (cursors.length && page.kind !== key.page?.kind) return turnPage([]);
    Object.assign(key, { page, error: null, expiry: page.ttl == null ? null : performance.now() + 1000 * page.ttl });
    if (place.tab === "versions") await loadHistory(key);
  } catch (error) {
    if (number !== key.requests) return;
    if (cursors.length && error.status === 400) return turnPage([]);
    key.error = reasonOf(error);
  }
  drawKey();
}
// Asks only for the version, which costs little whatever the key's size.
async function refreshKey() {
  const key = opened;
  if (!key?.page && !key?.error) return;
  const { namespace, key: prefix } = key.target;
  const listed = await read("keys", { namespace, prefix, limit: 1 }).catch(reasonOf);
  const version = listed.data?.find(each => bytesOf(each, "key") === prefix)?.version;
  if (key !== opened) return;
  if (key.error || !listed.data || version !== key.page.version) await loadKey();
  else draw("about", aboutKey());
}
function turnPage(cursors) {
  opened.cursors = cursors;
  return loadKey();
}
function showKey(namespace, key) {
  if (key == null) opened = null;
  else if (opened?.target.key !== key || opened.target.namespace !== namespace) {
    opened = { target: { namespace, key }, cursors: [], requests: 0, lineCount: lineStep };
    reveal(key);
  }
  loadKey();
}

function textView(page) {
  if (!page.bytes) return empty("This string is empty.");
  if (!page.lines || opened.isRaw) return make("pre.value", { tabindex: 0 }, shownValue(page.bytes));
  const rest = page.lines.length - opened.lineCount;
  return [make("pre.value.lines", { tabindex: 0 }, page.lines.slice(0, opened.lineCount).map(line => make("div", colored(line)))),
    rest > 0 && button(`Show more (${plural(rest, "line")} left)`, () => { opened.lineCount += 4 * lineStep; drawKey(); })];
}
function memberCell(bytes) {
  const showAll = () => askUser(`Member of ${size(bytes.length)}`, make("pre.value", { tabindex: 0 }, shownValue(bytes)));
  return make("td.data", shownValue(bytes.slice(0, cellBytesMax)), bytes.length > cellBytesMax && button("… show all", showAll, { class: "link" }));
}
function memberView({ kind, data }) {
  const value = each => memberCell(bytesOf(each, "value")), field = each => make("td.data.field", shownName(bytesOf(each, "field")));
  const actions = each => {
    const name = bytesOf(each, "field"), label = action => ({ class: "quiet", "aria-label": `${action} the field ${escaped(name.slice(0, 100))}` });
    return make("td.actions", mayRun("hset") && button("Edit", () => editField(name), label("Edit")),
      mayRun("hdel") && button("Delete", () => deleteField(name), label("Delete")));
  };
  const pairs = each => make("td", make("dl.pairs", each.fields.map(pair => make("div",
    make("dt.data", shownName(bytesOf(pair, "field"))), make("dd.data", [...memberCell(bytesOf(pair, "value")).childNodes])))));
  const [heads, row] = {
    hash: [["Field", "Value", ""], each => [field(each), value(each), actions(each)]],
    list: [["Index", "Element"], each => [make("td.soft.narrow", each.index), value(each)]],
    set: [["Member"], each => [value(each)]],
    sorted_set: [["Member", ">Score"], each => [value(each), each.score]],
    stream: [["ID", "Fields"], each => [make("td.soft.narrow", each.id), pairs(each)]],
    bloom_filter: [["Property", "Value"], each => [field(each), value(each)]],
  }[kind];
  return table(heads, data.map(row), "This page is empty.", "members");
}
function valueView() {
  const { page } = opened, { cursors } = page;
  if (!page.kind) return empty("This key does not exist.", mayRun("set") && button("Create it", () => createKey(opened.target.key)));
  return [isText(page.kind) ? textView(page) : memberView(page), (page.cursor || cursors.length > 0) && make("div.pager",
    button("Previous", () => cursors.length && turnPage(cursors.slice(0, -1)), { id: "previous", "aria-disabled": !cursors.length }),
    make("span.soft", `Page ${cursors.length + 1}`),
    button("Next", () => page.cursor && turnPage([...cursors, page.cursor]), { id: "next", "aria-disabled": !page.cursor }))];
}
function keyActions({ kind, length }) {
  const mayEdit = isText(kind) && mayRun("set"), isTooLong = length > wholeBytesMax;
  return make("div.actions",
    mayEdit && button("Edit", editValue, { id: "edit", class: "primary", disabled: isTooLong, title: isTooLong && `The editor takes up to ${size(wholeBytesMax)}.` }),
    kind === "hash" && mayRun("hset") && button("Add field", () => editField(null), { id: "add-field", class: "primary" }),
    mayRun("pexpire") && button("Lifetime", changeLifetime, { id: "lifetime" }),
    isText(kind) && make("a.button", { href: apiAddress("keys/", opened.target), download: kind === "json" ? "value.json" : "value" }, "Download"),
    mayRun("del") && button("Delete", deleteKey, { id: "delete", class: "danger" }));
}
const expiryText = () => opened.expiry == null ? "no expiry" : `expires in ${span(Math.max(0, opened.expiry - performance.now()))}`;
function aboutKey() {
  const kind = kinds[opened.page?.kind], length = opened.page?.length;
  return kind && [badge(kind.name, "change"), make("span", kind.units ? plural(length, ...kind.units) : size(length)), make("span", expiryText())];
}
function drawKey() {
  find("keys").classList.toggle("open", !!opened);
  if (!opened) return draw("opened", empty(make("b", "Choose a key."), "Keys are grouped at each / and :, and changes appear by themselves."));
  const { target, page, error } = opened, showsVersions = place.tab === "versions";
  const tab = (text, name) => make("a", { href: keyAddress(target.key, name), "aria-current": showsVersions === !!name, id: `to-${name ?? "value"}` }, text);
  draw("opened", make("a.back", { href: keyAddress(null) }, "‹ All keys"),
    make("div.head", make("div", make("h2.data", { id: "key", tabindex: -1 }, shownName(target.key)), make("p", { id: "about" }, aboutKey())),
      page?.kind && keyActions(page)),
    make("div.subtabs", make("nav", { "aria-label": "Parts of the key" }, tab("Value"), tab("Versions", "versions")),
      page?.kind === "string" && page.lines && !showsVersions
        && button("Format JSON", () => { opened.isRaw = !opened.isRaw; drawKey(); }, { class: "quiet", "aria-pressed": !opened.isRaw })),
    make("div", error && make("p.notice.bad", { role: "alert" }, error)),
    make("div", { id: "value" }, !page ? !error && empty("Loading…") : showsVersions ? versionsView() : valueView()));
}

async function loadHistory(key) {
  const versions = [];
  try {
    for (let cursor; cursor !== null;) {
      const page = await read("history/", { ...key.target, cursor });
      versions.push(...page.data.map(({ revision, time, user, command, absent, kind }) => ({ revision, time, user, command, absent, kind })));
      cursor = page.cursor;
    }
    key.history = { versions: versions.reverse() };
    await chooseVersion(key, versions.find(each => each.revision === key.choice?.revision && key.choice.isPinned) ?? versions[0], key.choice?.isPinned);
  } catch (error) {
    key.history = { error: reasonOf(error) };
  }
}
// The history has the values too, but as JSON, whose numbers would lose digits here.
const readVersion = (key, version) => !version || version.absent ? {}
  : version.kind && !isText(version.kind) ? { kind: version.kind } : readValue(key.target, version.revision);
async function chooseVersion(key, version, isPinned) {
  if (!version) return;
  const { versions } = key.history, former = versions[versions.indexOf(version) + 1];
  const choice = key.choice = { ...key.choice, revision: version.revision, isPinned };
  const [before, after] = await Promise.all([former, version].map(each => readVersion(key, each)));
  Object.assign(choice, { version, before, after, isOldest: !former });
}
const nameText = name => name == null ? "–" : escaped(name.base64 == null ? utf8(name) : atob(name.base64));
const versionTime = version => version.time ? clock(Date.parse(version.time)) : "earlier";
function versionsView() {
  const key = opened, { history, choice } = key;
  if (!history) return empty("Loading…");
  if (!history.versions?.length) {
    return empty(history.error ?? "This key has no versions.", make("span", "A namespace keeps versions after:"),
      command(`raftnode config set keep-versions 20 --namespace ${/^[\w.-]+$/.test(currentNamespace()) ? currentNamespace() : "NAME"}`));
  }
  const choose = version => chooseVersion(key, version, true).catch(error => key.error = reasonOf(error)).then(drawKey);
  const { version, before, after, isOldest } = choice ?? {}, isCurrent = version?.revision === history.versions[0].revision;
  return make("div.versions", make("div", { id: "versions", role: "group", "aria-label": "Versions" }, history.versions.map((each, index) =>
    button([make("b", versionTime(each)), !index && badge("current", "good"), each.absent && badge("deleted", "bad"),
      make("small", each.command ? `${nameText(each.command)}${each.user ? ` by ${nameText(each.user)}` : ""}` : "from before versions were kept")],
    () => choose(each), { "aria-pressed": each.revision === choice?.revision }))),
  version && make("div", { id: "change" }, make("div.bar", make("h3", isOldest ? "The oldest version" : "What this version changed",
    make("small.soft", `revision ${version.revision}`)),
  !isCurrent && mayRun("set") && mayRun("del") && (version.absent || after.bytes != null)
    && button("Revert to this", () => revert(version, after), { id: "revert" })), difference(before, after)));
}
