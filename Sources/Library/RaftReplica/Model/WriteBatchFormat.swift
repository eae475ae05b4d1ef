import RaftCore

/// The writes that one node's clients sent in one turn of its event loop. That node encodes them once, and
/// they form one entry in the log.
///
/// The header contains, with little-endian integers: format (1 byte, 2), node (8), run (8), number (8), and
/// the leader's time (8). The operations follow. Each consists of the length of the rest (4), the kind (1,
/// with bit 7 set if a ``SessionStamp`` follows), and the command.
enum WriteBatchFormat {
  static let format: UInt8 = 2
  static let headerBytes = 33
  static let stampFlag: UInt8 = 0x80
  /// The maximum number of bytes before the command in an operation.
  static let operationBytes = 37
  /// That number without a stamp.
  static let unstampedBytes = 5
  static let sourceOffset = 1
  static let timeOffset = 25
}
