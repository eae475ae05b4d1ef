/// Gives some types another form in a ``CodableValueTree`` than their own `Codable` conformance does, at any depth.
package struct CodingTypeSubstitution: Sendable {
  /// The substitution for the values that the current task codes. Logs and snapshots have none.
  package static let current = TaskLocal<CodingTypeSubstitution?>(wrappedValue: nil)

  /// Returns the form for a value of a type; nil to keep its own.
  package var encode: (@Sendable (Any.Type, _ own: () -> CodableValueTree) -> CodableValueTree?)?
  /// Returns a type's own form of what was found at a path; nil if that needs no change. It gets no lists and no fields.
  package var decode:
    (@Sendable (Any.Type, CodableValueTree, _ path: () -> [any CodingKey]) throws -> CodableValueTree?)?

  package init() {}
}
