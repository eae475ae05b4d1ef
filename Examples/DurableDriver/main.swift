// Replicated counters on bare RaftCore, with files, snapshots and linearizable reads. Each node is a process.
// Sources/RaftCore/RaftCore.docc/DrivingANode.md explains the code between the marks.

import Foundation
import RaftCore

let usage = """
  usage: RaftDurableDriver bootstrap PORT...   creates the directory node-PORT for each member of a new cluster
         RaftDurableDriver run DIRECTORY       runs a member, which answers 'incr KEY' and 'get KEY' over UDP
  """

// example: bootstrap
func bootstrap(ports: [UInt16]) throws {
  let members = ports.map {
    Member(id: NodeID(.random(in: 1 ... .max)), address: "127.0.0.1:\($0)", store: .durable)
  }
  let state = RecoveredState<String>.founding(try Configuration(voters: members))
  let first = LogRecord(
    hardState: state.hardState, commitIndex: state.commitIndex, after: .zero, entries: state.entries)
  for (member, port) in zip(members, ports) {
    let directory = try Directory(creating: "node-\(port)")
    _ = try LogFile(in: directory, header: LogHeader(id: member.id, snapshot: nil), first: first)
  }
}
// end

let arguments = Array(CommandLine.arguments.dropFirst())
let ports = arguments.dropFirst().compactMap { UInt16($0) }.filter { $0 > 0 }
do {
  switch arguments.first {
  case "bootstrap" where ports.count == arguments.count - 1:
    try bootstrap(ports: ports)
  case "run" where arguments.count == 2:
    var driver = try Driver(in: Directory(arguments[1]))
    while true { try driver.turn() }
  default:
    report(usage)
    exit(64)
  }
} catch {
  report("error: \(error)")
  exit(1)
}
