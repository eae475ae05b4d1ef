import RaftCore
import RaftKVSupport

/// A client's request for a watch.
package struct WatchRequest: Hashable, Sendable {
  /// The client's id for the watch, as JSON text; nil if it has none.
  package var id: Bytes?
  /// The filter for the changes.
  package var filter: KeyFilter
  /// The revision of the first change to send; nil for new changes only.
  package var from: UInt64?
  /// Whether the client wants progress reports, even if there are no matching changes.
  package var hasProgress = false
  /// Whether events have values. Otherwise, they have their kinds.
  package var hasValues = true
  /// The cluster that has given the client its position, if it names one. In the answer, this node's cluster, if that may fail over.
  package var cluster: String?
  /// If the position may be from the other side of a failover, the first one that surely isn't.
  package var replacement: UInt64?
}

extension JSONRequestFieldReader {
  /// The maximum size of a watch id, in bytes of its JSON text.
  private static let idBytesMax = 256

  func watch() throws(RequestRefusal) -> WatchRequest {
    let id = try watchID()
    var from: UInt64?
    if let field = document["from"] {
      guard let index = field.integer(UInt64.self), index < 1 << 53 else {
        throw refusal(.badWatch, "'from' must be a revision, as in the events of a watch")
      }
      from = index
    }
    let hasKey = document["key"] != nil
    let hasProgress = document["progress"]?.bool == true
    let cluster = try text(of: "cluster", isRequired: false)
    guard let field = document["prefix"] else {
      return WatchRequest(
        id: id, filter: KeyFilter(namespace: try namespace(), key: try key(), isPrefix: false), from: from,
        hasProgress: hasProgress, cluster: cluster)
    }
    guard !hasKey, let prefix = field.bytes,
      prefix.count <= options.keyBytesMax
    else {
      throw refusal(
        .badWatch,
        "a watch needs a 'key', or a 'prefix', which is a string of at most \(options.keyBytesMax) bytes")
    }
    return WatchRequest(
      id: id, filter: KeyFilter(namespace: try namespace(), key: prefix, isPrefix: true), from: from,
      hasProgress: hasProgress, cluster: cluster)
  }

  func watchID() throws(RequestRefusal) -> Bytes? {
    guard let field = document["id"] else { return nil }
    guard [.string, .number].contains(field.kind), field.text.count <= Self.idBytesMax else {
      throw refusal(
        .badWatch, "an 'id' must be a string or a number of at most \(Self.idBytesMax) bytes of JSON")
    }
    return Bytes(field.text)
  }
}

/// The watches of a connection.
///
/// The connection queries a watch when it starts, and then each time a matching change wakes it. In between,
/// a watch causes no work.
struct JSONConnectionWatches: Sendable {
  /// The maximum number of watches.
  let watchesMax: Int

  /// The start or end of a watch.
  struct StartOrEnd: Hashable, Sendable {
    /// The number of the watch on its connection.
    let number: UInt64
    let filter: KeyFilter
    let hasProgress: Bool
    let hasBegun: Bool
  }

  private struct Watch {
    let number: UInt64
    let id: Bytes?
    let filter: KeyFilter
    /// The position for the next query. While the watch isn't due, no matching change has occurred since.
    var position: HistoryPosition
    let hasProgress: Bool
    let hasValues: Bool
    /// The last index that was reported to the client; at first, the one before the start of the watch.
    var toldIndex: UInt64
    let replacement: UInt64?
    /// Whether the watch needs a query.
    var isDue = true

    var bytes: Int { filter.key.count + filter.namespace.count + (id?.count ?? 0) + 256 }

    func turn(hasBegun: Bool) -> StartOrEnd {
      StartOrEnd(number: number, filter: filter, hasProgress: hasProgress, hasBegun: hasBegun)
    }
  }

  /// The size of a page of events, after which other watches get their turn.
  private static let pageBytes = 64 << 10
  /// The interval between progress reports if there are no events for the client. In revisions, it's ten
  /// seconds.
  static let progressRevisions: UInt64 = 10_000_000

