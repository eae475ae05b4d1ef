import RaftCore
import RaftSystem
import Synchronization

/// An encoder and a decoder for many values of one type. They keep their buffers and their keyed container, which would otherwise
/// take several allocations and lookups of types for each value.
///
/// The type must be `Sendable`. A coder isn't, so no value can keep one. It is `@unchecked Sendable` because a
/// ``ReusedCoderSlot`` lends it to one thread at a time.
final class ReusedCoders: @unchecked Sendable {
  let encoder = CodableByteEncoder(at: .root)
  let decoder = CodableByteDecoder(nil, in: [], attempt: nil)

  init() { (encoder.kept, decoder.kept, decoder.index) = (KeptContainer(), KeptContainer(), .allocate()) }

  deinit {
    // Each container refers to its coder.
    (encoder.kept, decoder.kept) = (nil, nil)
    exchange(&decoder.index, with: FieldIndex()).deallocate()
  }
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

/// The outermost fields of a value, which are noted while its bytes are checked. It points into those bytes.
struct FieldIndex {
  private typealias Field = (name: UnsafeRawBufferPointer, value: CodedValue)

  private var fields = UnsafeMutableBufferPointer<Field>(start: nil, count: 0)
  /// The number of fields that it knows. It knows all or none.
  private var count = 0

  static func allocate() -> Self {
    var index = Self()
    index.fields = .allocate(capacity: 16)
    return index
  }

  func deallocate() { fields.deallocate() }

  /// Passes over the next value, which may have at most `depth` levels, and notes its fields.
  @inline(__always)
  mutating func scan(_ scanner: inout CodedValueScanner, depth: Int) throws(MalformedBytes) -> CodedValue {
    count = 0
    let (start, head) = (scanner, try scanner.head(depth: depth))
    guard head.tag == .fields, head.count <= fields.count else {
      scanner = start
      return try scanner.next(depth: depth)
    }
    var bits: UInt8 = 0
    for position in 0..<head.count {
      let name = scanner.content(of: try scanner.name())
      for byte in name { bits |= byte }
      fields.initializeElement(at: position, to: (name, try scanner.next(depth: depth &- 1)))
    }
    // Outside of ASCII, equal strings can have different bytes.
    if bits < 0x80 { count = head.count }
    return CodedValue(tag: .fields, number: head.number, start: head.start, end: scanner.offset)
  }

  /// Returns the last field with a name; nil if it knows none.
  @inline(__always)
  func field(_ name: String) -> CodedValue? {
    guard count > 0 else { return nil }
    var name = name
    return name.withUTF8 { wanted in
      var position = count
      while position > 0 {
        position &-= 1
        guard fields[position].name.count == wanted.count, let own = fields[position].name.baseAddress,
          let other = wanted.baseAddress
        else { continue }
        if memcmp(own, other, wanted.count) == 0 { return fields[position].value }
      }
      return nil
    }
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
