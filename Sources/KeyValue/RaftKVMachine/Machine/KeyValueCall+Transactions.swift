import RaftCore

import struct RaftSystem.ByteArrayBuilder

// The mark of a transaction among other calls. It has the layout of an ``InternalOperationCall`` of kind 8, with the number of the
// transaction's calls (4 bytes).

extension KeyValueCall {
  static var transactionKind: UInt8 { 8 }

  private static let shortMarks = (0..<64).map(makeMark)

  /// Returns the call which says that the next `count` calls are a transaction. The log takes it from feature level 8
  /// on, and a query always.
  ///
  /// Its own reply is OK. If the transaction exceeds a limit, it's undone, and the mark and all its calls get that error.
  /// The same holds if a call is denied.
  /// The answer to a query never ends inside a transaction.
  package static func transaction(of count: Int) -> KeyValueCall {
    count < shortMarks.count ? shortMarks[count] : makeMark(count)
  }

  private static func makeMark(_ count: Int) -> KeyValueCall {
    let word = Bytes(upTo: 6) {
      $0.append(0)
      $0.append(transactionKind)
      $0.append(littleEndian: UInt32(count))
    }
    return KeyValueCall(namespace: [], arguments: [word])
  }

  /// The number of calls in the transaction that it starts; nil if it isn't such a mark.
  @inlinable package var transactionCount: Int? { namespace.isEmpty ? arguments.transactionCount : nil }
}

extension Words {
  @usableFromInline var transactionCount: Int? {
    guard count == 1, bytes.count == 10 else { return nil }
    let number = bytes.lend { $0.littleEndian(at: 2) } >> 16
    return number & 0xFFFF == UInt64(KeyValueCall.transactionKind) << 8 ? Int(number >> 16) : nil
  }
}

extension CommandError {
  /// The error for a mark that is followed by too few calls, and for these calls.
  static var incompleteTransaction: Self { Self("ERR not executed: the transaction is incomplete") }
}
