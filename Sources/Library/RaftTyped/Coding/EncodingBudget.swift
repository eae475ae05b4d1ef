/// The bytes that a value may still take. Once they are exceeded, the encoder skips the rest of the value.
///
/// It counts no more than the bytes of the tree, so a value that fits is never refused. It throws no error, because that would
/// pass through the program's `encode(to:)`, where a `try!` would stop every replica.
final class EncodingBudget {
  private var bytesLeft: Int

  init(bytes: Int) { bytesLeft = bytes }

  var isExceeded: Bool { bytesLeft < 0 }

  /// Returns whether there is room for more bytes. If not, the budget is exceeded.
  func admits(_ bytes: Int) -> Bool {
    if bytes > bytesLeft { bytesLeft = -1 }
    return !isExceeded
  }

  /// Counts a field or an element. Those inside it have been counted already.
  func charge(for part: CodableTreeEncoder.ChildValue, nameBytes: Int = 0) {
    bytesLeft -= 1 + nameBytes
    switch part {
    case .done(.string(let text)): bytesLeft -= text.utf8.count
    case .done(.bytes(let bytes)): bytesLeft -= bytes.count
    default: break
    }
  }
}
