/// The limits for a JSON text.
package struct JSONLimits: Hashable, Sendable {
  /// The maximum size of a text in bytes, including white space inside it.
  package var bytesMax: Int
  /// The maximum nesting of arrays and objects, where the outermost one is level 1.
  package var nestingMax: Int
  /// The maximum number of members in the outermost object, including repeated names.
  package var membersMax: Int

  /// Creates a set of limits.
  package init(bytesMax: Int = 4 << 20, nestingMax: Int = 128, membersMax: Int = 256) {
    self.bytesMax = bytesMax
    self.nestingMax = nestingMax
    self.membersMax = membersMax
  }
}

/// An error in a JSON text.
package struct JSONError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kinds of errors.
  package enum Kind: Hashable, Sendable {
    /// The bytes aren't valid JSON according to RFC 8259.
    case malformed
    /// The text is longer than ``JSONLimits/bytesMax``.
    case tooLarge
    /// Arrays and objects are nested deeper than ``JSONLimits/nestingMax``.
    case tooDeep
    /// The outermost object has more members than ``JSONLimits/membersMax``.
    case tooManyMembers
  }

  package let kind: Kind
  /// The error message for people.
  package let reason: String
  /// The position of the error, in bytes from the start of the text.
  package let offset: Int

  /// Creates an error at `offset`.
  package init(_ kind: Kind, _ reason: String, offset: Int) {
    self.kind = kind
    self.reason = reason
    self.offset = offset
  }

  /// The reason and the position.
  package var description: String { "\(reason) at byte \(offset)" }
}
