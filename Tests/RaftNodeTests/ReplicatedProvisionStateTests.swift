import RaftCore
import RaftServer
import Testing

@testable import RaftKVMachine

@Suite("The record of provision files")
struct ReplicatedProvisionStateTests {
  @Test(
    "it is stored from level 10 on, only by a node that has read the latest one, and a snapshot may have it")
  func storing() throws {
    var (machine, record) = (KeyValueMachine(), ReplicatedProvisionState())
    record.content = [7]
    let command = KeyValueCommand.run([InternalOperationCall.storeProvision(record).call])
    #expect(KeyValueMachine.level(of: command) == 10)
    _ = machine.apply(command, at: ApplyContext(revision: 1, time: 1, level: 9))
    #expect(machine.provisionRecord == ReplicatedProvisionState())
    let outcomes = [2, 3].map { machine.apply(command, at: ApplyContext(revision: $0, time: 1, level: 10)) }
    #expect(outcomes == [.done, .changed])
    record.revision = 2
    #expect(machine.read(.run([InternalOperationCall.provision.call])) == .replies([.bulk(record.encoded())]))
    #expect(StoredSettings.isReadable(StoredSettings.provisionKey, record.encoded()))
  }
}
