/// Gives some types another form in a ``CodedValue`` than their own `Codable` conformance does, at any depth.
package struct CodedSubstitution: Sendable {
  /// The substitution for the values that the current task codes. Logs and snapshots have none.
  package static let current = TaskLocal<CodedSubstitution?>(wrappedValue: nil)

  /// Returns the form for a value of a type; nil to keep its own.
  package var encode: (@Sendable (Any.Type, _ own: () -> CodedValue) -> CodedValue?)?
  /// Returns a type's own form of what was found at a path; nil if that needs no change.
  package var decode: (@Sendable (Any.Type, CodedValue, _ path: () -> [any CodingKey]) throws -> CodedValue?)?

  package init() {}
}
