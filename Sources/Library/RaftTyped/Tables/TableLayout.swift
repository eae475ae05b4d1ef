import RaftCore

/// One table of a state machine.
struct TableSlot: Sendable {
  /// The text that stands for a table whose rows are stored apart. No dictionary can be decoded from it.
  static let marker = "\0table"

  /// The coding keys that lead to it. Like those of any field, they outlast the renaming of a property.
  let path: [String]
  /// Its place in the memory of the machine.
  let offset: Int
  let type: TableType
  /// The first version of the machine in which it is a table: 1, unless it was a `Dictionary`.
  let firstVersion: Int

  var name: String { path.joined(separator: ".") }

  /// Bytes that change with the type of the rows.
  var rowFormat: Bytes {
    Bytes(HeldTypes(of: type.row).textWithCommands.utf8) + CommandSchema(of: type.row).bytes
  }

  func table<State>(in state: State) -> TableStorage {
    withUnsafePointer(to: state) { UnsafeRawPointer($0).load(fromByteOffset: offset, as: TableStorage.self) }
  }

  func set<State>(_ rows: TableRows, in state: inout State) {
    withUnsafeMutablePointer(to: &state) { state in
      var table = TableStorage(rows)
      table.spellings = storage(in: state).pointee.spellings
      storage(in: state).pointee = table
    }
  }

  func storage(in state: UnsafeMutableRawPointer) -> UnsafeMutablePointer<TableStorage> {
    (state + offset).assumingMemoryBound(to: TableStorage.self)
  }
}

/// The tables among the stored properties of a state machine, and of the structs that it holds directly.
struct TableLayout: Sendable {
  private typealias Found = (property: String, offset: Int, type: TableType)

  /// They are sorted by name.
  private(set) var slots: [TableSlot] = []
  /// The reason why no replica can run the machine; nil if there is none.
  private(set) var fault: String?

  init<State: CodableStateMachine>(of state: State) {
    var found: [Found] = []
    search(State.self, named: "\(State.self)", at: 0, into: &found)
    if State.lacksMetadata, TableType.isUsed {
      fault = "tables need reflection metadata, and \(State.self) was compiled without it"
    }
    if !found.isEmpty { name(found, in: state) }
    for (name, version) in State.convertedTables.sorted(by: { $0.key < $1.key }) where fault == nil {
      if !slots.contains(where: { $0.name == name }) {
        fault = "\(State.self).convertedTables has '\(name)', but no table is stored under that name"
      } else if version < 2 || version > State.version {
        fault =
          "\(State.self).convertedTables has version \(version) for '\(name)'. Raise \(State.self).version, "
          + "which is \(State.version), and use the new number there"
      }
    }
  }

  private mutating func search(
    _ type: Any.Type, named name: String, at offset: Int, into found: inout [Found]
  ) {
    if let table = (type as? any AnyTable.Type)?.tableType {
      found.append((name, offset, table))
      let held = HeldTypes(of: table.row)
      let reason =
        table.keys.fault ?? held.table.map { _ in
          "its rows hold tables. Use a second table, whose key has both keys"
        }
        ?? held.object.map {
          "its rows hold the class \($0), whose changes no view or rollback could hold back"
        }
      if let reason { fault = "\(name) can't be a table: \(reason)" }
      return
    }
    guard HeldTypes(of: type).table != nil else { return }
    guard let properties = ReflectedType(type)?.properties, !String(reflecting: type).hasPrefix("Swift.")
    else {
      fault =
        "\(name) holds a table inside \(type). A table must be a property of the state machine, or of a struct that it "
        + "holds directly"
      return
    }
    for property in properties {
      search(property.type, named: "\(name).\(property.name)", at: offset + property.offset, into: &found)
    }
  }

  /// Learns the stored names, from the places at which marked tables appear in the encoding.
  private mutating func name<State: CodableStateMachine>(_ found: [Found], in state: State) {
    var marked = state
    for table in found {
      TableSlot(path: [], offset: table.offset, type: table.type, firstVersion: 1)
        .set(TableRows(table.type, marker: TableSlot.marker + table.property), in: &marked)
    }
    let tree = try? CodableValueTree(encoding: marked)
    for table in found {
      guard let path = tree?.path(to: .string(TableSlot.marker + table.property)), !path.isEmpty else {
        fault =
          "\(table.property) is a table, so \(State.self) must encode it under a key, as in its CodingKeys"
        continue
      }
      let version = State.convertedTables[path.joined(separator: ".")] ?? 1
      slots.append(TableSlot(path: path, offset: table.offset, type: table.type, firstVersion: version))
    }
    slots.sort { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
    for (one, other) in zip(slots, slots.dropFirst()) where one.name == other.name {
      fault = "two tables of \(State.self) are stored under the name '\(one.name)'"
    }
  }
}

extension CodableStateMachine {
  fileprivate static var lacksMetadata: Bool { !(self is AnyClass) && ReflectedType(self) == nil }
}

extension CodableValueTree {
  fileprivate func path(to wanted: CodableValueTree) -> [String]? {
    guard case .fields(let fields) = self else { return self == wanted ? [] : nil }
    for field in fields {
      if let rest = field.value.path(to: wanted) { return [field.name] + rest }
    }
    return nil
  }
}
