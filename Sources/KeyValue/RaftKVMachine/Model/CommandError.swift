/// The error with which a command is rejected, as the text of its answer.
package struct CommandError: Error, Hashable {
  package var text: String

  package init(_ text: String) { self.text = text }

  static var syntax: Self { Self("ERR syntax error") }
  package static var notInteger: Self { Self("ERR value is not an integer or out of range") }
  static var notFloat: Self { Self("ERR value is not a valid float") }
  static var overflow: Self { Self("ERR increment or decrement would overflow") }
  static var noSuchKey: Self { Self("ERR no such key") }
  package static var dataFull: Self { Self("OOM command not allowed when used memory > 'maxmemory'.") }
  static var tooLong: Self { Self("ERR string exceeds maximum allowed size (proto-max-bulk-len)") }

  package static func arity(_ name: String) -> Self {
    Self("ERR wrong number of arguments for '\(name)' command")
  }

  static func invalidExpiry(_ name: String) -> Self {
    Self("ERR invalid expire time in '\(name)' command")
  }
}
