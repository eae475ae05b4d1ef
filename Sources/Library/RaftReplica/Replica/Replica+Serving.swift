import RaftCore
import RaftTransport

extension Replica {
  /// Adds the server for ``ReplicaClient``s to the handlers of other connections.
  func addingClients(to others: OperatorServiceHook.Accept?) -> OperatorServiceHook.Accept? {
    guard let target = access.initial.typed?.makeTarget(for: self) else {
      return others
    }
    let server = CallServer(target, host: host, tracer: tracer)
    // A server that is turned off only explains that, so the program's own protocol comes first.
    return host.options.servesClients
      ? { server.accept($0, $1) ?? others?($0, $1) } : { others?($0, $1) ?? server.accept($0, $1) }
  }

  /// Begins the span of a command, if the program has a tracer.
  @inlinable @inline(__always)
  func beginSpan(of command: Machine.Command) -> (any CallSpan)? {
    tracer == nil ? nil : beginNamedSpan(of: command)
  }

  @usableFromInline
  func beginNamedSpan(of command: Machine.Command) -> (any CallSpan)? {
    tracer?.begin(.propose, named: nameOfCommand(command), .local)
  }
}
