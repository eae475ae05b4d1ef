// Changes of keys. Each is conditional on the version that the viewer has seen.

// The `target`, `field` and `kind` that are being edited, and the `base` value that a save may replace.
let edit;
const editorValue = find("edit-value"), usesEscapes = () => find("edit-escapes").checked && edit.kind !== "json";
const editedBytes = () => usesEscapes() ? unescaped(editorValue.value) : utf8(editorValue.value);
const isSameValue = (one, other) => one.kind === other.kind && one.bytes === other.bytes;
const isPlain = bytes => splitVisible(bytes, hiddenInValue).length === 1;
const showFailure = error => toast(reasonOf(error));
async function finishChange(text) {
  toast(text);
  await Promise.all([loadKey(), refreshTree()]);
}
// Returns the seconds in a text such as "90" or "15m", or null for an empty one.
function secondsIn(text) {
  if (!text.trim()) return null;
  const [, number, unit] = text.trim().match(/^(\d+(?:\.\d+)?) *(s|m|min|h|d|days?)?$/) ?? [];
  const seconds = number * { s: 1, m: 60, h: 3600, d: 86400 }[unit?.[0] ?? "s"];
  if (!(seconds >= 0.001)) throw new RequestFailure(400, "Give a lifetime such as 90s, 15m, 2h or 7d, or none.");
  return +seconds.toFixed(3);
}

