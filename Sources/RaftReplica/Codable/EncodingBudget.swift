/// The bytes that a value may still take. It ends the encoding of a value that is known to be too long.
///
/// It counts no more than the bytes of the tree, so a value that fits is never refused.
final class EncodingBudget {
  private struct Exceeded: Error {}

  private var bytesLeft: Int

  init(bytes: Int) { bytesLeft = bytes }

  /// Throws unless there is room for more bytes.
  func require(_ bytes: Int) throws { if bytes > bytesLeft { throw Exceeded() } }

  /// Counts a field or an element. Those inside it have been counted already.
  func charge(for part: CodableTreeEncoder.ChildValue, nameBytes: Int = 0) throws {
    bytesLeft -= 1 + nameBytes
    switch part {
    case .done(.string(let text)): bytesLeft -= text.utf8.count
    case .done(.bytes(let bytes)): bytesLeft -= bytes.count
    default: break
    }
    try require(0)
  }
}
