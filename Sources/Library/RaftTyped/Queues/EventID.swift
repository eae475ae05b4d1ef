/// The name of an event of an ``Outbox``, with which a receiver can drop repeats.
///
/// No other event of any outbox of the machine ever has it, also after a restore or a failover. Within one history, later events have higher
/// IDs. Its text has 42 characters, sorts like the ID, and is also its encoding.
public struct EventID: Hashable, Comparable, Sendable {
  // The names and the order of these properties are the format of stored keys.

  /// The ``ApplyContext/revision`` of the command that has appended the event.
  public let revision: UInt64
  /// The ``ApplyContext/origin`` of that command. Counter-example to the revision alone, even with the term: after a
  /// failover, the old site runs on for a while. Both elect a leader of the next term, and append in the same millisecond.
  let origin: UInt64
  /// The position among the events of that command.
  let position: UInt32

  /// No event has a higher ID.
  static var highest: EventID { EventID(revision: .max, origin: .max, position: .max) }

  public static func < (one: EventID, other: EventID) -> Bool {
    (one.revision, one.origin, one.position) < (other.revision, other.origin, other.position)
  }
}

extension EventID: LosslessStringConvertible {
  /// Three hexadecimal numbers, as in `00003a1f0c2b4e00-9d1c55e07b3a8f21-00000000`.
  public var description: String {
    func digits(_ number: some FixedWidthInteger) -> String {
      let text = String(number, radix: 16)
      return String(repeating: "0", count: number.bitWidth / 4 - text.utf8.count) + text
    }
    return "\(digits(revision))-\(digits(origin))-\(digits(position))"
  }

  /// Reads a ``description``. Returns nil for any other text.
  public init?(_ description: String) {
    let parts = description.split(separator: "-")
    guard parts.count == 3, let revision = UInt64(parts[0], radix: 16),
      let origin = UInt64(parts[1], radix: 16),
      let position = UInt32(parts[2], radix: 16)
    else { return nil }
    self.init(revision: revision, origin: origin, position: position)
    guard self.description == description else { return nil }
  }
}

extension EventID: Codable {
  public func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    try container.encode(description)
  }

  public init(from decoder: any Decoder) throws {
    let container = try decoder.singleValueContainer()
    guard let id = EventID(try container.decode(String.self)) else {
      throw DecodingError.dataCorruptedError(in: container, debugDescription: "the text is not an EventID")
    }
    self = id
  }
}
