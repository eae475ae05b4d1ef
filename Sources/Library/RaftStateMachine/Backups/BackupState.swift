import RaftCore

/// The backup schedule, and the results of backups. It is part of the replicated state. All times are log
/// times, in milliseconds since 1970.
public struct BackupState: Hashable, Sendable {
  /// The schedule that an operator has set.
  public struct Schedule: ByteCodable, Hashable, Sendable {
    /// The allowed intervals, from a minute to a leap year.
    package static let secondsAllowed: ClosedRange<UInt64> = 60...366 * 86_400

    /// `s3://BUCKET/PREFIX` or `file:///FOLDER`.
    public var place: String
    /// The time between the starts of two backups, in seconds.
    public var seconds: UInt64
    /// The number of backups to keep. Extra backups never shorten the time that so many intervals cover.
    public var keep: UInt32
    /// The time by which the log archive may lag behind, in seconds, up to an hour. With 0, no log is stored. That is
    /// also so if the schedule was set below ``FeatureLevel`` 7.
    public var logSeconds: UInt32 = Self.standardLogSeconds

    package static let logSecondsAllowed: ClosedRange<UInt64> = 0...3_600
    static let standardLogSeconds: UInt32 = 60
    /// Whether the schedule fits its own encoding, which is older than ``logSeconds``.
    var hasStandardLog: Bool { logSeconds == Self.standardLogSeconds }

    /// Creates a schedule.
    public init(place: String, seconds: UInt64, keep: UInt32) {
      (self.place, self.seconds, self.keep) = (place, seconds, keep)
    }
  }

  /// An unfinished backup. Several nodes may work on it, one after the other.
  public struct Run: ByteCodable, Hashable, Sendable {
    /// The revision of the command that started it, which is part of the backup's name.
    public var index: UInt64
    /// The start time.
    public var begin: UInt64
    /// The number of the attempt, starting from 1.
    public var attempt: UInt32
    /// The node that is working on it, or was the last to do so.
    public var runner: NodeID
    /// Whether the last attempt has failed.
    public var hasFailed = false
    /// The time of the node's last report.
    public var reported: UInt64
    /// The number of bytes stored so far.
    public var bytes: UInt64 = 0
  }

  /// A complete backup.
  public struct Success: ByteCodable, Hashable, Sendable {
    /// The name, relative to the place in the schedule.
    public var name: String
    /// The last log entry that the backup includes.
    public var index: UInt64
    /// The time of completion.
    public var time: UInt64
    /// The size in bytes.
    public var bytes: UInt64
    /// The reason why old backups could not be deleted; empty if they were.
    public var complaint: String

    package init(name: String, index: UInt64, time: UInt64, bytes: UInt64, complaint: String) {
      (self.name, self.index, self.time, self.bytes, self.complaint) = (name, index, time, bytes, complaint)
    }
  }

  /// A failed attempt.
  public struct Failure: ByteCodable, Hashable, Sendable {
    /// The address of the node.
    public var node: String
    /// The time of the failure.
    public var time: UInt64
    /// The reason.
    public var reason: String
    package var note: LogArchiveStateChange?

    package init(node: String, time: UInt64, reason: String) {
      (self.node, self.time, self.reason) = (node, time, reason)
    }
  }

  /// The schedule; nil if there is none.
  public var schedule: Schedule?
  /// The start time of the next backup; nil without a schedule.
  public var next: UInt64?
  /// The current backup.
  public var run: Run?
  /// The last successful backup.
  public var success: Success?
  /// The last failure.
  public var failure: Failure?
  /// The number of failures since the cluster was created.
  public var failures: UInt64 = 0
  /// The revision of the last change.
  public var revision: UInt64 = 0
  package var history: ArchiveAndRetentionState?

  /// The time after a failure until another node tries, in milliseconds.
  package static let retryMilliseconds: UInt64 = 300_000
  /// The maximum size of a name or reason, in bytes.
  static let textBytesMax = 1_024

  /// Creates a state without a schedule or any backups.
  public init() {}

  /// Whether the last failure is more recent than the last successful backup.
  public var isFailing: Bool { (failure?.time ?? 0) > (success?.time ?? 0) }
}

