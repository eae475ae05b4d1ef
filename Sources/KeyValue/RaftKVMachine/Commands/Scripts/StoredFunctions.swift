import RaftCore
import RaftStateMachine
import RaftStore
import RaftText

/// The libraries of one ``CodeScope``, and the index of their functions.
struct StoredFunctions {
  /// The maximum size of a scope's libraries in bytes.
  private static var libraryBytesMax: Int { 4 << 20 }
  /// The maximum number of functions in a scope's libraries. A short loop can register thousands.
  private static var functionsMax: Int { 10_000 }

  private let scope: CodeScope

  init(_ scope: CodeScope) { self.scope = scope }

  // MARK: - Finding

  /// Returns the stored spelling of a function's name, and its record; nil if there is no such function.
  @inline(__always)
  func function(named name: Bytes, _ store: inout Keyspace) throws(CommandError) -> (
    name: Bytes, record: Bytes
  )? {
    // The exact name comes first, because the names in one library, or in old ones, may differ only in case.
    if let record = store.backend.copy(of: scope.key(name, in: .functions)) { return (name, record) }
    guard store.rules.followsRedis74, FunctionLibrary.isName(name) else { return nil }
    let wanted = name.inLowercase
    let spelling = try names(in: .functions, &store).first {
      $0.count == wanted.count && $0.inLowercase == wanted
    }
    guard let spelling, let record = store.backend.copy(of: scope.key(spelling, in: .functions)) else {
      return nil
    }
    return (spelling, record)
  }

  func text(of library: some ByteString, _ store: borrowing Keyspace) -> Bytes? {
    store.backend.get(scope.key(library, in: .libraries).array)
  }

  func contains(library: Bytes, _ store: borrowing Keyspace) -> Bool {
    store.backend.part(0..<0, of: scope.prefix(of: .libraries) + library) != nil
  }

  /// Visits the records of a table by their names, with the first bytes of their values.
  private func scan(
    _ table: StoredTable, upTo length: Int = 0, in backend: NodeBackend, _ visit: (Bytes, ValuePart) -> Bool
  ) {
    let prefix = scope.prefix(of: table)
    backend.scan(from: prefix, to: scope.end(of: table), upTo: length) {
      visit(Bytes($0.dropFirst(prefix.count)), $1)
    }
  }

  /// Returns the names of the libraries, or of the functions.
  func names(in table: StoredTable, _ store: inout Keyspace) throws(CommandError) -> [Bytes] {
    let limit = store.meter.unitsLeft / WorkMeter.visitUnits
    var names: [Bytes] = []
    scan(table, in: store.backend) { name, _ in
      names.append(name)
      return names.count <= limit
    }
    try store.meter.charge(names.count * WorkMeter.visitUnits)
    return names
  }

  /// Returns the functions of a library, each with the first byte of its record.
  func functions(of library: Bytes, _ store: inout Keyspace) throws(CommandError) -> [(
    name: Bytes, flag: UInt8
  )] {
    var (found, visited) = ([(name: Bytes, flag: UInt8)](), 0)
    scan(.functions, upTo: .max, in: store.backend) { name, value in
      visited += 1
      if value.bytes.dropFirst() == library[...] { found.append((name, value.bytes.first ?? 0)) }
      return true
    }
    try store.meter.charge(visited * WorkMeter.visitUnits)
    return found
  }

  /// Returns all libraries, without a charge. The limits of a scope bound the work.
  func contents(in backend: NodeBackend) -> [(name: Bytes, functions: [Bytes], text: Bytes)] {
    var byLibrary: [Bytes: [Bytes]] = [:]
    scan(.functions, upTo: .max, in: backend) { name, value in
      byLibrary[Bytes(value.bytes.dropFirst()), default: []].append(name)
      return true
    }
    var libraries: [(name: Bytes, functions: [Bytes], text: Bytes)] = []
    scan(.libraries, upTo: .max, in: backend) { name, value in
      libraries.append((name, byLibrary[name] ?? [], value.bytes))
      return true
    }
    return libraries
  }

