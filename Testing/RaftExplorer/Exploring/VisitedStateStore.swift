/// All visited states, in the order in which they were found, each with its predecessor on a shortest path.
///
/// A state is a few 32-bit numbers. The store keeps these numbers instead of a hash, so it never confuses two
/// states.
struct VisitedStateStore {
  /// The maximum number of states.
  static let capacity = 1 << positionBits - 1

  private static let chunkBits = 18
  private static let positionBits = 28
  private static let positionMask: UInt32 = 1 << 28 - 1

  private let width: Int
  private(set) var count = 0
  /// The states one after another, each followed by the position of its predecessor. They are stored in
  /// blocks, so that growth moves nothing.
  private var chunks: [[UInt32]] = []
  /// A hash table of positions. The four bits above each position come from the state's hash, and avoid most
  /// comparisons with other states.
  private var index: [UInt32] = Array(repeating: .max, count: 1 << 16)

  init(width: Int) { self.width = width }

  func read(_ position: Int, into state: inout [UInt32]) {
    let offset = Self.offset(of: position) * (width + 1)
    chunks[position >> Self.chunkBits].withUnsafeBufferPointer { chunk in
      for place in 0..<width { state[place] = chunk[offset + place] }
    }
  }

  /// Returns the position of the predecessor of the state at `position`.
  func origin(of position: Int) -> Int {
    Int(chunks[position >> Self.chunkBits][Self.offset(of: position) * (width + 1) + width])
  }

  /// Adds a state unless it's already known. Returns whether it was added.
  ///
  /// - Precondition: ``count`` is less than ``capacity``.
  mutating func insert(_ state: [UInt32], from origin: Int) -> Bool {
    if count * 3 >= index.count * 2 { grow() }
    let (mask, hash) = (index.count - 1, hash(state))
    let tag = Self.tag(of: hash)
    var place = Int(truncatingIfNeeded: hash) & mask
    while index[place] != .max {
      if index[place] & ~Self.positionMask == tag, isEqual(Int(index[place] & Self.positionMask), state) {
        return false
      }
      place = (place + 1) & mask
    }
    index[place] = UInt32(count) | tag
    append(state, from: origin)
    return true
  }

  private mutating func append(_ state: [UInt32], from origin: Int) {
    if Self.offset(of: count) == 0 {
      var chunk: [UInt32] = []
      chunk.reserveCapacity((width + 1) << Self.chunkBits)
      chunks.append(chunk)
    }
    let last = chunks.count - 1
    for place in 0..<width { chunks[last].append(state[place]) }
    chunks[last].append(UInt32(origin))
    count += 1
  }

  private func isEqual(_ position: Int, _ state: [UInt32]) -> Bool {
    let offset = Self.offset(of: position) * (width + 1)
    return chunks[position >> Self.chunkBits].withUnsafeBufferPointer { chunk in
      for place in 0..<width where chunk[offset + place] != state[place] { return false }
      return true
    }
  }

  private static func offset(of position: Int) -> Int { position & ((1 << chunkBits) - 1) }

  /// Returns the part of a hash that is stored above a position. The highest position is never used, so no
  /// entry looks empty.
  private static func tag(of hash: UInt64) -> UInt32 {
    UInt32(truncatingIfNeeded: hash >> 32) & ~positionMask
  }

  private func hash(_ state: [UInt32]) -> UInt64 {
    var hash: UInt64 = 0x9E37_79B9_7F4A_7C15
    for place in 0..<width {
      hash = (hash ^ UInt64(state[place])) &* 0xBF58_476D_1CE4_E5B9
      hash ^= hash >> 29
    }
    hash = hash &* 0x94D0_49BB_1331_11EB
    return hash ^ hash >> 32
  }

  private mutating func grow() {
    index = Array(repeating: .max, count: index.count * 2)
    let mask = index.count - 1
    var state = [UInt32](repeating: 0, count: width)
    for position in 0..<count {
      read(position, into: &state)
      let hash = hash(state)
      var place = Int(truncatingIfNeeded: hash) & mask
      while index[place] != .max { place = (place + 1) & mask }
      index[place] = UInt32(position) | Self.tag(of: hash)
    }
  }
}
