// Turns bytes into text and back, and formats, checks and compares texts. Bytes are strings with one character for each.
const encoder = new TextEncoder(), decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
function arrayOf(bytes) {
  const array = new Uint8Array(bytes.length);
  for (let index = 0; index < bytes.length; index++) array[index] = bytes.charCodeAt(index);
  return array;
}
function bytesIn(array) {
  let bytes = "";
  for (let start = 0; start < array.length; start += 8192) bytes += String.fromCharCode(...array.subarray(start, start + 8192));
  return bytes;
}
const utf8 = text => bytesIn(encoder.encode(text));
function decoded(bytes) {
  try {
    return decoder.decode(arrayOf(bytes));
  } catch {
    return null;
  }
}
const hex = (bytes, mark) => bytes.replace(/[^]/g, byte => mark + byte.charCodeAt(0).toString(16).padStart(2, "0"));

// The characters that a reader would miss, or that reorder others. Values may have lines, and the joiners of emoji and scripts.
const hiddenInName = /[\p{C}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}]/gu;
const hiddenInValue = new RegExp(String.raw`(?![\n\t\u200c\u200d\ufe0f])` + hiddenInName.source, "gu");
// Returns visible text at the even indexes, and between them the other bytes as \xNN.
function splitVisible(bytes, hidden) {
  const whole = decoded(bytes), parts = [""];
  if (whole?.search(hidden) === -1) return [whole];
  for (const [run] of bytes.matchAll(/[ -~]+|[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[^]/g)) {
    const text = run < "\x80" ? run : run.length === 1 ? null : decoded(run);
    if (text?.search(hidden) === -1) parts[parts.length - 1] += text;
    else if (parts.length > 1 && !parts.at(-1)) parts[parts.length - 2] += hex(run, "\\x");
    else parts.push(hex(run, "\\x"), "");
  }
  return parts;
}
const doubled = parts => parts.map((part, index) => index % 2 ? part : part.replaceAll("\\", "\\\\"));
// `unescaped` returns exactly the bytes that `escaped` was given. The node writes names in the same way.
const escaped = (bytes, hidden = hiddenInName) => doubled(splitVisible(bytes, hidden)).join("");
const unescaped = text => utf8(text).replace(/\\x([0-9a-fA-F]{2})|\\\\/g, (_, digits) => digits ? String.fromCharCode(parseInt(digits, 16)) : "\\");
// An element for each escape of a long binary value would freeze the page.
const marked = parts => [...parts.slice(0, 2000).map((part, index) => index % 2 ? make("span.escape", part) : part), parts.slice(2000).join("")];
const shownName = (bytes, limit = 1024) => !bytes ? make("i.soft", "(empty)")
  : [marked(doubled(splitVisible(bytes.slice(0, limit), hiddenInName))), bytes.length > limit && "…"];
const shownValue = bytes => marked(splitVisible(bytes, hiddenInValue));

// JSON stays text throughout. JSON.parse would round numbers, reorder members, and drop repeated names.
const jsonToken = /"[^"\\\0-\x1f]*(?:\\(?:["\\/bfnrt]|u[0-9a-fA-F]{4})[^"\\\0-\x1f]*)*"|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null|[^ \t\r\n]/g;
// Returns the first mistake in a JSON text, with its offset; null if there is none.
function jsonMistake(text) {
  const closers = [];
  let expected = "value", mayClose = false;
  const mistake = offset => {
    const lines = text.slice(0, offset).split("\n");
    const wanted = { value: "a value", name: "a name in double quotes", colon: "a colon", next: closers.length ? `a comma or ${closers.at(-1)}` : "the end" };
    const isBadString = text[offset] === '"' && ["value", "name"].includes(expected);
    return { offset, text: `Line ${lines.length}, column ${lines.at(-1).length + 1}: `
      + (isBadString ? "this string has no end, or a bad escape." : `expected ${wanted[expected]}.`) };
  };
  for (const { 0: token, index } of text.matchAll(jsonToken)) {
    const isScalar = token.length > 1 || /\d/.test(token);
    if (token === closers.at(-1) && (mayClose || expected === "next")) [expected] = ["next", closers.pop()];
    else if (expected === "value" && "{[".includes(token)) [expected] = [token === "{" ? "name" : "value", closers.push(token === "{" ? "}" : "]")];
    else if (expected === "value" && isScalar) expected = "next";
    else if (expected === "name" && isScalar && token[0] === '"') expected = "colon";
    else if (expected === "colon" && token === ":") expected = "value";
    else if (expected === "next" && token === "," && closers.length) expected = closers.at(-1) === "}" ? "name" : "value";
    else return mistake(index);
    mayClose = token === "{" || token === "[";
  }
  return expected === "next" && !closers.length ? null : mistake(text.length);
}
// Indents valid JSON, and escapes its hidden characters.
function formatted(json) {
  let text = "", depth = 0, isOpening = false;
  for (const [token] of json.matchAll(jsonToken)) {
    const isClosing = token === "}" || token === "]";
    if (isClosing) depth--;
    if (isClosing !== isOpening || token === ",") text += `${token === "," ? "," : ""}\n${"  ".repeat(Math.min(depth, 40))}`;
    if (token !== ",") text += token === ":" ? ": " : token;
    if (isOpening = token === "{" || token === "[") depth++;
  }
  return text.replace(hiddenInValue, found => found.replace(/[^]/g, unit => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`));
}
// Returns the text of a string that holds a JSON object or array; null for any other.
function jsonIn(bytes) {
  const text = /^\s*[[{]/.test(bytes) ? decoded(bytes) : null;
  return text != null && !jsonMistake(text) ? text : null;
}
function colored(line) {
  const parts = [];
  let end = 0;
  for (const { 0: token, index } of line.matchAll(jsonToken)) {
    if (token.length === 1 && !/\d/.test(token)) continue;
    const kind = token[0] !== '"' ? "literal" : line[index + token.length] === ":" ? "name" : "string";
    parts.push(line.slice(end, index), make(`span.${kind}`, token));
    end = index + token.length;
  }
  return [...parts, line.slice(end)];
}

// Returns the lines of both texts, each after "-", "+" or " ". Very different long texts count as replaced.
function compared(before, after) {
  let start = 0, end = 0;
  while (start < Math.min(before.length, after.length) && before[start] === after[start]) start++;
  while (start + end < Math.min(before.length, after.length) && before.at(-1 - end) === after.at(-1 - end)) end++;
  const [old, now] = [before, after].map(lines => lines.slice(start, lines.length - end));
  const width = now.length + 1, common = old.length * width < 16e6 ? new Uint16Array((old.length + 1) * width) : null;
  const kept = (row, column) => common?.[row * width + column] ?? 0;
  for (let row = old.length - 1; common && row >= 0; row--) {
    for (let column = now.length - 1; column >= 0; column--) {
      common[row * width + column] = old[row] === now[column] ? kept(row + 1, column + 1) + 1 : Math.max(kept(row + 1, column), kept(row, column + 1));
    }
  }
  const lines = before.slice(0, start).map(line => ` ${line}`);
  for (let row = 0, column = 0; row < old.length || column < now.length;) {
    if (old[row] === now[column]) [column] = [column + 1, lines.push(` ${old[row++]}`)];
    else if (column === now.length || row < old.length && kept(row + 1, column) >= kept(row, column + 1)) lines.push(`-${old[row++]}`);
    else lines.push(`+${now[column++]}`);
  }
  return lines.concat(before.slice(before.length - end).map(line => ` ${line}`));
}
// Shows the difference between two values, each with `kind` and `bytes`. An absent one has neither.
function difference(before, after) {
  const [old, now] = [before, after].map(({ kind, bytes }) => bytes == null ? []
    : (kind === "json" ? formatted(decoded(bytes)) : escaped(bytes, hiddenInValue)).split("\n"));
  const lines = compared(old, now), isChange = line => line[0] !== " ", rows = [];
  lines.forEach((line, index) => {
    if (lines.slice(Math.max(0, index - 3), index + 4).some(isChange)) rows.push(line);
    else if (rows.at(-1) !== " ⋯") rows.push(" ⋯");
  });
  const tags = { "-": "del", "+": "ins", " ": "span" }, rowsMax = 5000;
  return [
    before.kind && after.kind && before.kind !== after.kind && make("p.soft", `The type changes from ${kinds[before.kind].name} to ${kinds[after.kind].name}.`),
    !lines.some(isChange) ? make("p.soft", before.bytes == null ? "There is no text to compare." : "The text is the same.")
      : make("pre.diff", { tabindex: 0 }, rows.slice(0, rowsMax).map(row => make(tags[row[0]], row.slice(1))),
        rows.length > rowsMax && make("span", `⋯ and ${plural(rows.length - rowsMax, "more line")}`)),
  ];
}
