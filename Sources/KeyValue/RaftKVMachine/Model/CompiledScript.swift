import RaftCore
import RaftScript
import RaftStore

/// A script that is ready to run.
final class CompiledScript: Hashable, Sendable {
  let script: LuaScript
  /// The SHA-1 digest of the script's text, in hexadecimal digits.
  let digest: Bytes

  init(script: LuaScript, digest: Bytes) { (self.script, self.digest) = (script, digest) }

  static func == (one: CompiledScript, other: CompiledScript) -> Bool { one.digest == other.digest }
  func hash(into hasher: inout Hasher) { hasher.combine(digest) }
}

/// Up to a few hundred scripts, by their texts or by their digests. A binary search of so few takes less time than
/// hashing one key.
struct CompiledScriptMap: Hashable, Sendable {
  private struct Entry: Hashable {
    let key: Bytes
    let script: CompiledScript
  }

  /// The scripts, in the order of their keys.
  private var entries: [Entry] = []

  var count: Int { entries.count }

  subscript(key: Bytes) -> CompiledScript? {
    let (position, isThere) = search(key)
    return isThere ? entries[position].script : nil
  }

  /// Adds a script, and returns true, unless its key is already there.
  @discardableResult
  mutating func insert(_ script: CompiledScript, for key: Bytes) -> Bool {
    let (position, isThere) = search(key)
    if !isThere { entries.insert(Entry(key: key, script: script), at: position) }
    return !isThere
  }

  private func search(_ key: Bytes) -> (position: Int, isThere: Bool) {
    let position = entries.indices.partitionPoint { compare(entries[$0].key, key) >= 0 }
    return (position, position < entries.count && entries[position].key == key)
  }
}
