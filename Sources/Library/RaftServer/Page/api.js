// The client of `/v1`. Keys, fields and values are bytes.
const kinds = {
  string: { name: "string" }, json: { name: "document" }, hash: { name: "hash", units: ["field"] }, list: { name: "list", units: ["element"] },
  set: { name: "set", units: ["member"] }, sorted_set: { name: "sorted set", units: ["member"] },
  stream: { name: "stream", units: ["entry", "entries"] }, bloom_filter: { name: "Bloom filter", units: ["item"] },
};
const isText = kind => kind === "string" || kind === "json";
const mayRun = name => activity.viewer.may_run.includes(name);
const bytesOf = (object, name) => object[`${name}_base64`] == null ? utf8(object[name] ?? "") : atob(object[`${name}_base64`]);
// The condition that a key is as it was read. An absent key has no version.
const unchanged = version => version ? { "If-Match": `"${version}"` } : { "If-None-Match": "*" };

class RequestFailure extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}
// Returns the reason for a failed request, and rethrows a mistake of this script.
function reasonOf(error) {
  if (error instanceof RequestFailure) return error.message;
  throw error;
}
const absentIfMissing = error => error.status === 404 ? {} : Promise.reject(error);
const apiAddress = (path, parameters) => route(`v1/${path}?` + Object.entries(parameters).filter(([, value]) => value != null)
  .map(([name, value]) => `${name}=${String(value).replace(/[^\w.-]+/g, bytes => hex(bytes, "%"))}`).join("&"));
async function send(method, path, parameters, { headers, bytes } = {}) {
  const doubt = method === "GET" ? "" : " The change may have been made.";
  let answer, body;
  try {
    answer = await fetch(apiAddress(path, parameters), { method, headers, body: bytes == null ? null : arrayOf(bytes), signal: AbortSignal.timeout(20e3) });
    body = new Uint8Array(await answer.arrayBuffer());
  } catch {
    throw new RequestFailure(0, `This node does not answer.${doubt}`);
  }
  const isJSON = answer.headers.get("content-type")?.startsWith("application/json");
  if (answer.ok) return { body, isJSON, version: answer.headers.get("etag")?.slice(1, -1) };
  const text = new TextDecoder().decode(body), { message, outcome } = isJSON ? JSON.parse(text).error : { message: text.trim() || answer.statusText };
  throw new RequestFailure(answer.status, message.replace(/^./, first => first.toUpperCase()).replace(/\.?$/, ".") + (outcome === "unknown" ? doubt : ""));
}
// A revision may have more digits than a number of JavaScript.
const read = async (path, parameters) => JSON.parse(decoder.decode((await send("GET", path, parameters)).body), (name, value, context) =>
  typeof value === "number" && (name === "version" || name === "revision") ? context?.source ?? String(value) : value);
// Returns the `kind`, `bytes` and `version` of a key, now or at a revision. An absent key has none, and a collection no bytes.
async function readValue(target, at) {
  const { kind, version } = at ? { kind: "string" } : await read("members/", { ...target, limit: 1 }).catch(absentIfMissing);
  if (!isText(kind)) return { kind, version };
  const answer = await send("GET", "keys/", { ...target, at }).catch(absentIfMissing);
  return answer.body ? { kind: answer.isJSON ? "json" : "string", bytes: bytesIn(answer.body), version: answer.version } : {};
}
// The same for a field of a hash, with the version of the key. That is read first, so a later change fails its condition.
async function readField(target, field) {
  const { kind, version } = await read("members/", { ...target, limit: 1 }).catch(absentIfMissing);
  if (kind && kind !== "hash") throw new RequestFailure(409, `This key is a ${kinds[kind].name}, not a hash.`);
  const { body } = kind ? await send("GET", "fields/", { ...target, field }).catch(absentIfMissing) : {};
  return body ? { kind: "string", bytes: bytesIn(body), version } : { version };
}
