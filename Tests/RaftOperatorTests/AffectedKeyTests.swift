import RaftCore
import RaftKVMachine
import Testing

@testable import RaftOperator

@Suite("The spread of an accident")
struct AffectedKeyTests {
  @Test("writes that repeat take no more memory, and still depend on the accident")
  func repetition() throws {
    let names: [Bytes] = [[1], [2]]
    let changes = names.map { KeyChange(namespace: [], key: $0, action: .add(1)) }
    let usage = try #require(CommandKeyDependencies.ofJSON(.change(changes), .done)).keys
    var influence = UndoAffectedKeys { _ in true }
    influence.noteFlush(of: nil, at: 1)
    for revision in 2...100 as ClosedRange<UInt64> {
      let write = UndoExemptWrite(revision: revision, user: nil, command: "pfmerge")
      influence.noteWrite(write, to: [usage.outputs[0]], from: usage)
    }
    #expect(influence.causeCount == 4)
    influence.resolve(existing: Set(influence.questions.filter { $0.key.name == [2] }.map(\.number)))
    #expect(influence.dependentWrite(to: usage.outputs[0])?.source == usage.outputs[1])
  }
}
