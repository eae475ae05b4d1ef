import RaftCore

/// A query of a JSON client that runs in the log, so that it needn't wait for the writes around it. It changes no data,
/// and needs feature level 8.
///
/// Layout: the kind (1 byte), and its fields. Byte strings have a length prefix.
///
/// - 1 get, 2 lookup: namespace and key.
/// - 3 page: namespace, first key, whether an end follows (1 byte), the end, the limits on keys and on bytes (4 bytes
///   each), and whether it has values (1 byte).
/// - 4 page of namespaces: first name, and limit (4 bytes).
/// - 5 position: nothing.
///
/// From level 9, a byte 6 and the ``rank`` (1 byte) may precede the kind.
package struct LoggedReadQuery: Hashable, Sendable {
  let query: KeyValueQuery
  /// The number of its connection's logged reads in progress, including this one; 0 if unknown.
  package var rank: UInt8 = 0

  static var rankKind: UInt8 { 6 }
  static var plainBytesMax: Int { 512 << 10 }

  /// The size to which its data may have grown since the node found it short.
  ///
  /// A read can't run again once the writes after it have run, so the first one may return a value of the largest default size.
  /// Later ones get less. Otherwise, a pipeline could make every replica read that value a hundred times.
  var bytesMax: Int { rank == 0 ? Self.plainBytesMax : max((65 << 20) / Int(rank), Self.plainBytesMax) }

  /// The limits of a page, which bound the work of every replica.
  private static let pageKeys = 0...65_536
  private static let pageBytes = 0...(16 << 20)

  /// Returns nil if the log can't hold the query.
  package init?(_ query: KeyValueQuery) {
    switch query {
    case .get, .lookup, .position: break
    case .page(let page) where !page.delimiters.isEmpty: return nil
    case .page(let page) where Self.pageKeys ~= page.limit && Self.pageBytes ~= page.bytesMax: break
    case .namespacePage(_, Self.pageKeys): break
    default: return nil
    }
    self.query = query
  }

  package var command: KeyValueCommand { .run([InternalOperationCall.query(self).call]) }

  func encode(into writer: inout ByteWriter) {
    func write(_ kind: UInt8, _ names: Bytes...) {
      writer.write(kind)
      for name in names { writer.write(name) }
    }
    if rank > 0 {
      writer.write(Self.rankKind)
      writer.write(rank)
    }
    switch query {
    case .get(let namespace, let key): write(1, namespace, key)
    case .lookup(let namespace, let key): write(2, namespace, key)
    case .page(let page):
      write(3, page.namespace, page.lower)
      writer.write(page.upper != nil)
      if let upper = page.upper { writer.write(upper) }
      writer.write(UInt32(page.limit))
      writer.write(UInt32(page.bytesMax))
      writer.write(page.hasValues)
    case .namespacePage(let lower, let limit):
      write(4, lower)
      writer.write(UInt32(limit))
    default: write(5)
    }
  }

  static func read(from reader: inout ByteReader) throws(MalformedBytes) -> Self? {
    let kind = try reader.readUInt8()
    guard kind == rankKind else { return try read(kind: kind, from: &reader) }
    let rank = try reader.readUInt8()
    var ranked = try read(kind: reader.readUInt8(), from: &reader)
    ranked?.rank = rank
    return ranked
  }

  private static func read(kind: UInt8, from reader: inout ByteReader) throws(MalformedBytes) -> Self? {
    switch kind {
    case 1: try Self(.get(namespace: reader.readBytes(), key: reader.readBytes()))
    case 2: try Self(.lookup(namespace: reader.readBytes(), key: reader.readBytes()))
    case 3:
      try Self(
        .page(
          PageQuery(
            namespace: reader.readBytes(), from: reader.readBytes(),
            to: reader.readBool() ? reader.readBytes() : nil, limit: Int(reader.readUInt32()),
            bytesMax: Int(reader.readUInt32()), hasValues: reader.readBool())))
    case 4: try Self(.namespacePage(from: reader.readBytes(), limit: Int(reader.readUInt32())))
    case 5: Self(.position)
    default: nil
    }
  }

  // MARK: - Answers

  /// Returns the outcome that carries an answer to the node's connection. Nothing stores it.
  static func outcome(of answer: KeyValueAnswer) -> KeyValueOutcome {
    func carry(_ number: UInt64, _ bytes: Bytes?, _ list: [Bytes] = []) -> KeyValueOutcome {
      .replies([
        .integer(Int64(bitPattern: number)), bytes.map { .bulk($0) } ?? .null, .array(list.map { .bulk($0) }),
      ])
    }
    return switch answer {
    case .value(let text): carry(0, text)
    case .found(let finding): carry(finding.time, finding.value?.encoded)
    case .page(let page): carry(page.index, page.next, page.items.flatMap { [$0.key, $0.value.encoded] })
    case .namespacePage(let page): carry(0, page.next, page.names)
    case .position(let revision): carry(revision, nil)
    case .replies(let closure): .replies(closure)
    case .forbidden(let needsLogin):
      .refused(KeyChangeRefusal(position: 0, reason: needsLogin ? .loginRequired : .forbidden, version: 0))
    default: .done
    }
  }

  /// Returns the answer in the outcome of ``command``; nil if the data was too large to read in the log.
  package func answer(in outcome: KeyValueOutcome) -> KeyValueAnswer? {
    if case .changed = outcome { return nil }
    if case .refused(let refusal) = outcome {
      return .forbidden(needsLogin: refusal.reason == .loginRequired)
    }
    if case .replies(let closure) = outcome, closure.count == 1 { return .replies(closure) }
    guard case .replies(let parts) = outcome, parts.count == 3, case .integer(let bits) = parts[0],
      case .array(let elements) = parts[2]
    else { return .notText }
    func content(_ reply: Reply) -> Bytes? { if case .bulk(let bytes) = reply { bytes } else { nil } }
    let (number, bytes, list) = (UInt64(bitPattern: bits), content(parts[1]), elements.compactMap(content))
    switch query {
    case .get: return .value(bytes)
    case .lookup: return .found(KeyFinding(value: bytes.flatMap { StoredValue(encoded: $0) }, time: number))
    case .page:
      let items = stride(from: 1, to: list.count, by: 2).compactMap { place in
        StoredValue(encoded: list[place]).map { KeyPage.Item(key: list[place - 1], value: $0) }
      }
      return .page(KeyPage(items: items, next: bytes, index: number))
    case .namespacePage: return .namespacePage(NamespacePage(names: list, next: bytes))
    default: return .position(number)
    }
  }
}
