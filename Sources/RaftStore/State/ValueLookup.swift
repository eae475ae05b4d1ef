/// The result of trying to borrow a value.
package enum ValueLookup: Sendable {
  case absent
  case lent
  /// The value exists, but its chunks weren't loaded. The caller reads only the part that it needs. Otherwise, removing a key
  /// would load 64 MiB to look at a header.
  case chunked

  init(isLent: Bool) { self = isLent ? .lent : .absent }
}