  /// The watches, in ascending order of their numbers.
  private var list: [Watch] = []
  private var lastNumber: UInt64 = 0
  /// The numbers of the watches to query, in that order. Some of them may have ended.
  private var due: [UInt64] = []
  private var turns: [StartOrEnd] = []
  /// The memory use in bytes.
  private(set) var bytes = 0

  init(watchesMax: Int) { self.watchesMax = watchesMax }

  var count: Int { list.count }
  var isEmpty: Bool { list.isEmpty }

  mutating func removeAll() {
    turns += list.map { $0.turn(hasBegun: false) }
    list = []
    due = []
    bytes = 0
  }

  /// Returns the watches that have started or ended since the last call.
  mutating func takeTurns() -> [StartOrEnd] {
    guard !turns.isEmpty else { return [] }
    defer { turns = [] }
    return turns
  }

  private mutating func remove(at position: Int) {
    let watch = list.remove(at: position)
    bytes -= watch.bytes
    turns.append(watch.turn(hasBegun: false))
  }

  private func position(of number: UInt64) -> Int? {
    let low = list.indices.partitionPoint { list[$0].number >= number }
    return low < list.count && list[low].number == number ? low : nil
  }

  /// Starts or ends a watch if the answer says so. Call this before sending the answer.
  ///
  /// - Parameters:
  ///   - answer: The answer.
  ///   - mayBegin: Whether the client can still receive events.
  /// - Returns: The error to send instead, if the watch can't start or end.
  mutating func note(_ answer: ClientAnswer, mayBegin: Bool) -> RequestRefusal? {
    switch answer {
    case .watching(let request, .success(let index)):
      guard !list.contains(where: { $0.id == request.id }) else {
        return RequestRefusal(
          .badWatch, "the connection already has a watch with this 'id'", type: Bytes(#""watch""#.utf8))
      }
      guard list.count < watchesMax else {
        return RequestRefusal(
          .tooManyWatches,
          "the connection has \(watchesMax) watches; it may not have more, so open another connection",
          type: Bytes(#""watch""#.utf8))
      }
      guard mayBegin else { return nil }
      lastNumber += 1
      let watch = Watch(
        number: lastNumber, id: request.id, filter: request.filter, position: HistoryPosition(index: index),
        hasProgress: request.hasProgress, hasValues: request.hasValues, toldIndex: index - min(index, 1),
        replacement: request.replacement)
      list.append(watch)
      due.append(lastNumber)
      bytes += watch.bytes
      turns.append(watch.turn(hasBegun: true))
    case .unwatched(let id):
      guard let position = list.firstIndex(where: { $0.id == id }) else {
        return RequestRefusal(
          .noWatch, "the connection has no active watch with this 'id'",
          type: Bytes(#""unwatch""#.utf8))
      }
      remove(at: position)
    default: break
    }
    return nil
  }

  /// Marks a watch, or all of them, as due, because a change may match it.
  ///
  /// - Parameters:
  ///   - number: The number of the watch; nil for all of them.
  ///   - index: The revision of the first such change since the last query.
  mutating func wake(_ number: UInt64?, from index: UInt64) {
    guard let number else {
      for position in list.indices { wake(at: position, from: index) }
      return
    }
    if let position = position(of: number) { wake(at: position, from: index) }
  }

  private mutating func wake(at position: Int, from index: UInt64) {
    guard !list[position].isDue else { return }
    list[position].isDue = true
    // The history may forget the changes before `index`, because none of them matched this watch.
    if list[position].position.index < index { list[position].position = HistoryPosition(index: index) }
    due.append(list[position].number)
  }

  /// Returns a progress report for each watch that wants them and has something new to tell.
  ///
  /// - Parameter index: The revision up to which all changes have woken their watches.
  mutating func takeProgress(through index: UInt64) -> Bytes {
    var writer = JSONWriter()
    for (position, watch) in list.enumerated() where watch.hasProgress && !watch.isDue {
      guard index > watch.toldIndex else { continue }
      list[position].toldIndex = index
      writer.writeProgress(index, id: watch.id)
    }
    return writer.bytes
  }

  /// Returns the next query, or nil if no watch is due.
  mutating func nextQuery() -> ChangeQuery? {
    while let number = due.first {
      if let position = position(of: number) {
        return ChangeQuery(
          filter: list[position].filter, position: list[position].position, bytesMax: Self.pageBytes)
      }
      due.removeFirst()
    }
    return nil
  }

  /// Takes the answer to the last query, and returns the lines to send.
  mutating func take(_ answer: KeyValueAnswer) -> Bytes {
    guard let number = due.first, let position = position(of: number) else { return [] }
    due.removeFirst()
    var writer = JSONWriter()
    let isClosed = if case .replies = answer { true } else { false }
    switch isClosed ? answer : list[position].replacement.map({ .forgotten(before: $0) }) ?? answer {
    case .changes(let page):
      for item in page.items { writer.write(item, id: list[position].id, hasValue: list[position].hasValues) }
      list[position].position = page.next
      list[position].isDue = !page.isAll
      if !page.isAll { due.append(number) }
      if let last = page.items.last { list[position].toldIndex = last.event.index }
      let index = page.next.index - min(page.next.index, 1)
      if list[position].hasProgress, page.isAll, index >= list[position].toldIndex + Self.progressRevisions {
        list[position].toldIndex = index
        writer.writeProgress(index, id: list[position].id)
      }
    case .forgotten(let oldest):
      writer.writeEnd(ofWatch: list[position].id, at: list[position].position.index, oldest: oldest)
      remove(at: position)
    case .replies(let closure):
      guard case .error(let text)? = closure.first, let (code, message) = CommandError(text).refusalOfSplit
      else { fallthrough }
      writer.writeEnd(ofWatch: list[position].id, code: code, message: message)
      remove(at: position)
    default: list[position].isDue = false
    }
    return writer.bytes
  }
}

extension JSONWriter {
  private mutating func write(id: Bytes?) {
    if let id { field("id", json: id) }
  }

  /// Writes the confirmation that a watch has started.
  mutating func write(_ request: WatchRequest, from index: UInt64) {
    writeDone(type: "watch") {
      $0.write(id: request.id)
      $0.field("from", index)
      if let cluster = request.cluster { $0.field("cluster", cluster) }
    }
  }

  /// Writes a line for a change.
  fileprivate mutating func write(_ item: ChangePage.Item, id: Bytes?, hasValue: Bool) {
    object(type: "event") {
      $0.write(id: id)
      $0.field("index", item.event.index)
      switch item.event.content {
      case .put(let record):
        $0.write(key: item.event.key)
        if hasValue, let value = StoredValue(encoded: record) {
          $0.write(member: value)
        } else if !hasValue, let header = StoredValue.Header(record) {
          $0.field("kind", header.kind.jsonName)
        }
      case .deleted:
        $0.write(key: item.event.key)
        $0.field("deleted", true)
      case .expired:
        $0.write(key: item.event.key)
        $0.field("expired", true)
      case .cleared, .published, .groupChanged: $0.field("cleared", true)
      }
      if item.hasMore { $0.field("more", true) }
    }
    write(raw: "\n")
  }

  /// Writes a line that reports that all changes up to an index were sent.
  fileprivate mutating func writeProgress(_ index: UInt64, id: Bytes?) {
    object(type: "progress") {
      $0.write(id: id)
      $0.field("index", index)
    }
    write(raw: "\n")
  }

  fileprivate mutating func writeEnd(ofWatch id: Bytes?, code: String, message: String) {
    writeError(type: Bytes(#""watch""#.utf8), code: code, message: message, mayBeExecuted: false) {
      $0.write(id: id)
    }
    write(raw: "\n")
  }

  /// Writes a line with the reason why a watch has ended.
  fileprivate mutating func writeEnd(ofWatch id: Bytes?, at index: UInt64, oldest: UInt64) {
    writeError(
      type: Bytes(#""watch""#.utf8), code: "compacted",
      message:
        "the changes since revision \(index) are no longer retained; read the data again, and watch from its revision",
      mayBeExecuted: false
    ) { writer in
      writer.write(id: id)
      writer.field("from", index)
      writer.field("oldest", oldest)
    }
    write(raw: "\n")
  }
}
