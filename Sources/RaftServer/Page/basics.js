// The script's elements, formats and requests. It inserts text from the node as text, never as HTML.
"use strict";
const find = id => document.getElementById(id);
function make(name, content = [], className = "") {
  const element = Object.assign(document.createElement(name), className ? { className } : {});
  element.append(...[content].flat());
  return element;
}
// Only what differs is replaced, so that a selection and the focus survive an update.
function fill(parent, children) {
  children.forEach((child, place) => {
    const old = parent.children[place];
    if (!old) parent.append(child);
    else if (old.isEqualNode(child)) return;
    else if (old.tagName === child.tagName && child.matches("tbody, tr")) fill(old, [...child.children]);
    else old.replaceWith(child);
  });
  while (parent.children.length > children.length) parent.lastElementChild.remove();
}
const say = (id, text) => { if (find(id).textContent !== text) find(id).textContent = text; };
const cell = (content, className) => make("td", content, className);
function table(id, heads, rows, note) {
  const line = row => make("tr", row.map((content, place) => {
    const made = content instanceof Element ? content : cell(content);
    if (heads[place]) made.dataset.head = heads[place];
    return made;
  }));
  fill(find(id), [
    make("thead", rows.length && heads.length ? make("tr", heads.map(head => make("th", head))) : []),
    make("tbody", rows.map(line)), ...note ? [make("caption", note)] : [],
  ]);
}
const facts = (id, values) => fill(find(id), Object.entries(values).filter(fact => fact[1] != null)
  .map(([name, value]) => make("div", [make("dt", name), make("dd", value)])));

const known = format => value => value == null ? "–" : format(value);
const count = known(number => (+number.toFixed(number < 10 ? 1 : 0)).toLocaleString("en"));
const percent = known(thousandths => `${count(thousandths / 10)} %`);
const time = known(us => us < 1e3 ? `${us} µs` : us < 1e6 ? `${count(us / 1e3)} ms` : `${count(us / 1e6)} s`);
const size = known(bytes => {
  let unit = 0;
  for (; bytes >= 1024 && unit < 4; unit++) bytes /= 1024;
  return `${+bytes.toFixed(1)} ${["B", "KiB", "MiB", "GiB", "TiB"][unit]}`;
});
const span = ms => ms < 120e3 ? `${Math.round(ms / 1e3)} s` : ms < 72e5 ? `${Math.round(ms / 6e4)} min`
  : ms < 1728e5 ? `${Math.round(ms / 36e5)} h` : `${count(Math.round(ms / 864e5))} days`;
// Times are in UTC, like those in the log. One of another day has its date.
function clock(ms) {
  const [text, today] = [ms, activity.now].map(each => new Date(each).toISOString());
  return text.slice(text.slice(0, 10) === today.slice(0, 10) ? 11 : 5, 19).replace("T", " ");
}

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
let activity = { now: Date.now(), events: [], nodes: [] };
