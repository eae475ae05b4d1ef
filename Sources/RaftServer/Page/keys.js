// The part of the script that browses `/keys`. Its state is in the fragment of the address.
// The node writes odd bytes as \xNN and doubles backslashes. A pattern keeps them doubled, as its own escape.
const encoded = (text, isPattern) => text.toWellFormed().replace(/\\x([0-9a-fA-F]{2})|\\\\|[^]/gu,
  (all, hex) => hex ? `%${hex}` : all === "\\\\" && !isPattern ? "%5C" : encodeURIComponent(all));
const fragment = choice => `#keys?${new URLSearchParams(choice)}`;
const link = (text, choice) => Object.assign(make("a", text || "(empty)"), { href: fragment(choice) });
// The numbers of the latest requests. An answer to an earlier one is dropped.
let listing = 0, opening = 0, listed;
function offerMore(id, cursor, proceed) {
  find(id).hidden = (cursor ?? "0") === "0";
  find(id).onclick = () => proceed(cursor);
}
function markOpened() {
  for (const each of find("found").querySelectorAll("a")) each.ariaCurrent = each.hash === location.hash;
}
async function listKeys(choice, cursor = "0") {
  const number = ++listing, keys = [];
  const query = `keys?namespace=${encoded(choice.namespace)}&match=${encoded(choice.match || "*", true)}`;
  let answer, rounds = 0;
  table("found", [], [], "Searching…");
  offerMore("more-keys");
  do {
    answer = await ask(`${query}&cursor=${cursor}${rounds > 1 ? "&sparse=1" : ""}`);
    if (number !== listing) return;
    keys.push(...answer.keys ?? []);
    cursor = answer.cursor ?? cursor;
  } while (!answer.error && cursor !== "0" && keys.length < 50 && ++rounds < 100);
  table("found", [], keys.map(({ name, cut, type }) =>
    [cell(cut ? name : link(name, { ...choice, key: name }), "data"), cell(type, "soft")]),
    answer.error ?? (keys.length ? "" : cursor === "0" ? "No keys were found." : "No keys were found so far."));
  offerMore("more-keys", cursor, next => listKeys(choice, next));
  markOpened();
}
async function openKey(namespace, key, cursor = "0") {
  const number = ++opening;
  find("opened").hidden = key == null;
  if (key == null) return;
  const answer = await ask(`keys?namespace=${encoded(namespace)}&key=${encoded(key)}&cursor=${encodeURIComponent(cursor)}`);
  if (number !== opening) return;
  const { type, length, ttl_ms, rows = [] } = answer;
  const units = { hash: "fields", list: "elements", set: "members", zset: "members", stream: "entries" }[type];
  say("key", key || "(empty)");
  say("about", answer.error ?? [type, type === "string" ? size(length) : units && `${units}: ${count(length)}`,
    ttl_ms < 0 ? "no expiry" : `expires in ${span(ttl_ms)}`].filter(Boolean).join(" · "));
  table("value", [], rows.map((row, place) =>
    [...type === "list" ? [cell(+cursor + place, "soft")] : [], ...row.map(text => cell(text, "data"))]));
  offerMore("more-value", answer.cursor, next => openKey(namespace, key, next));
  find("value").parentElement.scrollTop = 0;
  find("key").scrollIntoView({ block: "nearest" });
}
function navigate() {
  const isBrowsing = location.hash.startsWith("#keys");
  find("to-keys").ariaCurrent = find("cluster").hidden = isBrowsing;
  find("to-cluster").ariaCurrent = find("browser").hidden = !isBrowsing;
  if (!isBrowsing) return listed = null;
  const { namespace = "default", match = "", key } = Object.fromEntries(new URLSearchParams(location.hash.slice(5)));
  if (listed !== fragment({ namespace, match })) {
    listed = fragment({ namespace, match });
    find("namespace").value = namespace === "default" ? "" : namespace;
    find("match").value = match;
    listKeys({ namespace, match });
  }
  markOpened();
  openKey(namespace, key);
}
onhashchange = navigate;
find("search").onsubmit = event => {
  event.preventDefault();
  location.hash = fragment({ namespace: find("namespace").value || "default", match: find("match").value });
  listed = null;
  navigate();
};
find("login").onclick = async () => { if ((await fetch(route("login"))).ok) location.reload(); };
