import RaftCore
import RaftDigest
import RaftScript
import RaftServer
import RaftText
import Synchronization

/// A cache of the scripts that this node has compiled. It may drop scripts at any time.
final class CompiledScripts: Sendable {
  /// The text of a script, which is hashed as a whole and not byte by byte.
  private struct Text: Hashable {
    let bytes: Bytes
    let edition: LuaLibrary.Edition

    func hash(into hasher: inout Hasher) { bytes.withUnsafeBytes { hasher.combine(bytes: $0) } }
  }

  private struct Known {
    var scripts: [Text: CompiledScript] = [:]
    var bytes = 0
  }

  static let countMax = 500
  /// The maximum size of the source text. The compiled form takes about a hundred times as much memory.
  static let bytesMax = 1 << 20
  /// The maximum size of one cached text.
  static let textBytesMax = bytesMax / 8
  private let known = Mutex(Known())

  func script(for text: Bytes, by rules: Rules) throws(LuaSyntaxError) -> CompiledScript {
    let key = Text(bytes: text, edition: ScriptLibrary.shared(by: rules).edition)
    if let script = known.withLock({ $0.scripts[key] }) { return script }
    let script = CompiledScript(
      script: try LuaScript(ScriptHeader.body(of: text), key.edition), digest: Self.digest(of: text))
    guard text.count <= Self.textBytesMax else { return script }
    known.withLock { known in
      if known.scripts.count >= Self.countMax || known.bytes + text.count > Self.bytesMax { known = Known() }
      if known.scripts.updateValue(script, forKey: key) == nil { known.bytes += text.count }
    }
    return script
  }

  /// Returns the SHA-1 digest of some bytes, in hexadecimal digits.
  static func digest(of bytes: Bytes) -> Bytes { SHA1Digest.of(bytes).hexadecimal }
}
