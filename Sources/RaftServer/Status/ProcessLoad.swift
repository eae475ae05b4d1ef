import RaftCore
import RaftSystem
import RaftTransport

extension FrameKind {
  /// The ``ProcessLoad`` of a node.
  static let load = FrameKind(rawValue: 30)
}

/// The processor time and the memory that a node's process uses.
struct ProcessLoad: Hashable, Sendable {
  /// The use since the last measurement, in thousandths of one processor.
  var thousandths: UInt64
  /// The resident memory in bytes; 0 if the system doesn't tell.
  var residentBytes: UInt64
}

extension ProcessLoad: ByteCodable {
  func encode(into writer: inout ByteWriter) {
    writer.write(thousandths)
    writer.write(residentBytes)
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    self.init(thousandths: try reader.readUInt64(), residentBytes: try reader.readUInt64())
  }
}

/// Measures this process every few seconds.
struct ProcessGauge {
  private(set) var load: ProcessLoad?
  private var last: (milliseconds: UInt64, usedMicroseconds: Int)?

  /// The resident memory of this process in bytes; 0 if the system doesn't tell.
  private static var residentBytes: Int {
    guard let file = fopen("/proc/self/statm", "re") else { return 0 }
    defer { fclose(file) }
    var bytes = Bytes(repeating: 0, count: 64)
    let count = fread(&bytes, 1, bytes.count, file)
    let pages = bytes[..<count].split(separator: 0x20).dropFirst().first ?? []
    return (Int(String(decoding: pages, as: UTF8.self)) ?? 0) * sysconf(Int32(_SC_PAGESIZE))
  }

  /// Returns a new measurement if one is due. `now` is in milliseconds.
  mutating func measure(at now: UInt64) -> ProcessLoad? {
    if let last, now < last.milliseconds + (load == nil ? 500 : 4_500) { return nil }
    let usage = SystemUsage.current
    let used = [usage.ru_utime, usage.ru_stime].reduce(0) {
      $0 + Int($1.tv_sec) * 1_000_000 + Int($1.tv_usec)
    }
    load = last.map {
      ProcessLoad(
        thousandths: UInt64(clamping: used - $0.usedMicroseconds) / (now - $0.milliseconds),
        residentBytes: UInt64(clamping: Self.residentBytes))
    }
    last = (now, used)
    return load
  }
}
