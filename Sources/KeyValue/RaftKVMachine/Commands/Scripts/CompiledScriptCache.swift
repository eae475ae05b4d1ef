import RaftCore
import RaftDigest
import RaftScript
import RaftStateMachine
import RaftText
import Synchronization

/// A cache of the scripts that this node has compiled. It may drop scripts at any time.
final class CompiledScriptCache: Sendable {
  private struct CachedScript {
    /// The scripts by their texts, for each edition. At an old level, reads and entries use different ones.
    var scripts = LuaLibrary.BehaviorVersion.allCases.map { _ in CompiledScriptMap() }
    var count = 0
    var bytes = 0
  }

  static let countMax = 500
  /// The maximum size of the source text. The compiled form takes about a hundred times as much memory.
  static let bytesMax = 1 << 20
  /// The maximum size of one cached text.
  static let textBytesMax = bytesMax / 8
  private let known = Mutex(CachedScript())
  /// The memory in which the scripts run.
  let spareRun = SpareLuaRunCache()

  func script(for text: Bytes, by rules: Rules) throws(LuaSyntaxError) -> CompiledScript {
    let edition = RedisLuaAPI.shared(by: rules).edition
    if let script = known.withLock({ $0.scripts[edition.rawValue][text] }) { return script }
    let script = CompiledScript(
      script: try LuaScript(ScriptHeader.body(of: text), edition), digest: Self.digest(of: text))
    guard text.count <= Self.textBytesMax else { return script }
    known.withLock { known in
      if known.count >= Self.countMax || known.bytes + text.count > Self.bytesMax { known = CachedScript() }
      guard known.scripts[edition.rawValue].insert(script, for: text) else { return }
      known.count += 1
      known.bytes += text.count
    }
    return script
  }

  /// Returns the SHA-1 digest of some bytes, in hexadecimal digits.
  static func digest(of bytes: Bytes) -> Bytes { SHA1Digest.of(bytes).hexadecimal }
}
