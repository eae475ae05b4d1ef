import RaftCore
import RaftServer
import RaftTransport

// A client that connects while all slots are taken. Whether it gets one depends on its namespace, which its first commands choose.

extension RESPRequestDispatcher {
  /// The commands with which libraries and `redis-cli` begin.
  private static let greetings: Set = [
    "auth", "hello", "select", "info", "command", "command|docs", "client|id", "client|setinfo",
    "client|setname", "quit",
  ]
  /// The commands with which an admin finds and closes leaked connections. No application sends them at its start, or its
  /// leaked connections would displace the admin's.
  private static let operations: Set = ["client|list", "client|kill", "acl|setuser", "config|set"]

  /// Returns whether a request may run. If not, it gets the error of Redis, and the connection closes.
  @inline(never)
  func claimSlot(for request: Words) -> Bool {
    guard let handler = slots else { return true }
    if !handler.connection.hasSlot, let info = CommandTable.command(of: request) {
      if Self.greetings.contains(info.part(for: request).name) { return true }
      if Self.operations.contains(info.part(for: request).name),
        handler.limitedPermissions?.isAdministrator ?? true
      {
        handler.connection.stayAsOperator()
        return true
      }
    }
    mustClaimSlot = !handler.claimSlot()
    guard mustClaimSlot else { return true }
    respond(.error("ERR max number of clients reached"))
    close(because: .maxClients)
    return false
  }
}