// Returns the reason why the value can't be saved, with its offset; null if it can.
function checkEdit() {
  const text = editorValue.value, isDocument = edit.kind === "json";
  let mistake = isDocument || edit.heldJSON ? jsonMistake(text) : null;
  if (isDocument && !mistake && /^\s*["n]/.test(text) && !/^["n]/.test(edit.base.bytes ?? "")) {
    mistake = { offset: 0, text: "A lone string or null would not stay a document." };
  }
  find("edit-check").className = !mistake ? "soft" : isDocument ? "bad" : "warning";
  draw("edit-check", !mistake ? isDocument ? "Valid JSON" : size(editedBytes().length) : isDocument ? mistake.text : `This string was JSON. ${mistake.text}`);
  find("edit-format").hidden = !isDocument;
  find("edit-escapes-label").hidden = isDocument;
  find("edit-field-label").hidden = edit.kind !== "hash" || edit.field != null;
  editorValue.ariaInvalid = isDocument && !!mistake;
  return isDocument ? mistake : null;
}
function openEditor(title, state) {
  const { bytes = "" } = (edit = state).base;
  draw("edit-title", title);
  find("edit-new").hidden = !edit.isNew;
  find("conflict").hidden = true;
  // A text area would turn a carriage return into a line feed, and has no place for other bytes.
  find("edit-escapes").checked = !isPlain(bytes);
  edit.heldJSON = edit.kind !== "json" && isPlain(bytes) && jsonIn(bytes) != null;
  editorValue.value = edit.kind === "json" ? formatted(decoded(bytes)) : usesEscapes() ? escaped(bytes, hiddenInValue) : decoded(bytes);
  edit.firstBytes = editedBytes();
  find("edit-field").value = find("edit-ttl").value = "";
  notify("edit-error");
  draw("edit-save", edit.isNew ? "Create" : "Save");
  draw("edit-cancel", "Cancel");
  checkEdit();
  find("editor").showModal();
  editorValue.setSelectionRange(0, 0);
  editorValue.scrollTop = 0;
  (edit.isNew ? find("edit-key") : find("edit-field-label").hidden ? editorValue : find("edit-field")).focus();
}
function createKey(name) {
  find("edit-key").value = escaped(name);
  openEditor("New key", { isNew: true, target: { namespace: tree.namespace }, kind: find("edit-kind").value, base: {} });
}
async function editValue() {
  const { target } = opened, base = await readValue(target).catch(showFailure);
  if (base?.bytes == null) return loadKey();
  openEditor([`Edit the ${kinds[base.kind].name} `, make("span.data", shownName(target.key, 200))], { target, kind: base.kind, base });
}
async function editField(field) {
  const { target, page } = opened, base = field == null ? { version: page.version } : await readField(target, field).catch(showFailure);
  if (base) openEditor(field == null ? "Add a field" : ["Edit the field ", make("span.data", shownName(field, 200))], { target, field, kind: "hash", base });
}
function showConflict(current, what) {
  const { base } = edit, noun = current.bytes == null && current.kind ? `, and is a ${kinds[current.kind].name}` : "";
  draw("conflict", make("p.notice.warning", make("b", !current.kind ? `Somebody has deleted this ${what}.`
    : !base.kind ? `This ${what} exists already${noun}.` : `Somebody has changed this ${what}${noun}.`), " Nothing was saved. Your text is still below."),
  difference(base, current));
  find("conflict").hidden = false;
  find("conflict").focus();
  draw("edit-save", current.kind ? "Overwrite with mine" : "Create it again");
  edit.base = current;
}
// Returns whether the value was stored. If not, the editor shows the change that was in the way.
async function store(target, field, ttl) {
  const bytes = editedBytes(), isField = edit.kind === "hash";
  const type = edit.kind === "json" ? "application/json" : "application/octet-stream";
  const readCurrent = () => isField ? readField(target, field) : readValue(target);
  // What was shown about one name says nothing about another.
  const subject = JSON.stringify([target.key, isField && field]), isNamed = edit.isNew || isField && edit.field == null;
  if (isNamed && edit.subject !== subject) Object.assign(edit, { subject, base: {} });
  for (let attempt = 0; attempt < 5; attempt++) {
    if (attempt || isNamed) {
      const current = await readCurrent();
      // A new lifetime, or a change of another field, is kept by this write. Only its version vouches for a collection.
      const isUnseen = current.kind && current.bytes == null && current.version !== edit.base.version;
      if (isUnseen || !isSameValue(current, edit.base)) return showConflict(current, isField ? "field" : "key");
      edit.base = current;
    }
    try {
      await send("PUT", isField ? "fields/" : "keys/", isField ? { ...target, field } : { ...target, ttl: ttl ?? (edit.isNew ? null : "keep") },
        { bytes, headers: { ...unchanged(edit.base.version), "Content-Type": type } });
      if (isField && ttl) await send("PUT", "ttl/", { ...target, ttl });
      return true;
    } catch (error) {
      if (error.status !== 412) throw error;
    }
  }
  throw new RequestFailure(412, "This key changes too often, so nothing was saved. Try again.");
}
async function save() {
  const mistake = checkEdit();
  if (mistake) {
    editorValue.focus();
    return editorValue.setSelectionRange(mistake.offset, mistake.offset + 1);
  }
  if (edit.isSaving) return;
  const state = Object.assign(edit, { isSaving: true }), target = edit.isNew ? { ...edit.target, key: unescaped(find("edit-key").value) } : edit.target;
  notify("edit-error");
  try {
    if (!await store(target, edit.field ?? unescaped(find("edit-field").value), secondsIn(find("edit-ttl").value))) return;
    find("editor").close();
    if (state.isNew) location.hash = keyAddress(target.key);
    finishChange(state.isNew ? "Created." : "Saved.");
  } catch (error) {
    notify("edit-error", reasonOf(error));
  } finally {
    state.isSaving = false;
  }
}
const hasUnsavedText = () => find("editor").open && editedBytes() !== edit.firstBytes;
function leaveEditor(event) {
  event.preventDefault();
  if (edit.isSaving) return;
  if (!hasUnsavedText() || edit.isLeaving) return find("editor").close();
  edit.isLeaving = true;
  draw("edit-cancel", "Discard my text");
}
find("edit-cancel").onclick = find("editor").oncancel = leaveEditor;
onbeforeunload = event => { if (hasUnsavedText()) event.preventDefault(); };
find("edit-form").onsubmit = event => {
  event.preventDefault();
  save();
};
find("editor").onkeydown = event => {
  if (event.key === "Escape") return leaveEditor(event);
  if (!(event.ctrlKey || event.metaKey) || !["Enter", "s"].includes(event.key)) return;
  event.preventDefault();
  if (!event.repeat) save();
};
// A double click or a held key would otherwise accept a conflict in the moment in which it appears.
for (const id of ["edit-save", "prompt-accept"]) find(id).onclick = event => event.detail < 2;
find("prompt").onkeydown = event => !event.repeat || event.key !== "Enter";
editorValue.oninput = () => {
  edit.isLeaving = false;
  draw("edit-cancel", "Cancel");
  checkEdit();
};
find("edit-kind").onchange = () => {
  edit.kind = find("edit-kind").value;
  checkEdit();
};
find("edit-format").onclick = () => { if (!jsonMistake(editorValue.value)) editorValue.value = formatted(editorValue.value); };
find("edit-escapes").onchange = ({ target }) => {
  const bytes = target.checked ? utf8(editorValue.value) : unescaped(editorValue.value), needsEscapes = !target.checked && !isPlain(bytes);
  notify("edit-error", needsEscapes && "This value has bytes that can only be shown as \\xNN.");
  if (needsEscapes) target.checked = true;
  else editorValue.value = target.checked ? escaped(bytes, hiddenInValue) : decoded(bytes);
};
find("create").onclick = () => {
  const row = treeRows().find(each => each.id === tree.current);
  createKey(row?.isGroup ? row.name : row?.name?.replace(/[^/:]*$/, "") ?? tree.root.prefix);
};

