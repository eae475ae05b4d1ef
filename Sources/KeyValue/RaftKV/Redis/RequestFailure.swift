import RaftCore
import RaftServer
import RaftTransport

/// The reason why a request gets no result.
enum RequestFailure {
  /// The text of an error that a retry would get again.
  case final(String)
  case transient(TransientFailure)

  init(_ error: ReplicaError) {
    if let failure = TransientFailure(error) {
      self = .transient(failure)
    } else if error.reason == .skipped {
      self = .final("ERR \(error.reason.explanation)")
    } else {
      self = .final(error.reason == .dataFull ? Reply.dataFullText : Reply.tooLargeText)
    }
  }

  init(_ error: UserTableError) {
    switch error {
    case .refused(let text): self = .final(text)
    case .postponed(let failure): self = .transient(failure)
    case .failed(let error): self.init(error)
    }
  }

  init(_ refusal: LoginRefusal) { self = refusal.transient.map(Self.transient) ?? .final(refusal.text) }
}

extension RESPRequestDispatcher {
  /// Returns the error for a failure. If the client must get none, it hangs up, and returns nil.
  func errorText(for failure: RequestFailure, isBlocked: Bool = false, isUndone: Bool = false) -> String? {
    switch failure {
    case .final(let text): return text
    case .transient(let failure):
      let text = report(failure, isBlocked: isBlocked, isUndone: isUndone)
      if text == nil { hangUp() }
      return text
    }
  }

  /// Notes a failure in the pipeline's progress, and returns its error; nil if the connection should close instead.
  func report(_ failure: TransientFailure, isBlocked: Bool = false, isUndone: Bool = false) -> String? {
    let circumstances = TransientFailure.Circumstances(
      style: server.settings.cluster().outageReplies, isStopping: server.settings.isStopping(),
      isBlocked: isBlocked, understandsErrors: session.isOfKeyValueStore, followsWrite: followsWrite,
      isUndone: isUndone)
    if !circumstances.understandsErrors, !session.resendsOnlyUnanswered { progress.note(failure) }
    return failure.text(in: circumstances)
  }

  /// Whether the client may repeat a write that has been answered, if a later request of its pipeline fails.
  var followsWrite: Bool { progress.hasWritten && !session.resendsOnlyUnanswered }

  /// Answers the first unanswered request with a failure, or hangs up.
  func write(_ failure: RequestFailure) {
    if let text = errorText(for: failure) { writer.write(.error(text)) }
  }

  /// Closes the connection after the replies so far. Later requests neither run nor get a reply, which the client would take
  /// for that of the failed one.
  private func hangUp() {
    pipeline.removeAll()
    writer.isSilent = true
    close(because: .unavailable)
  }
}
