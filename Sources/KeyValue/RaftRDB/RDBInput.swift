import RaftCore

/// Reads the numbers and strings of the format from bytes that arrive in chunks. It trusts no length: memory grows
/// only with bytes that have arrived.
package final class RDBInput {
  /// The maximum size of a string in bytes. Longer ones are skipped.
  package static let stringBytesMax = 64 << 20

  /// The work done so far, where one unit is about the time to copy a byte.
  package private(set) var work = 0
  /// Whether reading has failed because of the limit on work.
  private(set) var isOverBudget = false
  /// The reason why a part of the current value was skipped.
  var omission: String?
  /// Whether the current value is read for an import, which takes what Redis takes, and gets past a damaged value if
  /// it can. RESTORE doesn't, because its results are part of the log.
  var isLenient = false

  private let next: () throws -> Bytes
  private let workMax: Int
  private var piece: Bytes = []
  private var position = 0
  /// The number and the checksum of the bytes before ``piece``.
  private var earlier: (count: UInt64, checksum: UInt64) = (0, 0)
  private let keepsChecksum: Bool

  /// - Parameter next: Returns the next bytes, or none at the end.
  package init(next: @escaping () throws -> Bytes) {
    (self.next, workMax, keepsChecksum) = (next, .max, true)
  }

  init(_ bytes: Bytes, workMax: Int) {
    (next, self.workMax, keepsChecksum) = ({ [] }, workMax, false)
    piece = bytes
  }

  var workLeft: Int { workMax - work }

  /// The number of bytes read.
  package var offset: UInt64 { earlier.count + UInt64(position) }

  /// The checksum of the bytes read.
  var checksum: UInt64 { CRC64.extend(earlier.checksum, by: piece[..<position]) }

  /// Counts work before it's done. Counter-example to trusting the size of the input: compression makes it 88 times
  /// smaller than the work.
  func spend(_ units: Int) throws(RDBError) {
    isOverBudget = units > workMax - work
    guard !isOverBudget else { throw .overBudget }
    work += units
  }

  /// Reports damage that leaves the position in the input intact.
  func reject(_ error: RDBError) throws(RDBError) {
    guard isLenient, case .damaged = error else { throw error }
    omission = omission ?? error.description
  }

  /// Reads a string, and has `body` interpret it. Damage inside of it affects only the current value.
  func unpack(_ body: (Bytes) throws -> Void) throws {
    let bytes = try string()
    guard omission == nil else { return }
    do { try body(bytes) } catch let error as RDBError { try reject(error) }
  }

  func hasMore() throws -> Bool {
    guard position == piece.count else { return true }
    earlier = (offset, keepsChecksum ? checksum : 0)
    (piece, position) = ([], 0)
    piece = try next()
    return !piece.isEmpty
  }

  // MARK: - Bytes and numbers

  func peek() throws -> UInt8? { try hasMore() ? piece[position] : nil }

  func byte() throws -> UInt8 {
    guard try hasMore() else { throw RDBError.truncated }
    position += 1
    return piece[position - 1]
  }

  func bytes(_ count: Int) throws -> Bytes {
    try spend(count)
    var bytes = Bytes()
    if count <= piece.count - position {
      position += count
      return Bytes(piece[position - count..<position])
    }
    try pass(UInt64(count)) { bytes += $0 }
    return bytes
  }

  func pass(_ count: UInt64, to take: (ArraySlice<UInt8>) -> Void = { _ in }) throws {
    var left = count
    while left > 0 {
      guard try hasMore() else { throw RDBError.truncated }
      let step = Int(min(left, UInt64(piece.count - position)))
      take(piece[position..<position + step])
      position += step
      left -= UInt64(step)
    }
  }

  func littleEndian(_ count: Int) throws -> UInt64 {
    var number: UInt64 = 0
    for index in 0..<count { number |= UInt64(try byte()) << UInt64(8 * index) }
    return number
  }

  func bigEndian(_ count: Int) throws -> UInt64 {
    try littleEndian(count).byteSwapped >> UInt64(64 - 8 * count)
  }

  /// Reads a time in milliseconds. Times before 1970 become 0.
  func time() throws -> UInt64 { UInt64(max(0, Int64(bitPattern: try littleEndian(8)))) }

  /// Reads a number of variable size.
  func length() throws -> UInt64 { try length(after: try byte()) }

  func skipLengths(_ count: Int) throws { for _ in 0..<count { _ = try length() } }

  private func length(after first: UInt8) throws -> UInt64 {
    try spend(32)
    switch first {
    case ..<0x40: return UInt64(first)
    case ..<0x80: return UInt64(first & 0x3F) << 8 | UInt64(try byte())
    case 0x80: return try bigEndian(4)
    case 0x81: return try bigEndian(8)
    default: throw RDBError.damaged("a length has an unknown encoding")
    }
  }

  // MARK: - Strings

  /// Reads a string. If it's too long, the result is empty, and ``omission`` says so.
  func string() throws -> Bytes {
    try spend(128)
    let first = try byte()
    switch first {
    case 0xC0...0xC2:
      let count = 1 << Int(first & 3)
      return Bytes(decimal: Int64(signed: try littleEndian(count), bits: 8 * count))
    case 0xC3:
      let (stored, count) = (try length(), try length())
      guard max(stored, count) <= Self.stringBytesMax else { return try omit(stored, standingFor: count) }
      let input = try bytes(Int(stored))
      try spend(Int(count) + 8 * input.count)
      guard let output = LZF.expand(input, to: Int(count)) else {
        try reject(.damaged("a compressed string can't be expanded"))
        return []
      }
      return output
    default:
      let count = try length(after: first)
      return count <= Self.stringBytesMax ? try bytes(Int(count)) : try omit(count, standingFor: count)
    }
  }

  private func omit(_ stored: UInt64, standingFor count: UInt64) throws -> Bytes {
    try pass(stored)
    omission = Self.omission(ofBytes: count)
    return []
  }

  /// Returns the reason for skipping a string that is too long.
  package static func omission(ofBytes count: UInt64) -> String {
    "it has a string of \(count) bytes; the limit is \(stringBytesMax)"
  }

  /// Skips what modules have attached to the next key. Each part starts with 4 bytes that name its module.
  func skipKeyMetadata() throws {
    for _ in 0..<(try length()) {
      try pass(4)
      try skipModuleData()
    }
  }

  /// Skips the data of a module, in which a number announces the type of each part.
  func skipModuleData() throws {
    while true {
      switch try length() {
      case 0: return
      case 1, 2: _ = try length()
      case 3: try pass(4)
      case 4: try pass(8)
      case 5: _ = try string()
      default: throw RDBError.damaged("the data of a module has an unknown part")
      }
    }
  }
}

extension Int64 {
  /// Interprets the lowest bits of a number as a two's complement.
  init(signed number: UInt64, bits: Int) {
    self = Int64(bitPattern: number << UInt64(64 - bits)) >> Int64(64 - bits)
  }
}

extension Bytes {
  init(decimal number: some BinaryInteger) { self.init(String(number).utf8) }
}
