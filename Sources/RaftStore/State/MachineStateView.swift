import RaftCore

/// A state as it was at one instant. Only one thread may read it.
public final class MachineStateView: @unchecked Sendable {
  private let view: any OrderedView
  /// The changes that the device did not hold yet, newest first.
  private let layers: [UnflushedStateChanges]
  /// The failure that makes the device unreadable, or nil if there is none.
  public private(set) var failure: StoreError?

  init(_ view: any OrderedView, below layers: [UnflushedStateChanges]) {
    self.view = view
    self.layers = layers
  }

  /// The memory of the write buffers that it keeps alive.
  package var bufferBytes: Int { layers.reduce(0) { $0 + $1.bytes } }

  /// Returns the value of `key`, or nil if there is none.
  public func get(_ key: Bytes) -> Bytes? { part(0..<Int.max, of: key)?.bytes }

  /// Returns the bytes in `range` of the value of `key`, or nil if there is none.
  public func part(_ range: Range<Int>, of key: Bytes) -> ValuePart? {
    guard failure == nil else { return nil }
    for layer in layers {
      let change = BorrowedStateKey.KeyOwnerPrefix.machine.withKey(key) {
        layer.withChange(to: $0) { $0?.part(range) }
      }
      if let change { return change }
    }
    do throws(StoreError) {
      return try view.part(range, of: BorrowedStateKey.KeyOwnerPrefix.machine.stored(key))
    } catch {
      failure = error
      return nil
    }
  }

  /// Returns whether a key has a change that the device didn't hold yet. If so, it lends the value, if there is one.
  package func lendChange(to key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) -> Void) -> Bool {
    let key = BorrowedStateKey(.machine, key)
    return failure == nil
      && layers.withUnsafeBufferPointer { layers in
        layers.indices.contains {
          layers[$0].withChange(to: key) { $0?.withPrefetchedMemory(body) != nil } != nil
        }
      }
  }

  /// Visits the pairs with `lower <= key < upper` in ascending order, until `visit` returns false.
  public func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) {
    scan(from: lower, to: upper, upTo: .max) { visit($0, $1.bytes) }
  }

  /// Visits pairs like `scan(from:to:_:)`, but with at most the first `length` bytes of each value.
  public func scan(
    from lower: Bytes, to upper: Bytes?, upTo length: Int, _ visit: (Bytes, ValuePart) -> Bool
  ) {
    guard failure == nil else { return }
    let (lower, upper) = (
      BorrowedStateKey.KeyOwnerPrefix.machine.stored(lower), BorrowedStateKey.machineEnd(upper)
    )
    var key: Bytes = []
    do throws(StoreError) {
      try LayeredScan(layers: layers, base: view, length: length).run(from: lower, to: upper) {
        BorrowedStateKey.copyContent(of: $0, into: &key)
        return visit(key, $1)
      }
    } catch {
      failure = error
    }
  }
}
