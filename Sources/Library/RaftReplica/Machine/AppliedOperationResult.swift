import RaftCore

/// The effect of an operation.
package enum AppliedOperationResult<Outcome: Sendable>: Sendable {
  /// A command ran now.
  case outcome(Outcome)
  /// A command had already run. The value is its original outcome.
  case repeated(Bytes)
  /// A session was opened.
  case opened(UInt64)
  /// A session was closed.
  case closed
  /// A change of the backup state or of the time's offset was applied, or was outdated.
  case configured
  /// The session doesn't exist, so nothing ran.
  case sessionExpired
  /// A part of a large command ran nothing. If it was the last one, others were missing.
  case part
  /// A large command can't be decoded, so nothing ran.
  case unreadable
  /// A different command has run with the same idempotency key, so nothing ran.
  case reusedKey
  /// There is no room for another idempotency key, so nothing ran.
  case tooManyKeys
  /// The command, or an earlier copy of it, has crashed the nodes, so nothing ran.
  case skipped

  func map<Other>(_ convert: (Outcome) -> Other) -> AppliedOperationResult<Other> {
    switch self {
    case .outcome(let outcome): .outcome(convert(outcome))
    case .repeated(let bytes): .repeated(bytes)
    case .opened(let session): .opened(session)
    case .closed: .closed
    case .configured: .configured
    case .sessionExpired: .sessionExpired
    case .part: .part
    case .unreadable: .unreadable
    case .reusedKey: .reusedKey
    case .tooManyKeys: .tooManyKeys
    case .skipped: .skipped
    }
  }
}
