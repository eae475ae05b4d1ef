import RaftCore
import RaftText

// The optional features of requests: conditions, expiry, counters, batches, consistency levels, and scans.

// MARK: - Writing

extension JSONRequestFieldReader {
  /// The maximum time to live in milliseconds, which is a hundred years.
  private static let ttlMax = 3_155_760_000_000.0

  /// Reads a put, delete, or addition. Plain puts and deletes keep their original format in the log.
  func write(_ kind: JSONRequest.Kind) throws(RequestRefusal) -> KeyValueCommand {
    let change = try change(kind)
    guard change.condition.isNone, document["version"]?.bool != true else {
      return .change([change])
    }
    switch change.action {
    case .put(let value, nil): return .put(namespace: change.namespace, key: change.key, value: value)
    case .delete: return .delete(namespace: change.namespace, key: change.key)
    default: return .change([change])
    }
  }

  func change(_ kind: JSONRequest.Kind) throws(RequestRefusal) -> KeyChange {
    let (namespace, key) = (try namespace(), try key())
    // Ignoring this field like other unknown ones would replace or delete the whole document.
    guard kind == .putPath || kind == .merge || document["path"]?.unlessNull == nil else {
      throw refusal(
        .badPath, "\(kind.rawValue) changes the whole value, and takes no 'path'; use put_path or merge")
    }
    let action: KeyChange.Action =
      switch kind {
      case .put: .put(try value(), milliseconds: try ttl())
      case .incr: .add(try addend())
      case .putPath, .merge: try edit(merges: kind == .merge)
      default: .delete
      }
    var change = KeyChange(namespace: namespace, key: key, action: action, condition: try condition())
    if case .put(_, _?) = action { change.isRenewable = document["renewable"]?.bool == true }
    return change
  }

  /// Reads the time to live in milliseconds.
  func ttl() throws(RequestRefusal) -> UInt64? {
    guard let field = document["ttl"]?.unlessNull else { return nil }
    let seconds = field.digits.flatMap { Double($0) } ?? .nan
    let milliseconds = (seconds * 1_000).rounded()
    guard milliseconds >= 1, milliseconds <= Self.ttlMax else {
      throw refusal(.badTTL, "a 'ttl' is a number of seconds from 0.001 to 3155760000")
    }
    return UInt64(milliseconds)
  }

  private func addend() throws(RequestRefusal) -> Int64 {
    guard let field = document["by"] else { return 1 }
    guard let addend = field.integer(Int64.self) else {
      throw refusal(
        .badIncrement, "'by' is a whole number from -9223372036854775808 to 9223372036854775807")
    }
    return addend
  }

  private func condition() throws(RequestRefusal) -> KeyCondition {
    var condition = KeyCondition()
    if let field = document["if_absent"] {
      guard let isOn = field.bool else {
        throw refusal(.badCondition, "'if_absent' is true or false")
      }
      condition.isAbsent = isOn
    }
    if let field = document["if_value"] {
      guard field.text.count <= options.valueBytesMax else {
        throw refusal(
          .valueTooLarge,
          "'if_value' has \(field.text.count) bytes of JSON; the limit is \(options.valueBytesMax)")
      }
      condition.value = field.copiedText
    }
    if let field = document["if_version"] {
      guard let version = field.integer(UInt64.self) else {
        throw refusal(.badCondition, "'if_version' is a version, as a get tells it, or 0 for an absent key")
      }
      condition.version = version
    }
    return condition
  }

  /// Reads the operations of a batch.
  func batch() throws(RequestRefusal) -> [KeyChange] {
    guard let elements = document["ops"]?.elements else {
      throw refusal(.badBatch, "a batch has a list of operations as 'ops'")
    }
    guard elements.count <= options.batchOperationsMax else {
      throw refusal(
        .badBatch, "the batch has \(elements.count) operations; the limit is \(options.batchOperationsMax)")
    }
    let namespace = try namespace()
    var changes: [KeyChange] = []
    var places: [WatchedKey: Int] = [:]
    for (number, element) in elements.enumerated() {
      do throws(RequestRefusal) {
        changes.append(try operation(element, in: namespace))
      } catch {
        throw refusal(error.code, "operation \(number): \(error.message)")
      }
      let name = WatchedKey(namespace: changes[number].namespace, key: changes[number].key, version: 0)
      if let former = places.updateValue(number, forKey: name) {
        throw refusal(
          .badBatch,
          "operations \(former) and \(number) use the same key; a batch may use each key only once")
      }
    }
    return changes
  }