// Asks before a change of the whole key. If the key changes meanwhile, it says so and asks again. A counter could otherwise never be deleted.
function confirmChange(title, body, action, tone, done, change) {
  let headers = unchanged(opened.page.version);
  askUser(title, body, { action, tone, async accept() {
    try {
      await change(headers);
      finishChange(done);
    } catch (error) {
      if (error.status !== 412) return reasonOf(error);
      headers = { "If-Match": "*" };
      loadKey();
      draw("prompt-accept", `${action} anyway`);
      return "Somebody has changed or deleted this key meanwhile, so nothing was done. Cancel to look at it.";
    }
  } });
}
function deleteKey() {
  const { target } = opened;
  confirmChange("Delete this key?", make("p.data", shownName(target.key)), "Delete", "danger", "Deleted.", headers => send("DELETE", "keys/", target, { headers }));
}
function changeLifetime() {
  const { target, expiry } = opened, input = make("input", { id: "ttl", placeholder: "90s, 15m, 2h or 7d", autocomplete: "off", autocapitalize: "off" });
  const now = expiry == null ? "This key does not expire." : `This key ${expiryText()}. Without a lifetime, it stays.`;
  confirmChange("Set the lifetime", [make("label", "Expires in", input), make("p.note", now)], "Set", "primary", "The lifetime is set.", headers => {
    const ttl = secondsIn(input.value);
    return send(ttl ? "PUT" : "DELETE", "ttl/", { ...target, ttl }, { headers });
  });
}
// Asks before a value is replaced, and shows the difference. If the value changes meanwhile, it shows the new difference and asks again.
async function confirmReplacement(title, action, tone, done, readCurrent, replacement, change) {
  let current = await readCurrent().catch(showFailure);
  if (!current) return;
  askUser(title, difference(current, replacement), { action, tone, async accept() {
    try {
      for (let attempt = 0; attempt < 5; attempt++) {
        if (await change(current).then(() => true, error => error.status === 412 ? false : Promise.reject(error))) return void finishChange(done);
        const shown = current;
        if (!isSameValue(shown, current = await readCurrent())) break;
      }
      draw("prompt-body", difference(current, replacement));
      return "Somebody has changed this meanwhile, so nothing was done. This is the difference now.";
    } catch (error) {
      return reasonOf(error);
    }
  } });
}
function deleteField(field) {
  const { target } = opened;
  confirmReplacement(["Delete the field ", make("span.data", shownName(field, 200)), "?"], "Delete", "danger", "Deleted.", () => readField(target, field), {},
    current => send("DELETE", "fields/", { ...target, field }, { headers: unchanged(current.version) }));
}
function revert(version, value) {
  const { target, choice } = opened;
  // The revision is read first, so that it is never newer than the value that is shown.
  const readCurrent = async () => ({ since: (await read("diff/", { ...target, from: version.revision })).revision, ...await readValue(target) });
  confirmReplacement(`Revert to the version of ${versionTime(version)}?`, "Revert", "primary", "Reverted.", readCurrent, value, async current => {
    await send("POST", "revert/", { ...target, to: version.revision, if_unchanged_since: current.since });
    choice.isPinned = opened.choice.isPinned = false;
  });
}
