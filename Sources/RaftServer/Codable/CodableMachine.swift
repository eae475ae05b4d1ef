import RaftCore

/// The ``StateMachine`` that runs a ``CodableStateMachine``. A replica of one takes and returns your own types, so
/// you only meet this type inside ``CodableReplica``.
public struct CodableMachine<State: CodableStateMachine>: StateMachine {
  /// Your machine.
  public private(set) var state: State

  /// Wraps a machine in its initial state.
  public init(_ state: State) { self.state = state }

  /// One of your commands, with its encoding.
  public struct Command: ByteCodable, CustomStringConvertible {
    /// The command.
    public let value: State.Command

    /// Wraps a command.
    public init(_ value: State.Command) { self.value = value }

    public var description: String { "\(value)" }

    public func encode(into writer: inout ByteWriter) { CodableBytes.write(value, into: &writer) }

    public init(from reader: inout ByteReader) throws(MalformedBytes) {
      // The limit keeps a peer from overflowing the stack.
      value = try CodableBytes.read(State.Command.self, from: &reader, depth: 100)
    }
  }

  /// One of your outcomes, with its encoding.
  public struct Outcome: ByteCodable, CustomStringConvertible {
    /// The outcome.
    public let value: State.Outcome

    init(_ value: State.Outcome) { self.value = value }

    public var description: String { String(describing: value) }

    public func encode(into writer: inout ByteWriter) {
      if let value = value as? any Encodable { CodableBytes.write(value, into: &writer) }
    }

    public init(from reader: inout ByteReader) throws(MalformedBytes) {
      var decoded: Any = ()
      if let type = State.Outcome.self as? any Decodable.Type {
        decoded = try CodableBytes.read(type, from: &reader)
      }
      guard let value = decoded as? State.Outcome else {
        throw MalformedBytes("\(State.Outcome.self) is not Codable", offset: reader.offset)
      }
      self.value = value
    }
  }

  public static var version: Int { State.version }

  public static func version(of command: Command) -> Int { State.version(of: command.value) }

  public mutating func apply(_ command: Command, at context: ApplyContext) -> Outcome {
    Outcome(state.apply(command.value, at: context))
  }

  public func read(_ query: @Sendable (State) -> any Sendable) -> any Sendable { query(state) }

  public func snapshot(into writer: inout SnapshotWriter) {
    var whole = ByteWriter()
    do {
      try CodedValue(encoding: state).write(into: &whole)
    } catch {
      return writer.fail("the state of \(State.self) can't be encoded: \(error)")
    }
    // In chunks, because one array of bytes can't exceed 4 GiB.
    let starts = stride(from: 0, to: whole.count, by: 1 << 20)
    writer.write(starts.underestimatedCount)
    for start in starts { writer.write(Bytes(whole.bytes[start...].prefix(1 << 20))) }
  }

  public mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    var bytes: Bytes = []
    for _ in 0..<(try reader.read(UInt64.self)) { bytes += try reader.read(Bytes.self) }
    var whole = ByteReader(bytes)
    state = try CodableBytes.read(State.self, from: &whole, defaults: try? CodedValue(encoding: state))
    try whole.expectEnd()
  }
}

/// The bytes of `Codable` values in logs and snapshots.
private enum CodableBytes {
  /// Writes a value. If it can't be encoded, writes bytes that can't be read, so a command never enters the log.
  static func write(_ value: some Encodable, into writer: inout ByteWriter) {
    guard let coded = try? CodedValue(encoding: value) else { return writer.writeRaw(CodedValue.unreadable) }
    coded.write(into: &writer)
  }

  static func read<Value: Decodable>(
    _ type: Value.Type, from reader: inout ByteReader, depth: Int = .max, defaults: CodedValue? = nil
  ) throws(MalformedBytes) -> Value {
    let start = reader.offset
    let coded = try CodedValue(from: &reader, depth: depth)
    do {
      return try coded.decodeEarlier(type, defaults: defaults)
    } catch {
      let reason = (error as? DecodingError)?.explanation ?? "\(error)"
      throw MalformedBytes("\(type) can't be decoded: \(reason)", offset: start)
    }
  }
}
