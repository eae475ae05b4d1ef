// Elements, formats and requests. Text from the node is inserted as text, never as HTML.
"use strict";
const find = id => document.getElementById(id);
const nodes = content => content.flat(Infinity).filter(each => each != null && each !== false);
// Creates an element from a tag with classes, as in "p.soft", optional attributes, and its content.
function make(description, ...content) {
  const [tag, ...classes] = description.split(".");
  const element = ["svg", "path"].includes(tag) ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  if (classes.length) element.setAttribute("class", classes.join(" "));
  for (const [name, value] of Object.entries(content[0]?.constructor === Object ? content.shift() : {})) {
    if (name.startsWith("on")) (element.handlers ??= {})[name] = element[name] = value;
    else if (value != null && (value !== false || name.startsWith("aria-"))) setAttribute(element, name, value);
  }
  for (const each of nodes(content)) element.append(each);
  return element;
}
// The content security policy forbids the attribute `style`, but not the property.
const setAttribute = (element, name, value) => name === "style" ? element.style.cssText = value : element.setAttribute(name, value);
// Changes only what differs, so that the focus, a selection and scroll positions survive an update.
function fill(parent, ...content) {
  const children = nodes(content).map(each => each instanceof Node ? each : new Text(each));
  let old = parent.firstChild;
  for (const child of children) {
    const next = old?.nextSibling;
    if (!old) parent.append(child);
    else if (old.nodeName !== child.nodeName) old.replaceWith(child);
    else if (child instanceof Text) { if (old.data !== child.data) old.data = child.data; }
    else update(old, child);
    old = next;
  }
  for (let next; old; old = next) [next] = [old.nextSibling, old.remove()];
}
function update(old, element) {
  for (const name of old.getAttributeNames()) if (!element.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of element.attributes) if (old.getAttribute(name) !== value) setAttribute(old, name, value);
  for (const name in { ...old.handlers, ...element.handlers }) old[name] = element[name];
  old.handlers = element.handlers;
  fill(old, [...element.childNodes]);
}
const draw = (id, ...content) => fill(find(id), content);
function notify(id, text) {
  find(id).hidden = !text;
  draw(id, text);
}

const button = (text, onclick, attributes = {}) => make("button", { type: "button", onclick, ...attributes }, text);
const card = (title, remark, ...content) => make("section.card", make("h2", title, remark && make("span", remark)), content);
const empty = (...content) => make("div.empty", content);
const command = text => make("code.command", text);
const badge = (text, tone = "plain") => make(`span.badge.${tone}`, text);
const tiles = values => Object.entries(values).filter(([, value]) => value != null)
  .map(([name, value]) => make("div", make("dt", name), make("dd", value)));
// A head that starts with ">" is that of numbers. On a phone, each cell shows its head.
function tableRow(heads, cells) {
  return make("tr", cells.map((content, index) => {
    const cell = content?.tagName === "TD" ? content : make("td", content);
    if (heads[index].startsWith(">")) cell.classList.add("number");
    cell.dataset.head = heads[index].replace(">", "");
    return cell;
  }));
}
const tableHead = heads => make("thead", make("tr", heads.map(head =>
  make(head.startsWith(">") ? "th.number" : "th", { scope: "col" }, head.replace(">", "")))));
const table = (heads, rows, none, style = "plain") => !rows.length ? make("p.soft", none)
  : make(`table.${style}`, tableHead(heads), make("tbody", rows.map(row => tableRow(heads, row))));
// Shows how much of a limit is used. Without a limit, there is nothing to show.
function meter(used, limit, evicts) {
  if (!limit) return null;
  const part = Math.min(100, 100 * used / limit);
  return make(`span.meter.${evicts || part < 90 ? "change" : part < 100 ? "warning" : "bad"}`,
    { role: "meter", "aria-label": "Use of the limit", "aria-valuenow": part.toFixed(1) }, make("span", { style: `width: ${part.toFixed(1)}%` }));
}

const known = format => value => value == null ? "–" : format(value);
const count = known(number => (+number.toFixed(number < 10 ? 1 : 0)).toLocaleString("en"));
const plural = (number, word, words = `${word}s`) => `${count(number)} ${number === 1 ? word : words}`;
const percent = known(thousandths => `${count(thousandths / 10)}\xa0%`);
const hitRate = ({ hits, misses }) => percent(hits + misses ? 1000 * hits / (hits + misses) : null);
const time = known(us => us < 1e3 ? `${us}\xa0µs` : us < 1e6 ? `${count(us / 1e3)}\xa0ms` : `${count(us / 1e6)}\xa0s`);
const size = known(bytes => {
  let unit = 0;
  for (; bytes >= 1024 && unit < 5; unit++) bytes /= 1024;
  return `${+bytes.toFixed(1)}\xa0${["B", "KiB", "MiB", "GiB", "TiB", "PiB"][unit]}`;
});
const span = ms => ms < 120e3 ? `${Math.round(ms / 1e3)}\xa0s` : ms < 72e5 ? `${Math.round(ms / 6e4)}\xa0min`
  : ms < 1728e5 ? `${Math.round(ms / 36e5)}\xa0h` : `${count(Math.round(ms / 864e5))}\xa0days`;
// Times are in UTC, like those in the log. One of another day has its date.
const dated = ms => new Date(ms).toISOString().slice(0, 19).replace("T", " ");
const clock = ms => dated(ms).slice(dated(ms).slice(0, 10) === dated(activity.now).slice(0, 10) ? 11 : 0);

// The latest answer of `/activity`. A program's own state machine has no `viewer`, and so no keys, users or settings.
let activity = { now: Date.now(), events: [], nodes: [] };
// The view and its parameters, from the fragment of the address.
let place = { view: "" };
const address = (view, parameters = {}) => `#${view}?${new URLSearchParams(Object.entries(parameters).filter(([, value]) => value != null))}`;
// Browsers refuse to fetch from an address with a user and a password. They send those of the page anyway.
const route = path => Object.assign(new URL(path, location.href), { username: "", password: "" });
async function ask(path) {
  try {
    const answer = await fetch(route(path), { signal: AbortSignal.timeout(5000) });
    return answer.headers.get("content-type") === "application/json" ? await answer.json()
      : { error: (await answer.text()).trim() || `The answer has the status ${answer.status}.` };
  } catch {
    return { error: "This node does not answer." };
  }
}
// Slow work runs less often, and a page that nobody sees costs the node nothing.
async function repeat(ms, work) {
  const start = performance.now();
  try {
    await work();
  } finally {
    const again = () => repeat(ms, work);
    setTimeout(() => document.hidden ? document.addEventListener("visibilitychange", again, { once: true }) : again(),
      Math.max(ms, performance.now() - start));
  }
}

let toastTimer;
function toast(text) {
  draw("toast", text);
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => draw("toast"), 4000);
}
// Opens a dialog. It stays open if `accept` returns a reason.
function askUser(title, body, { action, tone = "primary", accept } = {}) {
  draw("prompt-title", title);
  find("prompt-body").replaceChildren(...nodes([body]));
  notify("prompt-error");
  Object.assign(find("prompt-accept"), { textContent: action, hidden: !action, className: tone });
  draw("prompt-cancel", action ? "Cancel" : "Close");
  let isBusy = false;
  find("prompt-form").onsubmit = async event => {
    event.preventDefault();
    if (isBusy || !accept) return;
    isBusy = true;
    const reason = await accept();
    isBusy = false;
    if (reason) notify("prompt-error", reason);
    else find("prompt").close();
  };
  find("prompt").showModal();
}
find("prompt-cancel").onclick = () => find("prompt").close();
