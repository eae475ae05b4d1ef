import RaftCore
import RaftJSON
import RaftScript

/// The commands that change the numbers, Booleans and strings in documents.
enum DocumentScalarCommands {
  static let all: [CommandInfo] = [
    CommandInfo("json.numincrby", 4, "write denyoom @json", keys: .one, run: calculate),
    CommandInfo("json.nummultby", 4, "write denyoom @json", keys: .one, run: calculate),
    CommandInfo("json.numpowby", 4, "write denyoom @json", keys: .one, run: calculate),
    CommandInfo("json.toggle", 3, "write @json", keys: .one, run: toggle),
    CommandInfo("json.strappend", -3, "write denyoom @json", keys: .one, run: append),
  ]

  /// The result of a calculation. A path can select millions of numbers, so their texts and replies aren't kept.
  private enum Calculated {
    case integer(Int64)
    case double(Double)

    var number: JSONNumber {
      switch self {
      case .integer(let integer): JSONNumber(integer)
      case .double(let double): JSONNumber(double)
      }
    }
  }

  private static func calculate(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let (path, argument) = (try call.path(2, &store), try call.json(3, &store))
    let operand = try store.meter.withJSONWork { try JSONNumber(argument[argument.root], &$0) }
    let results = try call.edit(.number, at: path, &store) { value, _, work -> (Bytes?, Calculated) in
      guard let operand, let old = try JSONNumber(value[value.root], &work) else {
        throw CommandError("ERR bad input number")
      }
      try work.charge(8 * JSONWork.stepUnits)
      let new = try result(of: call.info.name, old, operand)
      try DocumentReplyFormat.charge(forReplyTo: new.number, &work)
      return (new.number.text, new)
    }
    var list = JSONWriter()
    if !path.isLegacy { list.array(results) { $0.write(raw: $1?.number.text ?? Bytes("null".utf8)) } }
    let last: Calculated? = results.last { $0 != nil } ?? nil
    let text: Bytes? = path.isLegacy ? last?.number.text : list.bytes
    return Reply(
      resp2: text.map { Reply.bulk($0) }
        ?? .error(CommandError.noPath(or: "does not contains a number").text),
      resp3Items: results.lazy.map { $0.map { DocumentReplyFormat.reply(for: $0.number) } ?? Reply.null })
  }

  private static func result(of command: String, _ old: JSONNumber, _ operand: JSONNumber)
    throws(CommandError)
    -> Calculated
  {
    if let old = old.integer, let operand = operand.integer {
      let (result, overflow) =
        switch command {
        case "json.numincrby": old.addingReportingOverflow(operand)
        case "json.nummultby": old.multipliedReportingOverflow(by: operand)
        default: power(old, operand)
        }
      guard !overflow else { throw CommandError("ERR numeric overflow") }
      return .integer(result)
    }
    let result =
      switch command {
      case "json.numincrby": old.double + operand.double
      case "json.nummultby": old.double * operand.double
      // The C library's function differs between machines.
      default:
        old.double.isFinite && operand.double.isFinite ? LuaMath.power(old.double, operand.double) : .nan
      }
    guard result.isFinite else { throw CommandError("ERR result is not a number") }
    return .double(result)
  }

  private static func power(_ base: Int64, _ exponent: Int64) -> (partialValue: Int64, overflow: Bool) {
    guard (0...Int64(UInt32.max)).contains(exponent) else { return (0, true) }
    var result = (partialValue: Int64(1), overflow: false)
    // Any base but -1, 0 and 1 overflows within 64 steps, and those three need only the parity.
    for _ in 0..<min(exponent, 64 + exponent % 2) where !result.overflow {
      result = result.partialValue.multipliedReportingOverflow(by: base)
    }
    return result
  }

  private static func toggle(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let path = try call.path(2, &store)
    let results = try call.edit(.bool, at: path, &store) { value, _, _ -> (Bytes?, Reply) in
      let isOn = value[value.root].bool == false
      let text = Bytes((isOn ? "true" : "false").utf8)
      return (text, path.isLegacy ? .bulk(text) : .integer(isOn ? 1 : 0))
    }
    return try path.reply(to: results, orElse: "not a bool")
  }

  private static func append(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let path = call.count > 3 ? try call.path(2, &store) : .legacyRoot
    let suffix = try call.json(min(call.count - 1, 3), &store)
    let results = try call.edit(.string, at: path, &store) { value, _, work -> (Bytes?, Reply) in
      guard suffix[suffix.root].kind == .string else { throw CommandError.wrongValue(expected: "string") }
      var text = Bytes()
      try work.append(value.bytes.dropLast(), to: &text)
      try work.append(suffix.bytes.dropFirst(), to: &text)
      // Two halves of a surrogate pair may have met.
      let joined = try JSONText(stored: text, &work)
      return (joined.bytes, try length(of: joined[joined.root], &work))
    }
    return try path.reply(to: results, orElse: "not a string")
  }

  /// Returns the size of a string's UTF-8.
  static func length(of string: JSONSlice, _ work: inout JSONWork) throws -> Reply {
    try work.charge(JSONWork.stepUnits + 8 * string.length)
    return .integer(Int64(string.bytes?.count ?? string.length - 2))
  }
}
