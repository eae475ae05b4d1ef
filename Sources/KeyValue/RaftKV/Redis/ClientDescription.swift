import RaftCore
import RaftText

/// The description of a client for CLIENT LIST and CLIENT KILL.
struct ClientDescription: Sendable {
  var id: UInt64
  var address: String
  var localAddress: String
  var user: Bytes
  var namespace: Bytes
  var type: String
  /// The time since it connected.
  var seconds: UInt64
  var line: String
}

extension RESPRequestDispatcher {
  /// Returns the description of this client for other clients.
  func description(_ facts: NodeInfoFields, waitingIn waiting: CommandInfo? = nil, pipelineBytes: Int? = nil)
    -> ClientDescription
  {
    let local = facts.localAddress
    return ClientDescription(
      id: id, address: facts.clientAddress, localAddress: local, user: session.login.user,
      namespace: session.namespace,
      type: subscriptions.count > 0 ? "pubsub" : "normal", seconds: facts.clientSeconds,
      line: line(
        facts, at: local, waitingIn: waiting, bytes: heldBytes + (pipelineBytes ?? self.pipelineBytes)))
  }

  private func line(_ facts: NodeInfoFields, at local: String, waitingIn waiting: CommandInfo?, bytes: Int)
    -> String
  {
    let role = subscriptions.isMonitor ? "O" : subscriptions.count > 0 ? "P" : transaction.isOpen ? "x" : ""
    let tracking = session.tracking.mode == .broadcast ? "tB" : session.tracking.isOn ? "t" : ""
    let flags = (waiting != nil ? "b" : role) + (facts.isOnUnixSocket ? "U" : "") + tracking
    let library = [session.library, session.libraryVersion].map {
      String(decoding: $0.prefix(1_024), as: UTF8.self)
    }
    return "id=\(id) addr=\(facts.clientAddress) laddr=\(local) fd=0 "
      + "name=\(String(decoding: session.shortName, as: UTF8.self)) age=\(facts.clientSeconds) "
      + "idle=\(facts.idleSeconds) flags=\(flags.isEmpty ? "N" : flags) "
      + "db=\(session.database) sub=\(subscriptions.count(of: .channel)) psub=\(subscriptions.count(of: .pattern)) "
      + "ssub=\(subscriptions.count(of: .shardChannel)) "
      + "multi=\(transaction.count ?? -1) watch=\(pipeline.watched.count) qbuf=0 qbuf-free=0 "
      + "argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=0 tot-mem=\(bytes) events=r cmd=\((waiting ?? lastCommand)?.name ?? "NULL") "
      + "user=\(String(decoding: session.login.user, as: UTF8.self)) redir=\(session.tracking.redirectNumber) "
      + "resp=\(session.version) lib-name=\(library[0]) lib-ver=\(library[1])" + namespaceField
  }

  /// The field that names the namespace if `db` doesn't. The characters at which libraries split a line are percent-encoded.
  private var namespaceField: String {
    guard session.database == 0, session.namespace != NumberedDatabases.first else { return "" }
    let name = session.namespace.flatMap { byte -> Bytes in
      byte <= 0x20 || byte == 0x7F || "%=".utf8.contains(byte)
        ? [UInt8(ascii: "%")] + [byte].hexadecimal : [byte]
    }
    return " namespace=" + String(decoding: name, as: UTF8.self)
  }
}