  /// Counts the functions, but only up to the limit, so that any number of them can be flushed.
  private func countFunctions(_ store: inout Keyspace) throws(CommandError) -> Int {
    var count = 0
    scan(.functions, in: store.backend) { _, _ in
      count += 1
      return count < Self.functionsMax
    }
    try store.meter.charge(count * WorkMeter.visitUnits)
    return count
  }

  // MARK: - Changing

  /// Removes a library, and returns its text; nil if there is no such library.
  func remove(library: Bytes, _ store: inout Keyspace) throws(CommandError) -> Bytes? {
    guard let text = store.backend.replace(nil, for: scope.prefix(of: .libraries) + library) else {
      return nil
    }
    try store.meter.charge(text.count)
    for function in try functions(of: library, &store) {
      store.backend.delete(scope.prefix(of: .functions) + function.name)
    }
    return text
  }

  /// Removes all libraries, and returns the number of their functions.
  func removeAll(_ store: inout Keyspace) throws(CommandError) -> Int {
    let count = try countFunctions(&store)
    try store.meter.charge(2 * WorkMeter.clearUnits + count * WorkMeter.visitUnits)
    store.beginUndo()
    for table in [StoredTable.libraries, StoredTable.functions] {
      store.backend.delete(from: scope.prefix(of: table), to: scope.end(of: table))
    }
    return count
  }

  /// Stores a library that isn't there.
  ///
  /// - Parameter former: The functions of the library that it replaces.
  func add(
    library: Bytes, text: Bytes, with registered: [RegisteredLuaFunction], replacing former: [Bytes],
    _ store: inout Keyspace
  ) throws(CommandError) {
    guard try countFunctions(&store) + registered.count <= Self.functionsMax else {
      throw CommandError("ERR all libraries together may have \(Self.functionsMax) functions")
    }
    var bytes = text.count
    scan(.libraries, in: store.backend) { _, value in
      bytes += value.total
      return true
    }
    guard bytes <= Self.libraryBytesMax else {
      throw CommandError("ERR all libraries together may have \(Self.libraryBytesMax) bytes")
    }
    try store.meter.charge(text.count + (registered.count + 1) * WorkMeter.changeUnits)
    // A library from before this rule can still be replaced, although another one has its names in another case.
    let others = store.rules.followsRedis74 ? try names(in: .functions, &store) : []
    let taken = Set(others.map(\.inLowercase)).subtracting(former.map(\.inLowercase))
    for function in registered {
      let key = scope.prefix(of: .functions) + function.name
      guard store.backend.part(0..<0, of: key) == nil, !taken.contains(function.name.inLowercase) else {
        throw CommandError("ERR Function \(String(decoding: function.name, as: UTF8.self)) already exists")
      }
      store.backend.put([function.isReadOnly ? 1 : 0] + library, for: key)
    }
    store.backend.put(text, for: scope.prefix(of: .libraries) + library)
  }

  /// Ends a change. The functions of a namespace count toward its size.
  ///
  /// - Parameter action: The change in words, for the audit log; nil if the libraries are as before.
  func conclude(_ action: String?, _ store: inout Keyspace) throws(CommandError) {
    let owner = scope.namespace.map { "of namespace \($0.quotedName)" } ?? "that all namespaces share"
    if let action { store.notableActions.add(.functions, "\(action) the functions \(owner)") }
    guard let namespace = scope.namespace else { return }
    var (count, bytes) = (0, 0)
    for table in [StoredTable.libraries, StoredTable.functions] {
      let prefixBytes = scope.prefix(of: table).count
      scan(table, in: store.backend) { name, value in
        (count, bytes) = (count + 1, bytes + prefixBytes + name.count + value.total)
        return true
      }
    }
    try store.meter.charge(WorkMeter.changeUnits + count * WorkMeter.visitUnits)
    let key = CodeScope.sizeKey(of: namespace)
    if bytes == 0 { store.backend.delete(key) } else { store.backend.put(number: UInt64(bytes), for: key) }
    store.namespaces.set(functionBytes: bytes, of: namespace)
  }
}
