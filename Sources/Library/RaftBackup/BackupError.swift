import RaftStore

/// An error from writing, reading or deleting a backup.
package struct BackupError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The reason, and a remedy if there is one. It never contains a secret.
  package let description: String
  /// Whether the same request may succeed if it is repeated shortly.
  package let isPassing: Bool
  /// The S3 error code, such as `NoSuchKey`, or an empty string if there is none.
  package let code: String
  /// The HTTP status with which a server has refused the request, or 0.
  package let status: Int

  package init(_ description: String, isPassing: Bool = false, code: String = "", status: Int = 0) {
    (self.description, self.isPassing, self.code, self.status) = (description, isPassing, code, status)
  }
}

extension BackupError {
  /// Rethrows a ``StoreError`` as a ``BackupError`` with the same message.
  package static func wrapping<Value>(_ body: () throws(StoreError) -> Value) throws(BackupError) -> Value {
    do throws(StoreError) { return try body() } catch { throw BackupError("\(error)") }
  }
}

extension [UInt8] {
  /// Calls `body` with the bytes. Unlike the standard library's `withUnsafeBytes`, it preserves the type of a
  /// thrown error.
  func withRawBytes<Value>(
    _ body: (UnsafeRawBufferPointer) throws(BackupError) -> Value
  ) throws(BackupError) -> Value {
    try withUnsafeBufferPointer { bytes throws(BackupError) in try body(UnsafeRawBufferPointer(bytes)) }
  }
}
