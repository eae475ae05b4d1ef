import RaftCore

/// The options in the first line of a script, such as `#!lua flags=no-writes`.
struct ScriptHeader {
  private(set) var isReadOnly = false
  /// Whether the script may add data on a full node; nil without a header, when it may only if it has already written.
  private(set) var mayExceedLimit: Bool?

  /// The flags of scripts and functions. Only the first two have an effect.
  static let flags: [Bytes] = [
    "no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys",
  ].map { (name: String) in Bytes(name.utf8) }
  static var readOnlyFlag: Bytes { flags[0] }
  static var exceedingFlag: Bytes { flags[1] }
  private static let engineName = Bytes("lua".utf8)
  private static let optionName = Bytes("flags=".utf8)

  /// The number of bytes at the start of a script that matter for its header.
  static let bytesMax = 1_026

  /// Whether a text starts with `#!`.
  static func isPresent(in text: some ByteString) -> Bool {
    text.lend { $0.count >= 2 && $0[0] == UInt8(ascii: "#") && $0[1] == UInt8(ascii: "!") }
  }

  init(_ text: Bytes) throws(CommandError) {
    guard Self.isPresent(in: text) else { return }
    var line = text.prefix(Self.bytesMax).dropFirst(2).prefix { $0 != 0x0A }
    func isBlank(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x0D }
    let engine = Self.takeWord(from: &line, separatedBy: isBlank) ?? []
    guard engine.elementsEqual(Self.engineName) else {
      throw Self.error("Unexpected engine in script shebang: #!", engine)
    }
    mayExceedLimit = false
    while let word = Self.takeWord(from: &line, separatedBy: isBlank) {
      guard word.starts(with: Self.optionName) else { throw Self.error("Unknown lua shebang option: ", word) }
      var list = word.dropFirst(Self.optionName.count)
      while let flag = Self.takeWord(from: &list, separatedBy: { $0 == UInt8(ascii: ",") }) {
        guard let known = Self.flags.first(where: { $0.elementsEqual(flag) }) else {
          throw Self.error("Unexpected flag in script shebang: ", flag)
        }
        if known == Self.readOnlyFlag { isReadOnly = true }
        if known == Self.exceedingFlag { mayExceedLimit = true }
      }
    }
  }

  /// Removes and returns the first word. Every call of a script reads its header, so this allocates no memory.
  private static func takeWord(from rest: inout ArraySlice<UInt8>, separatedBy isSeparator: (UInt8) -> Bool)
    -> ArraySlice<UInt8>?
  {
    guard let start = rest.firstIndex(where: { !isSeparator($0) }) else { return nil }
    let word = rest[start...].prefix { !isSeparator($0) }
    rest = rest[word.endIndex...]
    return word
  }

  private static func error(_ text: String, _ word: ArraySlice<UInt8>) -> CommandError {
    let ascii: Bytes = word.map { $0 < 0x80 ? $0 : UInt8(ascii: "?") }
    return CommandError("ERR " + text + String(decoding: ascii, as: UTF8.self))
  }

  /// Returns the script with an empty line in place of its header, if it has one, so that line numbers stay
  /// correct.
  static func body(of text: Bytes) -> Bytes {
    isPresent(in: text) ? Bytes(text.drop { $0 != 0x0A }) : text
  }
}
