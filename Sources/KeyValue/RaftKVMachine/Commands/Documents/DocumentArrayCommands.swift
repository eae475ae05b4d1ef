import RaftCore
import RaftJSON

/// The commands that change the arrays in documents.
enum DocumentArrayCommands {
  static let all: [CommandInfo] = [
    CommandInfo(
      "json.arrappend", -3, "write denyoom @json", keys: .one,
      run: { call, store throws(CommandError) in try insert(call, from: 3, at: nil, &store) }),
    CommandInfo(
      "json.arrinsert", -5, "write denyoom @json", keys: .one,
      run: { call, store throws(CommandError) in try insert(call, from: 4, at: Int(call.integer(3)), &store) }
    ),
    CommandInfo("json.arrpop", -2, "write @json", keys: .one, run: pop),
    CommandInfo("json.arrtrim", 5, "write @json", keys: .one, run: trim),
  ]

  /// Returns the position of the element that is nearest to an index. A negative one counts from the end.
  static func position(_ index: Int, among count: Int) -> Int {
    max(index < 0 ? count + index : min(index, count - 1), 0)
  }

  /// Adds the arguments from `first` on to each array, at an index or at its end.
  private static func insert(_ call: CommandCall, from first: Int, at index: Int?, _ store: inout Keyspace)
    throws(CommandError) -> Reply
  {
    guard first < call.count else { throw call.wrongArity }
    let path = try call.path(2, &store)
    var values: [JSONText] = []
    for place in first..<call.count { values.append(try call.json(place, &store)) }
    let items = Bytes(values.lazy.map(\.bytes).joined(separator: [UInt8(ascii: ",")]))
    let results = try call.edit(.array, at: path, &store) { array, node, work -> (Bytes?, Reply) in
      try work.charge(8 * values.count)
      for value in values { try value.checkDepth(at: node, isInside: true) }
      let count = try array.count(of: array.root, &work)
      let position = index.map { $0 < 0 ? count + $0 : $0 } ?? count
      guard (0...count).contains(position) else { throw CommandError("ERR index out of bounds") }
      let next =
        position == count ? nil : try array.children(of: array.root, &work).first { $0.index == position }
      return (try array.inserting(items, before: next, &work), .integer(Int64(count + values.count)))
    }
    return try path.reply(to: results, orElse: "not an array")
  }

  private static func pop(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let hasFormat = call.count > 3 && call.arguments.has("FORMAT", at: 2)
    let format = hasFormat ? try DocumentReplyFormat(call.option(3), forText: "STRINGS") : .text
    let place = hasFormat ? 4 : 2
    let path = try call.path(place, &store)
    let index = place + 1 < call.count ? Int(try call.integer(place + 1)) : -1
    guard !path.isLegacy || format == .text else {
      throw CommandError("ERR Legacy paths are supported only with FORMAT STRINGS")
    }
    let results = try call.edit(.array, at: path, &store) { array, _, work -> (Bytes?, Reply) in
      let position = position(index, among: try array.count(of: array.root, &work))
      guard let element = try array.children(of: array.root, &work).first(where: { $0.index == position })
      else {
        return (nil, .null)
      }
      return (
        try array.keeping(&work) { $0.index != position }, try format.reply(for: element, in: array, &work)
      )
    }
    return try path.reply(to: results, orElse: "not an array")
  }

  private static func trim(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let path = try call.path(2, &store)
    let (start, stop) = (Int(try call.integer(3)), Int(try call.integer(4)))
    let results = try call.edit(.array, at: path, &store) { array, _, work -> (Bytes?, Reply) in
      let count = try array.count(of: array.root, &work)
      let (first, last) = (position(start, among: count), position(stop, among: count))
      let kept = start >= count || first > last || count == 0 ? 0..<0 : first..<last + 1
      return (try array.keeping(&work) { kept.contains($0.index) }, .integer(Int64(kept.count)))
    }
    return try path.reply(to: results, orElse: "not an array")
  }
}
