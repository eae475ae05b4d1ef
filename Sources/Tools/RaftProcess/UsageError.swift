/// An error about an invalid option. In one line, it names the given value and the allowed ones.
package struct UsageError: Error, Hashable, CustomStringConvertible {
  package let description: String

  package init(_ description: String) { self.description = description }
}
