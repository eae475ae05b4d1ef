import RaftCore

/// The options in the first line of a script, such as `#!lua flags=no-writes`.
struct ScriptHeader {
  private(set) var isReadOnly = false
  /// Whether the script may add data on a full node; nil without a header, when it may only if it has already written.
  private(set) var mayExceedLimit: Bool?
  private static let flags = ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"]

  /// The number of bytes at the start of a script that matter for its header.
  static let bytesMax = 1_026

  /// Whether a text starts with `#!`.
  static func isPresent(in text: some ByteString) -> Bool {
    text.lend { $0.count >= 2 && $0[0] == UInt8(ascii: "#") && $0[1] == UInt8(ascii: "!") }
  }

  init(_ text: Bytes) throws(CommandError) {
    guard Self.isPresent(in: text) else { return }
    let words = text.prefix(Self.bytesMax).dropFirst(2).prefix { $0 != 0x0A }.split {
      $0 == 0x20 || $0 == 0x0D
    }
    // Comparing long texts with combining characters takes quadratic time.
    .map { String(decoding: $0.map { $0 < 0x80 ? $0 : 0x3F }, as: UTF8.self) }
    guard words.first == "lua" else {
      throw CommandError("ERR Unexpected engine in script shebang: #!\(words.first ?? "")")
    }
    mayExceedLimit = false
    for word in words.dropFirst() {
      guard word.hasPrefix("flags=") else { throw CommandError("ERR Unknown lua shebang option: \(word)") }
      for flag in word.dropFirst(6).split(separator: ",") {
        guard Self.flags.contains(String(flag)) else {
          throw CommandError("ERR Unexpected flag in script shebang: \(flag)")
        }
        if flag == "no-writes" { isReadOnly = true }
        if flag == "allow-oom" { mayExceedLimit = true }
      }
    }
  }

  /// Returns the script with an empty line in place of its header, if it has one, so that line numbers stay
  /// correct.
  static func body(of text: Bytes) -> Bytes {
    isPresent(in: text) ? Bytes(text.drop { $0 != 0x0A }) : text
  }
}