  private func operation(_ field: JSONSlice, in namespace: Bytes) throws(RequestRefusal) -> KeyChange {
    guard field.kind == .object else { throw refusal(.badBatch, "not an object") }
    var parser = JSONParser(limits: options.jsonLimits)
    do throws(JSONError) {
      _ = try parser.parse(field.copiedText)
    } catch {
      throw RequestRefusal(error)
    }
    var fields = JSONRequestFieldReader(document: parser.takeDocument(), options: options)
    fields.defaultNamespace = namespace
    let type = fields.document["type"]?.string
    guard let kind = type.flatMap(JSONRequest.Kind.init),
      [.put, .delete, .incr, .putPath, .merge].contains(kind)
    else {
      throw refusal(.badBatch, "the 'type' of an operation is put, delete, incr, put_path or merge")
    }
    return try fields.change(kind)
  }
}

// MARK: - Reading

extension JSONRequestFieldReader {
  func get() throws(RequestRefusal) -> ClientOperation {
    let (namespace, key) = (try namespace(), try key())
    let wantsMore = document["version"]?.bool == true || document["ttl"]?.bool == true
    return try reading(
      wantsMore ? .lookup(namespace: namespace, key: key) : .get(namespace: namespace, key: key))
  }

  /// Returns the operation for a query with the consistency that the request asks for.
  func reading(_ query: KeyValueQuery) throws(RequestRefusal) -> ClientOperation {
    try isStale() ? .readStale(query) : .read(query)
  }

  func page() throws(RequestRefusal) -> PageQuery {
    let prefix = try bound("prefix") ?? []
    var lower = prefix
    for bound in [try bound("from"), try cursor()] {
      if let bound, lower.lexicographicallyPrecedes(bound) { lower = bound }
    }
    var upper = prefix.afterAllWithPrefix
    if let end = try bound("to") {
      upper = upper.map { $0.lexicographicallyPrecedes(end) ? $0 : end } ?? end
    }
    return PageQuery(
      namespace: try namespace(), from: lower, to: upper, limit: try limit(),
      bytesMax: options.scanBytesMax, hasValues: try hasValues())
  }

  func namespaces() throws(RequestRefusal) -> KeyValueQuery {
    .namespacePage(from: try cursor() ?? [], limit: try limit())
  }

  private func bound(_ name: StaticString) throws(RequestRefusal) -> Bytes? {
    guard let field = document[name]?.unlessNull else { return nil }
    guard let text = field.bytes else {
      throw refusal(.badScan, "\"\(name)\" is a string of valid Unicode")
    }
    return text
  }

  func hasValues() throws(RequestRefusal) -> Bool {
    guard let field = document["values"] else { return true }
    guard let isOn = field.bool else {
      throw refusal(.badScan, "'values' is true or false")
    }
    return isOn
  }

  /// Reads the limit. Larger values are reduced to the maximum.
  func limit() throws(RequestRefusal) -> Int {
    guard let field = document["limit"] else { return min(100, options.scanKeysMax) }
    guard let limit = field.integer(UInt64.self), limit > 0 else {
      throw refusal(.badScan, "a 'limit' is a whole number of at least 1")
    }
    return Int(min(limit, UInt64(options.scanKeysMax)))
  }

  /// Reads the position to continue a scan from, which is the next key in hexadecimal.
  func cursor() throws(RequestRefusal) -> Bytes? {
    guard let field = document["cursor"]?.unlessNull else { return nil }
    guard field.kind == .string, let key = Bytes(hexadecimal: field.text.dropFirst().dropLast()) else {
      throw refusal(.badScan, "a 'cursor' must come from the reply to the previous request")
    }
    return key
  }

  func lease() throws(RequestRefusal) -> ClientOperation {
    guard let field = document["on"] else { return .leases }
    guard let isOn = field.bool else { throw refusal(.badLease, "'on' is true or false") }
    return .administer(.leases(isOn))
  }
}
