import RaftCore
import RaftSystem

/// Keys and values, packed into blocks. Copies share the blocks that neither of them changes.
struct KeyValueArena: Sendable {
  /// The location of a key or value.
  struct Location {
    fileprivate var block: UInt32 = 0
    fileprivate var offset: UInt16 = 0
    /// The length; `UInt16.max` for a long array, which is a block of its own.
    fileprivate var count: UInt16 = 0

    fileprivate var isLong: Bool { count == .max }

    func hasRoom(for bytes: Int) -> Bool { !isLong && bytes <= Int(count) }
  }

  private static var blockBytes: Int { 32 << 10 }

  private var blocks: [Bytes] = []
  /// The block that is being filled, and the bytes of it that are taken.
  private var open = 0
  private var filled = blockBytes
  /// The length of everything in the arena.
  private(set) var bytes = 0
  /// The bytes that were removed but still take memory. Only moving to a new arena frees them.
  private(set) var wasted = 0

  @inline(__always)
  func withBytes<Result>(at spot: Location, _ body: (BorrowedKeyOrValue) -> Result) -> Result {
    let block = blocks[Int(spot.block)]
    guard !spot.isLong else { return body(BorrowedKeyOrValue(block)) }
    let start = Int(spot.offset)
    return block.withUnsafeBytes {
      body(BorrowedKeyOrValue(UnsafeRawBufferPointer(rebasing: $0[start..<start + Int(spot.count)])))
    }
  }

  @inline(__always)
  func withMemory<Result>(at spot: Location, _ body: (UnsafeRawBufferPointer) -> Result) -> Result {
    withBytes(at: spot) { $0.withMemory(body) }
  }

  func count(at spot: Location) -> Int { spot.isLong ? blocks[Int(spot.block)].count : Int(spot.count) }

  /// Starts to fetch a key, and the value that usually follows it.
  func prefetch(at spot: Location) {
    guard let start = blocks[Int(spot.block)].address else { return }
    // The block's reference count lies before its bytes, and each access needs it.
    SystemAllocator.prefetch(start - 24, bytes: 64)
    SystemAllocator.prefetch(start + Int(spot.offset), bytes: 192)
  }

  mutating func add(_ item: BorrowedKeyOrValue) -> Location {
    guard item.isShort else {
      blocks.append(item.bytes)
      bytes += item.count
      return Location(block: UInt32(blocks.count - 1), count: .max)
    }
    let spot = reserve(item.count)
    write(at: spot) { item.copy(to: $0) }
    return spot
  }

  /// Adds the stored form of a key.
  mutating func add(_ key: BorrowedStateKey) -> Location {
    guard key.storedCount <= BorrowedKeyOrValue.shortMax else { return add(BorrowedKeyOrValue(key.stored)) }
    let spot = reserve(key.storedCount)
    write(at: spot) { key.copy(to: $0) }
    return spot
  }

  /// Replaces the bytes at `spot`, in place if the new ones fit.
  mutating func replace(at spot: Location, with item: BorrowedKeyOrValue) -> Location {
    guard !spot.isLong, item.count <= Int(spot.count) else {
      remove(at: spot)
      return add(item)
    }
    bytes -= Int(spot.count) - item.count
    wasted += Int(spot.count) - item.count
    write(at: spot) { item.copy(to: $0) }
    return Location(block: spot.block, offset: spot.offset, count: UInt16(item.count))
  }

  mutating func remove(at spot: Location) {
    bytes -= spot.isLong ? exchange(&blocks[Int(spot.block)], with: []).count : Int(spot.count)
    wasted += spot.isLong ? MemoryLayout<Bytes>.size : Int(spot.count)
  }

  /// Takes the start of a removed spot for new bytes. It must have room for them.
  @inline(__always)
  mutating func reuse(_ removed: Location, count: Int, _ fill: (UnsafeMutableRawPointer) -> Void) -> Location
  {
    (bytes, wasted) = (bytes + count, wasted - count)
    write(at: removed, fill)
    return Location(block: removed.block, offset: removed.offset, count: UInt16(count))
  }

  private mutating func reserve(_ count: Int) -> Location {
    if filled + count >= Self.blockBytes {
      (open, filled) = (blocks.count, 0)
      blocks.append(Bytes(zeros: Self.blockBytes))
    }
    defer { (filled, bytes) = (filled + count, bytes + count) }
    return Location(block: UInt32(open), offset: UInt16(filled), count: UInt16(count))
  }

  @inline(__always)
  private mutating func write(at spot: Location, _ fill: (UnsafeMutableRawPointer) -> Void) {
    blocks[Int(spot.block)].withUnsafeMutableBytes {
      if let start = $0.baseAddress { fill(start + Int(spot.offset)) }
    }
  }
}
