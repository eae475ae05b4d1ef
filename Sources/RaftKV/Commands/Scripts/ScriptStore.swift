import RaftCOpenSSL
import RaftCore
import RaftScript
import RaftStore
import RaftSystem
import Synchronization

/// A cache of the scripts that this node has compiled. It may drop scripts at any time.
final class CompiledScripts: Sendable {
  struct Script: Sendable {
    let script: LuaScript
    /// The SHA-1 digest of the script's text, in hexadecimal digits.
    let digest: Bytes
  }

  /// The text of a script, which is hashed as a whole and not byte by byte.
  private struct Text: Hashable {
    let bytes: Bytes

    func hash(into hasher: inout Hasher) { bytes.withUnsafeBytes { hasher.combine(bytes: $0) } }
  }

  private struct Known {
    var scripts: [Text: Script] = [:]
    var bytes = 0
  }

  private static let countMax = 500
  /// The maximum size of the source text. The compiled form takes about a hundred times as much memory.
  private static let bytesMax = 1 << 20
  /// The maximum size of one cached text.
  static let textBytesMax = bytesMax / 8
  private let known = Mutex(Known())

  func script(for text: Bytes) throws(LuaSyntaxError) -> Script {
    if let script = known.withLock({ $0.scripts[Text(bytes: text)] }) { return script }
    let script = Script(script: try LuaScript(ScriptHeader.body(of: text)), digest: Self.digest(of: text))
    guard text.count <= Self.textBytesMax else { return script }
    known.withLock { known in
      if known.scripts.count >= Self.countMax || known.bytes + text.count > Self.bytesMax { known = Known() }
      if known.scripts.updateValue(script, forKey: Text(bytes: text)) == nil { known.bytes += text.count }
    }
    return script
  }

  /// Returns the SHA-1 digest of some bytes, in hexadecimal digits.
  static func digest(of bytes: Bytes) -> Bytes {
    var digest = Bytes(repeating: 0, count: 20)
    EVP_Digest(bytes, bytes.count, &digest, nil, EVP_sha1(), nil)
    let digits = Bytes("0123456789abcdef".utf8)
    return digest.flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }
  }
}

extension KeyLayout {
  /// The range of scripts that clients can call by digest. The values are their texts.
  static let scripts: (lower: Bytes, upper: Bytes) = ([0, 0, 0, 0, 7], [0, 0, 0, 0, 8])

  /// Whether a pair of a snapshot is a script stored under its own digest.
  static func isScript(_ key: Bytes, _ value: Bytes) -> Bool {
    key == scriptKey(CompiledScripts.digest(of: value))
  }

  /// Returns the stored key for a digest, whose letters may have either case.
  fileprivate static func scriptKey(_ digest: some Collection<UInt8>) -> Bytes {
    Bytes(upTo: scripts.lower.count + digest.count) { key in
      key.append(scripts.lower)
      for digit in digest { key.append(digit &- 0x41 < 6 ? digit + 0x20 : digit) }
    }
  }
}

extension Keyspace {
  /// The maximum number of stored scripts. Beyond this limit or the one in bytes, all scripts are removed,
  /// and clients resend the ones that they need. Counter-example to keeping all of them: an application
  /// inserts values into its scripts, so that each call is a new script.
  private static var scriptsMax: Int { 500 }
  private static var scriptBytesMax: Int { 4 << 20 }

  /// Returns the text of a script, or nil if it's unknown.
  func script(named digest: ArraySlice<UInt8>) -> Bytes? {
    guard digest.count == 40 else { return nil }
    return backend.get(KeyLayout.scriptKey(digest))
  }

  /// Stores a script, so that any node can run it by its digest.
  mutating func keep(script text: Bytes, named digest: Bytes, isStored: Bool = false) throws(CommandError) {
    try meter.charge(WorkMeter.lookupUnits)
    guard !isStored else { return }
    let key = KeyLayout.scriptKey(digest)
    guard backend.part(0..<1, of: key) == nil else { return }
    try meter.charge(WorkMeter.changeUnits + Self.scriptsMax * WorkMeter.visitUnits + text.count)
    var (count, bytes) = (0, text.count)
    backend.scan(from: KeyLayout.scripts.lower, to: KeyLayout.scripts.upper, upTo: 0) { _, value in
      (count, bytes) = (count + 1, bytes + value.total)
      return true
    }
    if count >= Self.scriptsMax || bytes > Self.scriptBytesMax { forgetScripts() }
    backend.put(text, for: key)
  }

  mutating func forgetScripts() { backend.delete(from: KeyLayout.scripts.lower, to: KeyLayout.scripts.upper) }
}
