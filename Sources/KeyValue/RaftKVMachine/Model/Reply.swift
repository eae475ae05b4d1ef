import RaftCore

/// The reply to a command. It is the same on every replica, and each client protocol has its own format for
/// it.
public enum Reply: Hashable, Sendable {
  /// No value. RESP2 writes a null bulk string, and RESP3 writes `_`.
  case null
  /// No list. RESP2 writes a null array, and RESP3 writes `_`.
  case nullArray
  /// A short text without line breaks, such as `OK`.
  case status(String)
  /// An error with a code in capitals and a sentence, such as `ERR syntax error`.
  case error(String)
  /// An integer.
  case integer(Int64)
  /// A floating-point number as text. RESP2 writes a bulk string.
  case double(String)
  /// Bytes.
  case bulk(Bytes)
  /// A list.
  case array([Reply])
  /// Ordered pairs. RESP2 writes a flat list.
  case map([Pair])
  /// A list of pairs. RESP2 writes a flat list, and RESP3 writes a list of lists.
  case pairs([Pair])
  /// The entries of several streams. RESP2 writes a list of pairs, and RESP3 writes a map.
  case streams([Pair])
  /// An unordered list without duplicates. RESP2 writes a list.
  case set([Reply])
  /// A Boolean. RESP2 writes 1 or 0.
  case boolean(Bool)
  /// Text with a three-letter format. RESP2 writes a bulk string.
  indirect case verbatim(format: String, text: Bytes)

  /// A pair in a ``Reply/map(_:)``.
  public struct Pair: Hashable, Sendable {
    public var key: Reply
    public var value: Reply

    /// Creates a pair.
    public init(_ key: Reply, _ value: Reply) {
      self.key = key
      self.value = value
    }
  }

  /// The status `OK`.
  public static var ok: Reply { .status("OK") }

  /// Returns a text as a bulk string.
  public static func bulk(_ text: String) -> Reply { .bulk(Bytes(text.utf8)) }
}
