import RaftCore
import RaftReplica

extension CodableStateDiff {
  /// Compares the answer of a `Codable` machine, which is its whole state, with the closest one that it may have
  /// given. The others also differ by the commands that ran during the read. Returns nil for any other machine.
  static func closest<Answer>(to answer: Answer, among expected: [Answer]) -> CodableStateDiff? {
    func bytes(_ answer: Answer) -> Bytes {
      answer as? Bytes ?? (answer as? UpgradedOutcome<Bytes>)?.value ?? []
    }
    return expected.compactMap { CodableStateDiff(expected: bytes($0), actual: bytes(answer)) }
      .min { $0.count < $1.count }
  }

  /// Returns the end of a report about two machines that differ; empty unless they are `Codable`.
  static func remark(expected: some StateMachine, actual: some StateMachine) -> String {
    CodableStateDiff(expected: expected.snapshotBytes(), actual: actual.snapshotBytes()).map { "; \($0)" }
      ?? ""
  }
}
