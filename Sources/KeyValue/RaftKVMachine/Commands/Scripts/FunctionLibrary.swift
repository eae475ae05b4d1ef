import RaftCore
import RaftScript

/// A function registered by a library.
struct RegisteredLuaFunction {
  let name: Bytes
  let body: LuaValue
  let flags: [Bytes]
  var description: Bytes?

  var isReadOnly: Bool { flags.contains(ScriptHeader.readOnlyFlag) }
  /// Whether it may add data on a full node.
  var mayExceedLimit: Bool { flags.contains(ScriptHeader.exceedingFlag) }
}

/// The name and source text of a library.
struct FunctionLibrary {
  let name: Bytes
  /// The text with an empty first line in place of `#!lua name=…`, so that line numbers stay correct.
  let body: Bytes

  private static let usualStart = Bytes("lua name=".utf8)

  static func isName(_ text: Bytes) -> Bool {
    !text.isEmpty && text.count <= 256
      && text.allSatisfy {
        (0x30...0x39).contains($0) || (0x41...0x5A).contains($0) || (0x61...0x7A).contains($0) || $0 == 0x5F
      }
  }

  init(_ text: Bytes, by rules: Rules) throws(CommandError) {
    guard ScriptHeader.isPresent(in: text) else { throw CommandError("ERR Missing library metadata") }
    let end = text.prefix(1_025).firstIndex(of: 0x0A) ?? text.count
    // Every call reads this line, and only the body is charged.
    guard end <= 1_024 else { throw CommandError("ERR Library metadata is longer than 1024 bytes") }
    name = try Self.name(in: text[2..<end], isLenient: rules.readsQuotedMetadata)
    body = text[end...].array
  }

  /// Returns the name in the first line of a library, after its `#!`.
  private static func name(in line: ArraySlice<UInt8>, isLenient: Bool) throws(CommandError) -> Bytes {
    // Splitting the line into words takes longer than running a short function.
    let rest = line.dropFirst(usualStart.count).array
    if line.starts(with: usualStart), isName(rest) { return rest }
    guard
      let words = isLenient
        ? InlineCommandParser.split(line)
        : line.split(whereSeparator: { $0 == 0x20 || $0 == 0x0D }).map(\.array)
    else { throw CommandError("ERR Invalid library metadata") }
    func folded(_ word: Bytes) -> Bytes { isLenient ? word.inLowercase : word }
    guard let engine = words.first, folded(engine).elementsEqual("lua".utf8) else {
      throw CommandError(
        "ERR Engine '\(String(decoding: words.first ?? [], as: UTF8.self).prefix(64))' not found")
    }
    var name: Bytes?
    for word in words.dropFirst() {
      guard folded(word).starts(with: "name=".utf8), name == nil else {
        throw CommandError(
          "ERR Invalid metadata value given: \(String(decoding: word.prefix(64), as: UTF8.self))")
      }
      name = Bytes(word.dropFirst(5))
    }
    guard let name else { throw CommandError("ERR Library name was not given") }
    guard Self.isName(name) else {
      throw CommandError(
        "ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"
      )
    }
    return name
  }
}

extension [UInt8] {
  /// The bytes with ASCII capitals replaced, as Redis compares the names of functions.
  var inLowercase: Bytes { map { $0 &- 0x41 < 26 ? $0 + 0x20 : $0 } }
}
