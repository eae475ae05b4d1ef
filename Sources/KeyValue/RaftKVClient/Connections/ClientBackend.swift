import RaftCore
import RaftReplica
import RaftTransport

/// The nodes behind a ``KeyValueStore``. A back end only opens connections. The store speaks the same protocols
/// on all of them, so limits, errors and watches are the same wherever the node runs.
protocol ClientBackend: Sendable {
  /// The names of the nodes, at least one.
  var addresses: [String] { get }
  /// The user that each connection logs in as.
  var login: (user: String, password: String)? { get }
  /// The node that runs in this process, if any.
  var replica: KeyValueReplica? { get }

  /// Opens a connection to a node. Runs on the dialer's loop, as does `completion`.
  func dial(
    _ address: String, for lane: EncodedClientRequest.ConnectionKind, attempt: Int, with dialer: ClientDialer,
    completion: @escaping @Sendable (Result<StreamConnection, KeyValueError>) -> Void)

  /// Stops whatever runs in this process.
  func stop() async
}

extension ClientBackend {
  /// Returns the first requests on a connection.
  func greetings(on lane: EncodedClientRequest.ConnectionKind) -> [EncodedClientRequest] {
    guard case .redis(_, let namespace) = lane else {
      // The ping tells a frozen node from one that takes long to check the password.
      let ping = EncodedClientRequest("ping", on: lane)
      guard let login else { return [ping] }
      return [
        ping,
        EncodedClientRequest("login", on: lane).with("user", login.user).with("password", login.password),
      ]
    }
    var hello = ["HELLO", "3"]
    if let login { hello += ["AUTH", login.user, login.password] }
    hello += ["SETNAME", KeyValueStore.clientName]
    // Even the default namespace needs SELECT, because a login can enter another one.
    return [hello.map { Bytes($0.utf8) }, [Bytes("SELECT".utf8), namespace]].map {
      EncodedClientRequest($0, on: lane)
    }
  }
}

/// The nodes of a cluster that runs elsewhere.
struct RemoteClusterBackend: ClientBackend {
  let endpoints: [Endpoint]
  let security: KeyValueStore.Security?
  let login: (user: String, password: String)?

  var addresses: [String] { endpoints.map(\.description) }
  var replica: KeyValueReplica? { nil }

  func dial(
    _ address: String, for lane: EncodedClientRequest.ConnectionKind, attempt: Int, with dialer: ClientDialer,
    completion: @escaping @Sendable (Result<StreamConnection, KeyValueError>) -> Void
  ) {
    do {
      dialer.dial(try Endpoint(address), attempt: attempt, context: try security?.context()) { result in
        completion(result.mapError { KeyValueError(.unreachable, "\($0)") })
      }
    } catch {
      completion(.failure(KeyValueError(.tlsFailed, "\(error)")))
    }
  }

  func stop() async {}
}

/// A node in this process, as its store sees it.
package protocol EmbeddedNode: Sendable {
  var replica: KeyValueReplica { get }

  /// Serves a connection of the store, with all permissions. Runs on the replica's loop.
  func serve(_ connection: StreamConnection, speaksRedis: Bool)
  func stop() async
}

/// The back end of an ``EmbeddedNode``.
struct EmbeddedNodeBackend: ClientBackend {
  let node: any EmbeddedNode

  var addresses: [String] { [node.replica.address] }
  var login: (user: String, password: String)? { nil }
  var replica: KeyValueReplica? { node.replica }

  func dial(
    _: String, for lane: EncodedClientRequest.ConnectionKind, attempt: Int, with dialer: ClientDialer,
    completion: @escaping @Sendable (Result<StreamConnection, KeyValueError>) -> Void
  ) {
    do {
      let connection = try dialer.dial(node.replica.loop) { [node] in
        node.serve($0, speaksRedis: lane.commandKind != nil)
      }
      completion(.success(connection))
    } catch {
      completion(.failure(KeyValueError(.unreachable, "\(error)")))
    }
  }

  func stop() async { await node.stop() }
}

extension KeyValueStore {
  /// The name of a store's Redis connections. A stopping node tells such a client that its write hasn't run, so that it can send
  /// the write to another node. Other clients only see their connection close.
  package static var clientName: String { "raftnode-store" }
}
