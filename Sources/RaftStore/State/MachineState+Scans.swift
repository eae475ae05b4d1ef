import RaftCore

extension MachineState {
  /// Visits the pairs with `lower <= key < upper` in ascending order, until `visit` returns false.
  ///
  /// - Complexity: O(log n + pairs visited + removed keys passed). Later scans skip long runs of removed keys.
  public func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) {
    scan(from: lower, to: upper, upTo: .max) { visit($0, $1.bytes) }
  }

  /// Visits pairs like `scan(from:to:_:)`, but with at most the first `length` bytes of each value.
  public func scan(
    from lower: Bytes, to upper: Bytes?, upTo length: Int, _ visit: (Bytes, ValuePart) -> Bool
  ) {
    var key: Bytes = []
    scanStored(
      from: BorrowedStateKey.KeyOwnerPrefix.machine.stored(lower), to: BorrowedStateKey.machineEnd(upper),
      upTo: length
    ) {
      BorrowedStateKey.copyContent(of: $0, into: &key)
      return visit(key, $1)
    }
  }

  /// Visits the owner's pairs with `lower <= key < upper` in ascending order.
  package func scanOwn(from lower: Bytes, to upper: Bytes, _ visit: (Bytes, Bytes) -> Bool) {
    scanStored(
      from: BorrowedStateKey.KeyOwnerPrefix.node.stored(lower),
      to: BorrowedStateKey.KeyOwnerPrefix.node.stored(upper),
      upTo: .max
    ) {
      visit(BorrowedStateKey.content(of: $0), $1.bytes)
    }
  }

  /// Whether the state is empty.
  package var isEmpty: Bool {
    var isEmpty = true
    scanStored(from: [], to: nil, upTo: 0) { _, _ in
      isEmpty = false
      return false
    }
    return isEmpty
  }
}
