import RaftCore
import Testing

@testable import RaftReplica
@testable import RaftServer

@Suite("The checks of a destination")
final class BackupCheckTests {
  private var state = BackupState()
  private var time: UInt64 = 0

  /// Begins with one complete backup.
  init() throws {
    var schedule = BackupState.Schedule(place: "p", seconds: 3_600, keep: 3)
    schedule.logSeconds = 0
    try make(.schedule(schedule))
    try backUp()
  }

  private var isBackupDue: Bool { state.next ?? .max <= time }

  private func make(_ change: BackupChange) throws {
    time += 1
    let isMade = state.make(change, at: time, time, datesRetries: true, keepsHistory: true, audits: true)
    try #require(isMade)
  }

  private func backUp(meanwhile: () throws -> Void = {}) throws {
    try make(.assign(NodeID(1), revision: state.revision))
    let run = time
    try meanwhile()
    try make(.succeed(run: run, .init(name: "\(run)", index: run, time: 0, bytes: 1, complaint: "")))
  }

  /// - Parameter findsLoss: The result; nil if the destination can't be read.
  private func check(findsLoss: Bool?) throws {
    var check = state.beginCheck(of: try #require(state.claim(at: time)), by: "a", at: time)
    if let findsLoss { (check.needsBackup, check.from) = (findsLoss, findsLoss ? 0 : 1) }
    try make(BackupChange(.checked(span: 1, from: 0, check)))
  }

  @Test("a loss during a backup forces one more, unless that backup mends it", arguments: [false, true])
  func lossDuringBackup(remains: Bool) throws {
    try make(.now)
    try backUp { try check(findsLoss: true) }
    try check(findsLoss: remains)
    try #require(isBackupDue == remains)
    if remains { try backUp() }
    try check(findsLoss: remains)
    #expect(!isBackupDue)
  }

  @Test("a check that can't read keeps the finding that holds back the rotation", arguments: [false, true])
  func unreadable(hasLoss: Bool) throws {
    try check(findsLoss: hasLoss)
    try check(findsLoss: nil)
    #expect(state.history?.audit?.check?.needsBackup == hasLoss)
  }
}
