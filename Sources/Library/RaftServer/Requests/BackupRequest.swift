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
  /// Tests a place by doing there what a backup does, from this node; nil for the place in the
  /// schedule. Nodes that get the same token find out whether they share the place, until one `clears` it.
  case test(place: String?, token: UInt64? = nil, clears: Bool = false, isQuick: Bool = false)
}

/// The reply to a request about backups.
package enum BackupReply: Hashable, Sendable {
  /// The schedule and the results.
  case state(BackupReport)
  /// The change was applied.
  case done
  /// A test with a token has succeeded. It has found that node's object, and so many backups of the cluster.
  case tested(writer: String?, backups: Int?)
}

extension JSONRequestFields {
  package func backupRequest() throws(RequestRefusal) -> BackupRequest {
    guard let action = document["action"] else {
      return .show(isStale: try isStale())
    }
    switch action.string {
    case "schedule":
      guard let place = try place() else { throw refusal(.badBackup, "a schedule needs a 'to'") }
      let seconds = try number("every", in: BackupState.Schedule.secondsAllowed)
      // The field isn't named `keep`, because in all requests that keeps the connection open.
      let keep = try number("copies", in: BackupState.Schedule.keepAllowed)
      var schedule = BackupState.Schedule(place: place, seconds: seconds, keep: UInt32(keep))
      if document["lag"] != nil {
        schedule.logSeconds = UInt32(try number("lag", in: BackupState.Schedule.logSecondsAllowed))
      }
      return .change(.schedule(schedule))
    case "dismiss": return .change(.dismissal)
    case "off": return .change(.schedule(nil))
    case "now": return .change(.now)
    case "test":
      let token = document["token"] == nil ? nil : try number("token", in: 0...UInt64.max)
      return .test(
        place: try place(), token: token, clears: document["clear"]?.bool == true,
        isQuick: document["quick"]?.bool == true)
    default: throw refusal(.badBackup, "the 'action' must be schedule, off, now, dismiss or test")
    }
  }

  private func place() throws(RequestRefusal) -> String? {
    guard let value = document["to"] else { return nil }
    guard let text = value.string else { throw refusal(.badBackup, "'to' must be a string") }
    do throws(BackupError) {
      return try BackupLocation(text).description
    } catch {
      throw refusal(.badBackup, error.description)
    }
  }

  private func number(_ name: StaticString, in allowed: ClosedRange<UInt64>) throws(RequestRefusal) -> UInt64
  {
    guard let number = document[name]?.integer(), allowed.contains(number) else {
      throw refusal(
        .badBackup,
        "\"\(name)\" must be a whole number from \(allowed.lowerBound) to \(allowed.upperBound)"
      )
    }
    return number
  }
}

extension BackupRequest {
  package typealias Answer = @Sendable (Result<BackupReply, ReplicaError>) -> Void

  /// Runs the request, and calls one of the two handlers. Call this on the replica's loop, which also runs them.
  package func carryOut(
    on replica: any OperatorReplicaAccess, answer: @escaping Answer,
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
        if case .success = result, change == .now, let backups = replica.latestBackups,
          backups.schedule == nil
        {
          return refuse(.noSchedule)
        }
        answer(result.map { .done })
      }
    case .test(let place, let token, let clears, let isQuick):
      let (status, time) = (replica.currentStatus, replica.proposalTime)
      Self.test(place, from: replica, answer: answer, refuse: refuse) { test throws(BackupError) in
        if let token, clears {
          try test.clear(token)
          return .tested(writer: nil, backups: try status.clusterID.map(test.backupCount))
        }
        try test.probe(as: "\(status.id)-\(time)", isQuick: isQuick)
        guard let token else { return .done }
        return .tested(writer: try test.meet(at: token, as: status.address), backups: nil)
      }
    }
  }

  private static func test(
    _ place: String?, from replica: any OperatorReplicaAccess, answer: @escaping Answer,
    refuse: @escaping @Sendable (RequestRefusal) -> Void,
    _ steps: @escaping @Sendable (BackupDestinationProbe) throws(BackupError) -> BackupReply
  ) {
    guard let place = place ?? replica.latestBackups?.schedule?.place else {
      return refuse(RequestRefusal(.badBackup, "there is no schedule: name the destination to test in 'to'"))
    }
    guard !replica.isTestingBackups else {
      return refuse(RequestRefusal(.badBackup, "this node is already testing a destination; try again later"))
    }
    replica.isTestingBackups = true
    let worker = BackupWorker(label: "raftnode.backup.test", beside: replica.loop)
    worker.async {
      let result = Result { () throws(BackupError) in
        try steps(BackupDestinationProbe(of: try worker.open(place)))
      }
      replica.loop.async {
        replica.isTestingBackups = false
        switch result {
        case .success(let reply): answer(.success(reply))
        case .failure(let error): refuse(RequestRefusal(.badBackup, error.description))
        }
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
    case .success(.tested(let writer, let backups)):
      writeDone(type: "backup") {
        if let writer { $0.field("writer", writer) }
        if let backups { $0.field("backups", UInt64(backups)) }
      }
    case .success(.state(let report)): object(type: "backup") { $0.field("data") { $0.write(report) } }
    }
  }
}
