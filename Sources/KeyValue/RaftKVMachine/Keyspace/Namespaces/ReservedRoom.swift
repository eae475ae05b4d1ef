/// The room that the limits of namespaces reserve in a node's capacity, from feature level 12.
///
/// The unused part of each limit counts as taken, and only the namespaces without a limit give way when the capacity is reached.
/// The capacity belongs to a node, so each node draws these conclusions itself, before it proposes a write or an eviction.
///
/// The others may then take the data beyond the capacity. In memory, keys take more than their namespace counts, and namespaces
/// without a limit may have used the room before it was reserved. A tolerance bounds that.
package struct ReservedRoom: Hashable, Sendable {
  /// The sum of all limits, and of their unused parts.
  private(set) var limitBytes = 0
  var unusedBytes = 0
  /// The size of all data, counted as that of a namespace is.
  var storedBytes = 0

  init(_ records: [NamespaceRecord] = []) {
    for record in records {
      limitBytes &+= record.settings.bytesMax ?? 0
      unusedBytes &+= record.unusedBytes
    }
  }

  /// Whether any room is reserved. Limits that exceed the capacity reserve nothing, because they can't all be kept.
  @inline(__always)
  package func holds(in capacity: Int) -> Bool { limitBytes > 0 && limitBytes <= capacity }

  /// Returns the bytes that count as taken although they are free.
  @inline(__always)
  package func heldBytes(in capacity: Int) -> Int { holds(in: capacity) ? unusedBytes : 0 }

  /// Returns the room for the namespaces without a limit.
  func sharedBytes(in capacity: Int) -> Int { holds(in: capacity) ? capacity - limitBytes : capacity }

  /// Whether namespaces with a limit may add data, however full the others are.
  package func admitsLimited(in capacity: Int) -> Bool {
    holds(in: capacity) && storedBytes &- capacity <= Self.tolerance(of: capacity)
  }

  /// Returns the bytes that even caches with a limit have to give up. They begin at half of the tolerance, so that no write fails.
  package func overdrawnBytes(in capacity: Int) -> Int {
    guard holds(in: capacity), storedBytes > capacity else { return 0 }
    return max(storedBytes - capacity - Self.tolerance(of: capacity) / 2, 0)
  }

  /// Returns whether scripts have used up the margin of the namespaces without a limit. It ends before caches with a limit lose keys.
  ///
  /// Counter-example to no margin: a script may add data after its first deletion, so a rate limiter takes all reserved room.
  ///
  /// - Parameter dataBytes: The size of the node's data.
  package func isBeyondMargin(dataBytes: Int, in capacity: Int) -> Bool {
    holds(in: capacity) && dataBytes &+ unusedBytes &- capacity > max(capacity / 32, 1 << 20)
  }

  /// Returns the excess that a node is sized for anyway, because accepted writes still run.
  private static func tolerance(of capacity: Int) -> Int { max(capacity / 8, 32 << 20) }
}

extension CommandError {
  /// The error for a write to a namespace without a limit, if only reserved room is left.
  package static var onlyReservedRoom: Self {
    Self(
      "OOM command not allowed when used memory > 'maxmemory', less the room that the limits of other namespaces reserve."
    )
  }

  /// Returns the error for limits that would reserve more than there is.
  static func overbooked(_ sum: Int, capacity: Int) -> Self {
    Self(
      "ERR the maxmemory of all namespaces would add up to \(NamespaceUsage.text(bytes: sum)), but the cluster can hold only "
        + "\(NamespaceUsage.text(bytes: capacity)); lower other limits, give the cluster more room, or insist with --force "
        + "('force' in a request), after which no limit reserves its room")
  }
}
