import RaftCore
import RaftScript

/// A script that is ready to run.
struct CompiledScript: Hashable, Sendable {
  let script: LuaScript
  /// The SHA-1 digest of the script's text, in hexadecimal digits.
  let digest: Bytes

  static func == (one: Self, other: Self) -> Bool { one.digest == other.digest }
  func hash(into hasher: inout Hasher) { hasher.combine(digest) }
}
