import RaftCore
import RaftReplica

/// Reads and compares the state of a replica, whatever its machine is.
struct StateProbe: Sendable {
  /// The number of copies that show whether equal states have equal bytes. Each has its own order of a `Set`.
  private static let copies = 24

  /// Returns the last entry that the state reflects; nil if there is no state right now.
  let index: @Sendable () -> LogIndex?
  let bytes: @Sendable () -> Bytes?
  /// Returns whether two snapshots prove that their states differ.
  let differs: @Sendable (Bytes, Bytes) -> Bool

  /// Returns nil if the options have turned comparisons off.
  init?<Machine>(of replica: Replica<Machine>, blank: @escaping @Sendable () -> Machine) {
    guard replica.isStateComparable else { return nil }
    index = { replica.indexOfState }
    bytes = { replica.bytesOfState }
    differs = { Self.differs($0, from: $1, blank: blank) }
  }

  /// Returns other snapshots of the state in a snapshot.
  private static func rewrite<Machine: StateMachine>(_ bytes: Bytes, blank: () -> Machine) -> [Bytes] {
    guard !Machine.traits.hasOwnFiles else { return [] }
    // All copies exist at once, because the order of a collection depends on its address.
    let machines = (0..<Self.copies).compactMap { _ -> Machine? in
      var machine = blank()
      return (try? machine.restore(from: bytes)).map { machine }
    }
    return machines.map { $0.snapshotBytes() }
  }

  /// Returns whether two snapshots prove that their states differ.
  ///
  /// A machine may write a `Set` or `Dictionary` in its own order, and still be deterministic. If copies of one state show
  /// that, only the number of each byte is compared.
  static func differs(_ one: Bytes, from other: Bytes, blank: () -> some StateMachine) -> Bool {
    guard one != other else { return false }
    let copies = rewrite(one, blank: blank)
    if copies.allSatisfy({ $0 == one }) { return true }
    let counts = Self.counts(in: one)
    return copies.allSatisfy { Self.counts(in: $0) == counts } && Self.counts(in: other) != counts
  }

  private static func counts(in bytes: Bytes) -> [Int] {
    bytes.reduce(into: Array(repeating: 0, count: 256)) { $0[Int($1)] += 1 }
  }
}