// MARK: - Bytes

extension ByteWriter {
  /// Appends a text, cut to the length that ``ByteReader`` accepts, because every log entry must be readable.
  package mutating func write(text: String) {
    var bytes = Bytes(text.utf8.prefix(BackupState.textBytesMax))
    // The cut may have split a character.
    while String(validating: bytes, as: UTF8.self) == nil { bytes.removeLast() }
    write(bytes)
  }

  package mutating func write(optional value: (some ByteCodable)?) {
    write(value != nil)
    value?.encode(into: &self)
  }
}

extension ByteReader {
  mutating func readBackupText() throws(MalformedBytes) -> String {
    let bytes = try readBytes()
    guard bytes.count <= BackupState.textBytesMax, let text = String(validating: bytes, as: UTF8.self) else {
      throw MalformedBytes("a text in the backup state is too long, or not UTF-8", offset: offset)
    }
    return text
  }

  mutating func readOptional<Value: ByteCodable>(_: Value.Type) throws(MalformedBytes) -> Value? {
    try readBool() ? try Value(from: &self) : nil
  }
}

extension BackupState: ByteCodable {
  /// The format with an audit. Without one, the state keeps format 2, and without a history, format 1.
  private static let format: UInt8 = 3

  public func encode(into writer: inout ByteWriter) {
    writer.write(history == nil ? 1 : history?.audit == nil ? 2 : Self.format)
    writer.write(revision)
    writer.write(failures)
    writer.write(next ?? 0)
    writer.write(optional: schedule)
    writer.write(optional: run)
    writer.write(optional: success)
    writer.write(optional: failure)
    guard let history else { return }
    writer.write(schedule?.logSeconds ?? 0)
    history.encode(into: &writer)
    history.audit?.encode(into: &writer)
  }

  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    let format = try reader.readUInt8()
    guard (1...Self.format).contains(format) else {
      throw MalformedBytes("backups of format \(format), this version reads \(Self.format)", offset: 0)
    }
    revision = try reader.readUInt64()
    failures = try reader.readUInt64()
    let next = try reader.readUInt64()
    schedule = try reader.readOptional(Schedule.self)
    run = try reader.readOptional(Run.self)
    success = try reader.readOptional(Success.self)
    failure = try reader.readOptional(Failure.self)
    self.next = schedule == nil ? nil : next
    guard format > 1 else { return }
    let logSeconds = try reader.readUInt32()
    schedule?.logSeconds = logSeconds
    history = try ArchiveAndRetentionState(from: &reader)
    if format > 2 { history?.audit = try BackupVerificationState(from: &reader) }
  }
}

extension BackupState.Schedule {
  public func encode(into writer: inout ByteWriter) {
    writer.write(text: place)
    writer.write(seconds)
    writer.write(keep)
  }

  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    place = try reader.readBackupText()
    seconds = try reader.readUInt64()
    keep = try reader.readUInt32()
  }
}

extension BackupState.Run {
  public func encode(into writer: inout ByteWriter) {
    for number in [index, begin, runner.rawValue, reported, bytes] { writer.write(number) }
    writer.write(attempt)
    writer.write(hasFailed)
  }

  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    index = try reader.readUInt64()
    begin = try reader.readUInt64()
    runner = NodeID(try reader.readUInt64())
    reported = try reader.readUInt64()
    bytes = try reader.readUInt64()
    attempt = try reader.readUInt32()
    hasFailed = try reader.readBool()
  }
}

extension BackupState.Success {
  public func encode(into writer: inout ByteWriter) {
    writer.write(text: name)
    for number in [index, time, bytes] { writer.write(number) }
    writer.write(text: complaint)
  }

  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    name = try reader.readBackupText()
    index = try reader.readUInt64()
    time = try reader.readUInt64()
    bytes = try reader.readUInt64()
    complaint = try reader.readBackupText()
  }
}

extension BackupState.Failure {
  public func encode(into writer: inout ByteWriter) {
    writer.write(text: node)
    writer.write(time)
    writer.write(text: reason)
  }

  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    node = try reader.readBackupText()
    time = try reader.readUInt64()
    reason = try reader.readBackupText()
  }
}
