import RaftCore
import RaftSystem
import RaftTransport

extension FrameKind {
  /// The ``ProcessLoad`` of a node.
  static let processLoad = FrameKind(rawValue: 30)
}

/// The processor time and the memory that a node's process uses.
struct ProcessLoad: Hashable, Sendable {
  /// The use since the last measurement, in thousandths of one processor.
  var thousandths: UInt64
  /// The resident memory in bytes; 0 if the system doesn't tell.
  var residentBytes: UInt64
  /// The most that one command may take on the node.
  var commandBytesMax: UInt64?
}

extension ProcessLoad: ByteCodable {
  func encode(into writer: inout ByteWriter) {
    writer.write(thousandths)
    writer.write(residentBytes)
    if let commandBytesMax { writer.write(commandBytesMax) }
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    self.init(thousandths: try reader.readUInt64(), residentBytes: try reader.readUInt64())
    if reader.remaining > 0 { commandBytesMax = try reader.readUInt64() }
  }
}

/// Measures this process every few seconds.
struct ProcessLoadSampler {
  private(set) var load: ProcessLoad?
  private var last: (milliseconds: UInt64, usedMicroseconds: Int)?

  /// Returns a new measurement if one is due. `now` is in milliseconds.
  mutating func measure(at now: UInt64) -> ProcessLoad? {
    if let last, now < last.milliseconds + (load == nil ? 500 : 4_500) { return nil }
    let time = ProcessResourceUsage.microseconds
    let used = Int(clamping: time.user + time.system)
    load = last.map {
      ProcessLoad(
        thousandths: UInt64(clamping: used - $0.usedMicroseconds) / (now - $0.milliseconds),
        residentBytes: UInt64(clamping: ProcessResourceUsage.residentBytes))
    }
    last = (now, used)
    return load
  }
}
