import RaftCore
import RaftKVSupport
import RaftServer
import Testing

@testable import RaftKV
@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Noticing that the users are gone")
struct LostUsersDetectorTests {
  @Test("users count as lost only if the node's state has started again without them")
  func lostUsers() throws {
    var log = MachineLog()
    let none = log.machine.users
    try log.addAdministrator()
    let some = log.machine.users
    try log.manage("default", "off")
    let closed = log.machine.users

    var detector = LostUsersDetector(saved: .noUsers)
    let steps: [(UserTable, life: Int, saved: LoginRequirement, lost: LoginRequirement?)] = [
      (some, 0, .users, nil), (none, 0, .noUsers, nil), (some, 0, .users, nil), (none, 1, .users, .users),
      (some, 1, .users, nil), (closed, 1, .login, nil), (none, 2, .login, .login), (some, 2, .login, .login),
      (closed, 2, .login, nil),
    ]
    for (position, step) in steps.enumerated() {
      detector.note(step.0, life: step.life)
      #expect(detector.saved == step.saved && detector.lost == step.lost, "step \(position)")
    }
  }
}
