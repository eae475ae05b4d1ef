/// The size of all parts of incomplete large commands, and of those chains that are longer than a node's own.
struct PartialLargeCommandSizes: Hashable, Sendable {
  var bytes = 0
  var bytesAhead = 0
}
