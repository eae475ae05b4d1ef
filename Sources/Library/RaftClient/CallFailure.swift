import RaftCore

/// The reason why one attempt of a client's call has failed. A reply holds it as a list of texts, so that an older client can
/// still tell whether an error that it doesn't know leaves the outcome open.
package enum CallFailure: Error, Equatable, ByteCodable {
  case replica(ReplicaError)
  case idempotencyKey(IdempotencyKeyError)
  case unsupported(UnsupportedCommandError)
  /// The replica's code rejects the command or query, or has trapped in it.
  case invalid(String)
  /// The replica doesn't accept the client, or the client doesn't accept its certificate.
  case refused(String)
  /// There is no connection, or it has ended.
  case unreachable(String, mayHaveArrived: Bool)

  package static func notExecuted(_ reason: ReplicaError.Reason) -> Self { .replica(.notExecuted(reason)) }

  package init(_ failure: WriteFailure) {
    switch failure {
    // Only an earlier copy may have run, and the client knows whether there was one.
    case .replica(.unknown(.sessionExpired)): self = .notExecuted(.sessionExpired)
    case .replica(let error): self = .replica(error)
    case .idempotencyKey(let error): self = .idempotencyKey(error)
    }
  }

  private static let temporary: [ReplicaError.Reason] = [
    .noLeader, .deadline, .busy, .leaderChanged, .snapshot, .stopping, .notReady,
  ]

  package var attempt: RequestFailoverState.Failure {
    switch self {
    case .replica(let error):
      .init(
        Self.temporary.contains(error.reason) ? .temporary : .permanent, mayHaveRun: error.mayHaveRun,
        isVerdict: error.reason == .skipped)
    case .idempotencyKey(let error): .init(.permanent, mayHaveRun: false, isVerdict: error == .reused)
    case .unsupported, .invalid: .init(.permanent, mayHaveRun: false, isVerdict: false)
    case .refused: .init(.rejection, mayHaveRun: false, isVerdict: false)
    case .unreachable(_, let mayHaveArrived): .init(.temporary, mayHaveRun: mayHaveArrived, isVerdict: false)
    }
  }

  /// The nearest reason of a ``ReplicaError``.
  package var reason: ReplicaError.Reason {
    switch self {
    case .replica(let error): error.reason
    case .idempotencyKey: .busy
    case .unsupported: .notSupportedYet
    case .invalid: .unreadable
    case .refused, .unreachable: .noLeader
    }
  }

  /// Returns the error for the caller. All but ``ReplicaError/unknown(_:)`` promise that no copy of the command runs.
  package func error(mayHaveRun: Bool) -> any Error {
    guard !mayHaveRun else { return ReplicaError.unknown(reason) }
    return switch self {
    case .replica, .unreachable: ReplicaError.notExecuted(reason)
    case .idempotencyKey(let error): error
    case .unsupported(let error): error
    case .invalid(let text): ReplicaClientError(.invalid, text)
    case .refused(let text): ReplicaClientError(.refused, text)
    }
  }

  /// The cause, for people.
  package var explanation: String {
    if case .unreachable(let text, _) = self { text } else { "\(error(mayHaveRun: false))" }
  }

  // MARK: - Bytes

  private static let keyErrors: [(word: String, error: IdempotencyKeyError)] = [
    ("reused", .reused), ("empty", .empty), ("too_many_keys", .tooManyKeys),
  ]

  package func encode(into writer: inout ByteWriter) {
    let details: [String] =
      switch self {
      case .replica, .unreachable: []
      case .idempotencyKey(let error): ["key"] + Self.keyErrors.filter { $0.error == error }.map(\.word)
      case .unsupported(let error): ["unsupported", error.field, error.member]
      case .invalid(let text): ["invalid", text]
      case .refused(let text): ["refused", text]
      }
    writer.write(attempt.mayHaveRun)
    writer.write(reason.rawValue)
    writer.write(texts: details)
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    let mayHaveRun = try reader.readBool()
    let reason = ReplicaError.Reason(rawValue: try reader.readString()) ?? .unreadable
    let details = try reader.readTexts()
    let keyError = Self.keyErrors.first { details == ["key", $0.word] }?.error
    switch (details.first, details.count, keyError) {
    case (_, _, let error?): self = .idempotencyKey(error)
    case ("unsupported", 3..., _): self = .unsupported(.init(field: details[1], member: details[2]))
    case ("invalid", 2..., _): self = .invalid(details[1])
    case ("refused", 2..., _): self = .refused(details[1])
    default: self = .replica(mayHaveRun ? .unknown(reason) : .notExecuted(reason))
    }
  }
}
