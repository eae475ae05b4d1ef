/// Events that wait for their delivery to the outside, as a field of a ``TypedStateMachine``. See <doc:TimersAndOutboxes>.
///
/// Commands append events, and ``Replica/deliver(_:batchSize:to:)`` passes them on and removes them. Like a ``Table``, the field undoes
/// the changes of a command that throws, lives on disk with ``ReplicaStore/database(_:)``, and is a plain value outside a replica.
public struct Outbox<Event: Codable & Sendable>: Sendable {
  /// It must be the first stored property, because a replica reaches it through the outbox's address.
  private var events = Table<EventID, Event>()
  private var head = OutboxHead()

  /// An event with its ID.
  public struct Entry: Codable, Sendable {
    /// The ID, which is the same in each delivery of this event.
    public let id: EventID
    /// The event.
    public let event: Event
  }

  /// Creates an empty outbox.
  public init() {}

  /// The number of events that wait.
  ///
  /// - Complexity: O(1).
  public var count: Int { events.count + head.appended.count }

  /// Whether no event waits.
  public var isEmpty: Bool { count == 0 }

  /// The number of events at which the outbox is full: 100,000, until a command sets another. It is at least 1.
  ///
  /// While the outbox is full, commands that append to it fail with ``OutboxFullError``, and all timers wait.
  public var limit: Int {
    get { head.limit }
    set { head.limit = Swift.max(newValue, 1) }
  }

  /// Adds an event behind all others. It gets its ID when the command ends.
  public mutating func append(_ event: Event) { head.appended.append(RowBox(event)) }

  /// Returns the first events after an ID.
  package func entries(after last: EventID?, countMax: Int) -> [Entry] {
    var entries: [Entry] = []
    for (id, event) in events.rows(from: last) where id != last {
      entries.append(Entry(id: id, event: event))
      if entries.count == countMax { break }
    }
    return entries
  }

  private var appended: [Event] { head.appended.map { unsafeDowncast($0, to: RowBox<Event>.self).row } }
}

extension Outbox: Sequence {
  /// Visits the waiting events, the oldest first.
  public func makeIterator() -> AnyIterator<Event> {
    var (older, newer) = (events.makeIterator(), appended.makeIterator())
    return AnyIterator {
      guard let row = older.next() else { return newer.next() }
      return .some(row.value)
    }
  }
}

extension Outbox: Codable {
  private enum CodingKeys: CodingKey { case events, limit, appended }

  public func encode(to encoder: any Encoder) throws {
    var fields = encoder.container(keyedBy: CodingKeys.self)
    try fields.encode(events, forKey: .events)
    try fields.encode(limit, forKey: .limit)
    if !head.appended.isEmpty { try fields.encode(appended, forKey: .appended) }
  }

  public init(from decoder: any Decoder) throws {
    let fields = try decoder.container(keyedBy: CodingKeys.self)
    events = try fields.decode(Table<EventID, Event>.self, forKey: .events)
    limit = try fields.decode(Int.self, forKey: .limit)
    for event in try fields.decodeIfPresent([Event].self, forKey: .appended) ?? [] { append(event) }
  }
}

extension Outbox: Equatable where Event: Equatable {
  /// Returns whether both have the same events and the same limit.
  public static func == (one: Outbox, other: Outbox) -> Bool {
    one.limit == other.limit && one.count == other.count && one.elementsEqual(other)
  }
}

extension Outbox.Entry: Equatable where Event: Equatable {}

extension Outbox: CustomStringConvertible, CustomReflectable {
  /// The first events.
  public var description: String {
    let first = prefix(20).map { String(reflecting: $0) }
    return "[\((first + (count > first.count ? ["…"] : [])).joined(separator: ", "))]"
  }

  public var customMirror: Mirror { Mirror(self, children: ["count": count, "limit": limit]) }
}

/// The part of an ``Outbox`` beside its table, whatever its events are.
struct OutboxHead: Sendable {
  /// The default is replicated state, so it never changes. Counter-example to a parameter of the outbox's initializer: a new
  /// build raises it. A replica with a snapshot keeps the old limit, and refuses a command that another accepts in its replay.
  var limit = 100_000
  /// The events of the running command; outside a replica, all events.
  var appended: [TableObject] = []
}

/// An ``Outbox`` as reflection finds it.
protocol AnyOutbox {
  /// The place of its ``OutboxHead`` in its memory.
  static var headOffset: Int? { get }
}

extension Outbox: AnyOutbox {
  static var headOffset: Int? { MemoryLayout<Self>.offset(of: \.head) }
}
