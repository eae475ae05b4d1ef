import RaftCore
import Synchronization

/// An encoder and a decoder for many values of one type. They keep their buffers and their keyed container, which would otherwise
/// take several allocations and lookups of types for each value.
///
/// The type must be `Sendable`. A coder isn't, so no value can keep one. It is `@unchecked Sendable` because a
/// ``ReusedCoderSlot`` lends it to one thread at a time.
final class ReusedCoders: @unchecked Sendable {
  let encoder = CodableByteEncoder(at: .root)
  let decoder = CodableByteDecoder(nil, in: [], attempt: nil)

  init() { (encoder.kept, decoder.kept) = (KeptContainer(), KeptContainer()) }

  // Each container refers to its coder.
  deinit { (encoder.kept, decoder.kept) = (nil, nil) }
}

/// The place of ``ReusedCoders`` between two uses. A thread that finds it empty makes its own.
struct ReusedCoderSlot: ~Copyable, Sendable {
  /// The size of a value, in bytes, from which its coders aren't kept, because their buffers have grown with it.
  private static var keptBytesMax: Int { 64 << 10 }

  private let free = Atomic<Unmanaged<ReusedCoders>?>(nil)

  deinit { free.load(ordering: .acquiring)?.release() }

  @inline(__always)
  func take() -> ReusedCoders {
    free.exchange(nil, ordering: .acquiring)?.takeRetainedValue() ?? ReusedCoders()
  }

  @inline(__always)
  func put(_ coders: ReusedCoders, afterBytes bytes: Int) {
    guard bytes <= Self.keptBytesMax else { return }
    free.exchange(.passRetained(coders), ordering: .acquiringAndReleasing)?.release()
  }
}

/// The first keyed container that a coder has made, whatever the type of its keys is.
final class KeptContainer {
  /// That type; nil until there is a container.
  private(set) var keys: Any.Type?
  private var place = UnsafeMutableRawPointer?.none
  private var release: (() -> Void)?

  deinit { release?() }

  /// Keeps a container, unless there is one already.
  func keep<Container>(_ container: Container, for keys: Any.Type) {
    guard self.keys == nil else { return }
    let place = UnsafeMutablePointer<Container>.allocate(capacity: 1)
    place.initialize(to: container)
    (self.keys, self.place) = (keys, UnsafeMutableRawPointer(place))
    release = {
      place.deinitialize(count: 1)
      place.deallocate()
    }
  }

  /// Returns the address of the container if it has these keys.
  @inline(__always)
  func place(for keys: Any.Type) -> UnsafeMutableRawPointer? { self.keys == keys ? place : nil }
}
