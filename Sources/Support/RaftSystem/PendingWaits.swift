/// The waits of a command, and the decision when to mention one. Times are in milliseconds.
///
/// Only the oldest wait counts, because the later ones are its steps. Counter-example: three nodes are silent for a second each.
package struct PendingWaits: Sendable {
  private struct Wait {
    let number: Int
    let since: Int
    var subject: String
    var diagnosis: (@Sendable () -> String?)?
  }

  private var waits: [Wait] = []
  private var count = 0
  private var told: Set<String> = []

  /// It leaves half a second to start the process and to notice, so that nobody looks at a silent command for two seconds.
  private static let noticeDelay = 1_500
  private static let diagnosisDelay = 1_000

  package init() {}

  var isEmpty: Bool { waits.isEmpty }

  /// Returns the number of the new wait.
  package mutating func begin(_ subject: String, since: Int, diagnosis: (@Sendable () -> String?)? = nil)
    -> Int
  {
    count += 1
    waits.append(Wait(number: count, since: since, subject: subject, diagnosis: diagnosis))
    return count
  }

  package mutating func end(_ number: Int) { waits.removeAll { $0.number == number } }

  package mutating func rename(_ number: Int, to subject: String) {
    for position in waits.indices where waits[position].number == number { waits[position].subject = subject }
  }

  /// Returns a diagnosis that has to start now, so that its result is there for the notice.
  package mutating func takeDiagnosis(at now: Int) -> (wait: Int, diagnosis: @Sendable () -> String?)? {
    guard let wait = waits.first, now - wait.since >= Self.diagnosisDelay else { return nil }
    return waits[0].diagnosis.take().map { (wait.number, $0) }
  }

  /// Returns the subject to mention now. Each is mentioned only once, and an empty one never.
  package mutating func takeNotice(at now: Int) -> String? {
    guard let wait = waits.first, now - wait.since >= Self.noticeDelay, !wait.subject.isEmpty else {
      return nil
    }
    return told.insert(wait.subject).inserted ? wait.subject : nil
  }
}
