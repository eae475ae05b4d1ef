import Dispatch
import RaftBackup
import RaftCore
import RaftJSON
import RaftTransport

/// A JSON client's request about backups.
package enum BackupRequest: Hashable, Sendable {
  /// Returns the schedule and the results of backups, either as known to this node or the current ones.
  case show(isStale: Bool)
  /// Changes the schedule or starts a backup.
  case change(BackupChange)
  /// Tests a place by writing, reading, and deleting a small object from this node; nil for the place in the
  /// schedule.
  case test(place: String?)
}

/// The reply to a request about backups.
package enum BackupReply: Hashable, Sendable {
  /// The schedule and the results.
  case state(BackupReport)
  /// The change was applied.
  case done
}

extension RequestFields {
  package func backupRequest() throws(RequestRefusal) -> BackupRequest {
    guard let action = document["action"] else {
      return .show(isStale: try isStale())
    }
    switch action.string {
    case "schedule":
      guard let place = try place() else { throw refusal(.badBackup, "a schedule has a 'to'") }
      let seconds = try number("every", in: BackupState.Schedule.secondsAllowed)
      // The field isn't named `keep`, because in all requests that keeps the connection open.
      let keep = try number("copies", in: BackupState.Schedule.keepAllowed)
      var schedule = BackupState.Schedule(place: place, seconds: seconds, keep: UInt32(keep))
      if document["lag"] != nil {
        schedule.logSeconds = UInt32(try number("lag", in: BackupState.Schedule.logSecondsAllowed))
      }
      return .change(.schedule(schedule))
    case "dismiss": return .change(BackupChange(.dismiss))
    case "off": return .change(.schedule(nil))
    case "now": return .change(.now)
    case "test": return .test(place: try place())
    default: throw refusal(.badBackup, "the 'action' is schedule, off, now, dismiss or test")
    }
  }

  private func place() throws(RequestRefusal) -> String? {
    guard let value = document["to"] else { return nil }
    guard let text = value.string else { throw refusal(.badBackup, "'to' is a string") }
    do throws(BackupError) {
      return try BackupAddress(text).description
    } catch {
      throw refusal(.badBackup, error.description)
    }
  }

  private func number(_ name: StaticString, in allowed: ClosedRange<UInt64>) throws(RequestRefusal) -> UInt64
  {
    guard let number = document[name]?.integer(), allowed.contains(number) else {
      throw refusal(
        .badBackup,
        "\"\(name)\" is a whole number from \(allowed.lowerBound) to \(allowed.upperBound)"
      )
    }
    return number
  }
}

extension BackupRequest {
  package typealias Answer = @Sendable (Result<BackupReply, ReplicaError>) -> Void

  /// Runs the request, and calls one of the two handlers. Call this on the replica's loop, which also runs them.
  package func carryOut(
    on replica: any OperatedReplica, answer: @escaping Answer,
    refuse: @escaping @Sendable (RequestRefusal) -> Void
  ) {
    switch self {
    case .show(let isStale):
      func show(_ result: Result<BackupState, ReplicaError>) {
        answer(result.map { .state(replica.report(of: $0)) })
      }
      if isStale { show(replica.appliedBackups) } else { replica.readBackups(then: show) }
    case .change(let change):
      replica.changeBackups(change, within: nil) { result in
        if case .success = result, change == .now, replica.latestBackups?.schedule == nil {
          return refuse(.noSchedule)
        }
        answer(result.map { .done })
      }
    case .test(let place):
      Self.test(place, from: replica) { failure in
        if let failure { refuse(RequestRefusal(.badBackup, failure)) } else { answer(.success(.done)) }
      }
    }
  }

  private static func test(
    _ place: String?, from replica: any OperatedReplica,
    then handler: @escaping @Sendable (_ failure: String?) -> Void
  ) {
    guard let place = place ?? replica.latestBackups?.schedule?.place else {
      return handler("there is no schedule: name the place to be tested in 'to'")
    }
    guard !replica.isTestingBackups else {
      return handler("this node is in the middle of such a test; try again later")
    }
    replica.isTestingBackups = true
    let name = "raftnode-test-\(replica.currentStatus.id)"
    DispatchQueue(label: "raftnode.backup.test").async {
      var failure: String?
      do throws(BackupError) {
        try BackupUpload.probe(try BackupAddress(place).open(), as: name)
      } catch {
        failure = error.description
      }
      replica.loop.async { [failure] in
        replica.isTestingBackups = false
        handler(failure)
      }
    }
  }
}

extension JSONWriter {
  /// Writes the answer to a request about backups.
  package mutating func write(_ reply: Result<BackupReply, ReplicaError>) {
    switch reply {
    case .failure(let error): write(error, type: "backup")
    case .success(.done): writeDone(type: "backup")
    case .success(.state(let report)): object(type: "backup") { $0.field("data") { $0.write(report) } }
    }
  }
}
