import RaftCore

/// The keys that one log entry or query has found. No result depends on them.
///
/// Counter-example to going by the words of a command: `SORT … BY` and scripts use keys that they don't name, and
/// `XREADGROUP` is a write that leaves the version of its key as it is.
struct KeyAccessesForEviction: Sendable {
  private static var countMax: Int { 1 << 18 }

  private enum CommandRecordingPhase {
    /// The running command only inspects keys.
    case inspecting
    case fresh
    /// The last digest is one of the running command, which may look that key up again.
    case noted
  }

  /// The policy of the running command's namespace. Keys are only noted if it depends on use.
  var policy = EvictionPolicy.noEviction
  private var state = CommandRecordingPhase.fresh
  private(set) var digests: [UInt64] = []
  /// Whether there are any digests. Each request asks, and an array would count a reference.
  private(set) var hasDigests = false

  @inline(__always)
  mutating func beginCommand(isInspecting: Bool) { state = isInspecting ? .inspecting : .fresh }

  mutating func take() -> [UInt64] {
    hasDigests = false
    return exchange(&digests, with: [])
  }

  @inline(__always)
  mutating func note(_ key: some ByteString, in namespace: Bytes) {
    if policy.followsUse, state != .inspecting { key.lend { add($0, in: namespace) } }
  }

  @inline(never)
  private mutating func add(_ key: BorrowedBytes, in namespace: Bytes) {
    let digest = KeyAccessTable.digest(of: key, in: namespace)
    guard digests.count < Self.countMax, state == .fresh || digests.last != digest else { return }
    digests.append(digest)
    (state, hasDigests) = (.noted, true)
  }
}
