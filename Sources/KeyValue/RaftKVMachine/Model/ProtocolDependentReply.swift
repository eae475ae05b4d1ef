import RaftCore

// A few replies have other contents in RESP3, but the log doesn't say which protocol a client speaks. So they carry both
// forms as a verbatim text, whose format is longer than any that a script can choose.

extension Reply {
  private static var bothFormat: String { "resp2|resp3" }

  init(resp2: Reply, resp3: Reply) {
    var writer = ByteWriter(capacity: 64)
    resp2.encode(into: &writer)
    resp3.encode(into: &writer)
    self = .verbatim(format: Self.bothFormat, text: writer.bytes)
  }

  /// Creates the same for a list in RESP3, whose items needn't exist all at once.
  init(resp2: Reply, resp3Items: some Collection<Reply>) {
    var writer = ByteWriter(capacity: 64)
    resp2.encode(into: &writer)
    Self.write(array: resp3Items, into: &writer)
    self = .verbatim(format: Self.bothFormat, text: writer.bytes)
  }

  /// Returns the form for a version of the protocol; nil if the reply has only one.
  package func form(inVersion version: Int) -> Reply? {
    guard case .verbatim(Self.bothFormat, let text) = self else { return nil }
    var reader = ByteReader(text)
    let first = try? Reply(from: &reader)
    return version == 3 ? try? Reply(from: &reader) : first
  }
}
