/// The places of the ``Timers`` and outboxes in the memory of a state machine. Their tables are among its other tables.
struct MachineQueues: Sendable {
  /// Both are sorted by name.
  private(set) var timers: [(name: String, table: TableSlot)] = []
  private(set) var outboxes: [OutboxSlot] = []
  /// The reason why no replica can run the machine; nil if there is none.
  private(set) var fault: String?

  var isEmpty: Bool { timers.isEmpty && outboxes.isEmpty }

  init() {}

  init<State: TypedStateMachine>(of state: State, tables: [TableSlot]) {
    // Only accessed by key, never iterated.
    var found: [Int: Any.Type] = [:]
    Self.search(State.self, at: 0, into: &found)
    for table in tables {
      guard let type = found[table.offset] else { continue }
      let name = table.path.dropLast().joined(separator: ".")
      var isEmpty = table.table(in: state).count == 0
      if let headOffset = (type as? any AnyOutbox.Type)?.headOffset {
        let outbox = OutboxSlot(name: name, table: table, headOffset: table.offset + headOffset)
        outboxes.append(outbox)
        isEmpty = isEmpty && withUnsafePointer(to: state) { outbox.head(in: $0).appended.isEmpty }
      } else if type == Timers<State>.self {
        timers.append((name, table))
      } else {
        fault = "'\(name)' is a \(type), and must be a Timers<\(State.self)>"
      }
      // Only a command gives events their IDs. And a timer of a new build would run while old builds, which lack it, are members.
      if !isEmpty { fault = "'\(name)' of \(State.self) must start empty, so let a command fill it" }
    }
  }

  private static func search(_ type: Any.Type, at offset: Int, into found: inout [Int: Any.Type]) {
    if type is any AnyTimers.Type || type is any AnyOutbox.Type {
      found[offset] = type
      return
    }
    guard !(type is any AnyTable.Type), HeldTypes(of: type).table != nil else { return }
    for property in ReflectedType(type)?.properties ?? [] {
      search(property.type, at: offset + property.offset, into: &found)
    }
  }

  func hasFullOutbox(in state: UnsafeRawPointer) -> Bool {
    outboxes.contains { $0.count(in: state) >= $0.head(in: state).limit }
  }

  /// Notes what ``endCommand(in:at:hasThrown:)`` may have to restore.
  mutating func beginCommand(in state: UnsafeRawPointer) {
    for position in outboxes.indices {
      outboxes[position].formerLimit = outboxes[position].head(in: state).limit
    }
  }

  /// Returns the error for a command that has appended to an outbox which was full, and still is.
  func refusal(in state: UnsafeRawPointer) -> OutboxFullError? {
    outboxes.first {
      !$0.head(in: state).appended.isEmpty
        && $0.count(in: state) >= max($0.formerLimit, $0.head(in: state).limit)
    }.map { OutboxFullError(outbox: $0.name, limit: $0.formerLimit) }
  }

  /// Stores or drops the events of a command. Returns whether it has stored any.
  func endCommand(in state: UnsafeMutableRawPointer, at context: ApplyContext, hasThrown: Bool) -> Bool {
    // It runs through all outboxes, because they may share a receiver.
    var position: UInt32 = 0
    for index in outboxes.indices {
      outboxes[index].endCommand(in: state, at: context, hasThrown: hasThrown, position: &position)
    }
    return position > 0
  }
}

/// One outbox of a state machine, whatever its events are.
struct OutboxSlot: Sendable {
  let name: String
  let table: TableSlot
  let headOffset: Int
  /// The limit before the running command.
  var formerLimit = 0

  func head(in state: UnsafeRawPointer) -> OutboxHead {
    state.load(fromByteOffset: headOffset, as: OutboxHead.self)
  }

  /// Returns the number of events, without those of the running command.
  func count(in state: UnsafeRawPointer) -> Int {
    (state + table.offset).assumingMemoryBound(to: TableStorage.self).pointee.count
  }

  fileprivate func endCommand(
    in state: UnsafeMutableRawPointer, at context: ApplyContext, hasThrown: Bool, position: inout UInt32
  ) {
    let (head, rows) = (
      (state + headOffset).assumingMemoryBound(to: OutboxHead.self), table.storage(in: state)
    )
    if hasThrown { head.pointee = OutboxHead(limit: formerLimit) }
    guard !head.pointee.appended.isEmpty else { return }
    for event in head.pointee.appended {
      let id = EventID(revision: context.revision, origin: context.origin, position: position)
      position += 1
      rows.pointee.set(event, for: key(of: id), existed: false)
    }
    head.pointee.appended = []
    rows.pointee.settle()
  }

  /// Removes the first events up to an ID, and returns their IDs.
  func remove(through last: EventID, countMax: Int, in state: UnsafeMutableRawPointer) -> [EventID] {
    let rows = table.storage(in: state)
    let keys = Self.keys(in: rows.pointee, through: key(of: last), countMax: countMax)
    for key in keys { rows.pointee.set(nil, for: key, existed: true) }
    rows.pointee.settle()
    return keys.map { Table<EventID, Bool>.key($0, of: table.type) }
  }

  private static func keys(in rows: TableStorage, through last: RowKey, countMax: Int) -> [RowKey] {
    var (scan, keys) = (RowScan(rows), [RowKey]())
    while keys.count < countMax, let key = scan.nextForProgram()?.key, !(last < key) { keys.append(key) }
    return keys
  }

  private func key(of id: EventID) -> RowKey {
    withUnsafePointer(to: id) { table.type.key(at: $0, size: .max) }
  }
}
