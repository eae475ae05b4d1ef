/// An error that reports a rule broken by an input.
package struct FuzzFailure: Error, CustomStringConvertible {
  package var reason: String

  package init(reason: String) { self.reason = reason }

  package var description: String { reason }
}
