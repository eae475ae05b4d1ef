import RaftJSON

/// Compares what the cluster reports with what its destination holds.
final class BackupReportChecker {
  /// The time within which the cluster must report a fault, or recover from one, in milliseconds.
  private static let patience = 150_000

  private let cluster: SimulatedCluster
  private let stage: BackupRunContext
  private let person: SimulatedBackupOperator
  private let restores: RestoreChecker
  /// The last report; nil if there was no answer.
  private(set) var report: JSONValue?
  /// The end of the last true span in each place.
  private var storedThrough: [String: UInt64] = [:]
  /// The last true span, and the number of deletions until then. While neither changes, a second replay tells nothing.
  private var proven: (span: ClosedRange<UInt64>, deletions: [Int?])?

  init(of cluster: SimulatedCluster, on stage: BackupRunContext, asking person: SimulatedBackupOperator) {
    (self.cluster, self.stage, self.person, restores) = (cluster, stage, person, RestoreChecker(on: stage))
  }

  private var span: ClosedRange<UInt64>? {
    guard let from = report?["log"]?["from"]?.integer(UInt64.self),
      let through = report?["log"]?["through"]?.integer(UInt64.self), from < through
    else { return nil }
    return from...through
  }

  private var failure: String? {
    report?["failing"]?.bool == true
      ? report?["failure"]?["reason"]?.string : report?["log"]?["failure"]?.string ?? failureOfCheck
  }

  private var failureOfCheck: String? { report?["checked"]?["failure"]?.string }

  /// Reads the report. Returns why no machine can restore what it calls restorable.
  private func falseClaim() -> String? {
    let destination = person.destination
    let earlier = destination.folders.map(\.objects)
    let deletions = [stage.counts[.rotation], stage.counts[.deletion]]
    report = person.readReport()
    guard let span, span != proven?.span || deletions != proven?.deletions else { return nil }
    // The report was true if it was so at some time between the request and the reply.
    let folders = zip(earlier, destination.folders).map { InMemoryObjectStore($0.merging($1.objects) { $1 }) }
    let obstacles = folders.compactMap { restores.obstacle(toRestoring: span, from: $0) }
    guard obstacles.count < folders.count else {
      return "a moment that is reported as restorable is not: \(span), but \(obstacles[0])"
    }
    (proven, storedThrough[destination.place]) = ((span, deletions), span.upperBound)
    return nil
  }

  func checkReport() { if let claim = falseClaim() { stage.timeline.fail(claim) } }

  /// Restores to moments that may not be restorable, from the current destination or a former one.
  func tryRestores() {
    for destination in stage.buckets where !destination.folders[0].objects.isEmpty {
      restores.tryAnyMoment(in: destination.folders[0])
      restores.tryLatest(in: destination.folders[0], storedThrough: storedThrough[destination.place] ?? 0)
    }
  }

  /// Checks that the cluster stops reporting what its destination has lost.
  func requireLossNoticed(within milliseconds: Int) {
    proven = nil
    tryRestores()
    let end = cluster.now + milliseconds
    while stage.isSound, let claim = falseClaim() {
      guard cluster.now < end else { return stage.timeline.fail(claim) }
      passCheck()
    }
  }

  /// Waits until a member has found a damaged object, or has had time to read all. Counter-example to going on once the
  /// span restores: a backup in its middle is damaged, and only the restores that start from it fail.
  func awaitReading(of count: Int) {
    tryRestores()
    for _ in 0..<count / 16 + 2 where failureOfCheck == nil {
      passCheck()
      report = person.readReport()
    }
  }

  /// Moves all clocks to the cluster's next check of the destination, and lets that run.
  private func passCheck() {
    stage.timeline.skipped += .milliseconds(30_000)
    cluster.pass(1_500)
  }

  func requireFailureReported() {
    cluster.require(within: Self.patience) {
      checkReport()
      return failure == nil ? "no failure is reported, although no other node can read what one stores" : nil
    }
  }

  /// Checks that a healthy cluster makes a new write restorable, and reports no failure. Otherwise, a cluster that
  /// reports nothing would pass.
  func requireRecovery() {
    let begin = UInt64(cluster.now)
    cluster.require(within: Self.patience) {
      person.write()
      checkReport()
      // This spares the time until the next attempt. A loss, too, is reported until further backups are made.
      let hasLoss = failureOfCheck != nil && !person.destination.lost.isEmpty
      if report?["failing"]?.bool == true || hasLoss, report?["running"] == .null { person.demand("now") }
      if let failure { return "a healthy cluster reports a failure: \(failure)" }
      return span?.upperBound ?? 0 >= begin ? nil : "a healthy cluster doesn't make its writes restorable"
    }
  }

  func requireAllStored(in destination: SimulatedDestination, within milliseconds: Int) {
    cluster.require(within: milliseconds) {
      restores.obstacleToRestoringAll(from: destination.folders[0]).map {
        "the storing ends without the last writes: \($0)"
      }
    }
  }
}
