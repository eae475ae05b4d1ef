import RaftCore

/// The distance from the time of the log to the time of day. It is zero until an operator corrects the cluster's time.
///
/// Everything is stored in the time of the log, which a correction leaves alone. Only dates that enter or leave the
/// cluster are converted. Counter-example to setting the log's time: millions of expiries would have to move in one
/// entry, and the deadlines in a program's own machine couldn't move at all.
package struct LogToWallClockOffset: Hashable, Sendable {
  /// The number of milliseconds by which the time of day is later.
  package let milliseconds: Int64

  package static var zero: LogToWallClockOffset { LogToWallClockOffset(milliseconds: 0) }
  /// The largest magnitude, which is about 2,000 years.
  private static var limit: Int64 { 1 << 46 }

  package init(milliseconds: Int64) { self.milliseconds = min(max(milliseconds, -Self.limit), Self.limit) }

  /// Returns the time of day at a time of the log.
  package func date(of time: UInt64) -> UInt64 { Self.move(time, by: milliseconds) }

  /// Returns the time of the log at a time of day.
  package func logTime(of date: UInt64) -> UInt64 { Self.move(date, by: -milliseconds) }

  /// The lowest and the highest number stand for "none" and "never", so they stay, and no other becomes 0.
  private static func move(_ time: UInt64, by distance: Int64) -> UInt64 {
    guard distance != 0, time != 0, time != .max else { return time }
    return distance < 0
      ? time - min(time - 1, distance.magnitude) : time + min(.max - time, distance.magnitude)
  }
}

extension LogToWallClockOffset: ByteCodable {
  package func encode(into writer: inout ByteWriter) { writer.write(UInt64(bitPattern: milliseconds)) }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    self.init(milliseconds: Int64(bitPattern: try reader.readUInt64()))
  }

  /// Reads the body of an operation.
  package init(body: ByteReader, at level: UInt8) throws(MalformedBytes) {
    guard level >= FeatureLevel.ofTimeOffsets else {
      throw MalformedBytes("a clock correction is not allowed at feature level \(level)", offset: body.offset)
    }
    var reader = body
    try self.init(from: &reader)
    try reader.expectEnd()
  }
}

extension BackupState {
  /// Returns the state for people, with times of day instead of times of the log.
  package func dated(by offset: LogToWallClockOffset) -> BackupState {
    var state = self
    func convert(_ time: inout UInt64) { time = offset.date(of: time) }
    state.next = next.map(offset.date)
    if let success { state.success?.time = offset.date(of: success.time) }
    if let failure { state.failure?.time = offset.date(of: failure.time) }
    if var run {
      convert(&run.begin)
      convert(&run.reported)
      state.run = run
    }
    if var history {
      convert(&history.span.from)
      convert(&history.span.through)
      convert(&history.droppedAt)
      if var check = history.audit?.check {
        convert(&check.time)
        convert(&check.expiry)
        convert(&check.from)
        convert(&check.through)
        history.audit?.check = check
      }
      for place in history.kept.indices { convert(&history.kept[place].shrunk.time) }
      state.history = history
    }
    return state
  }
}
