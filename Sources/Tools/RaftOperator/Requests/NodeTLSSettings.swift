import ArgumentParser
import RaftKVClient
import RaftProcess
import RaftTransport
import Synchronization

/// The encryption of requests to nodes.
package struct NodeTLSSettings: Sendable {
  let context: TLSContext
  private let read: @Sendable () throws -> TLSContext

  init(read: @escaping @Sendable () throws -> TLSContext) rethrows {
    (context, self.read) = (try read(), read)
  }

  /// The environment variable that names the key file, for commands without `--key`.
  static let variable = "RAFTNODE_KEY"

  /// What a command lacks that has spoken plain text. The key would do too, but it grants everything.
  package static let advice =
    "add --authority FILE with its CA certificate, or set RAFTNODE_AUTHORITY. The cluster's operator can print that "
    + "certificate with raftnode key authority"

  /// The encryption in use; nil for plain text.
  private static let current = Mutex<NodeTLSSettings?>(nil)

  /// Encrypts all requests from now on.
  func use() { Self.current.withLock { $0 = self } }

  /// The TLS context of connections to nodes; nil for plain text.
  package static var context: TLSContext? { current.withLock { $0 }?.context }

  /// The encryption for a store. Each connection reads the files again, because a watch outlives keys and certificates.
  static var ofStore: KeyValueStore.Security? {
    current.withLock { $0 }.map { security in
      KeyValueStore.Security { (try? security.read()) ?? security.context.fresh }
    }
  }

  /// Creates the TLS session of a connection to a node; nil for plain text.
  package static func session(to endpoint: Endpoint) -> TLSSession? {
    context.map { TLSSession($0, .dialing(host: endpoint.host)) }
  }

  /// Uses the files named on the command line, or else in the environment.
  static func use(key: String?, certificate: String?, certificateKey: String?, authority: String?) throws {
    var (key, certificate, certificateKey, authority) = (key, certificate, certificateKey, authority)
    if key == nil, certificate == nil, authority == nil {
      key = Environment.text(of: variable)
      certificate = key == nil ? Environment.text(of: "RAFTNODE_CERTIFICATE") : nil
      if certificate != nil {
        certificateKey = certificateKey ?? Environment.text(of: "RAFTNODE_CERTIFICATE_KEY")
      }
      authority = key == nil ? Environment.text(of: "RAFTNODE_AUTHORITY") : nil
    }
    if key == nil, certificate == nil, certificateKey == nil, let authority {
      return try NodeTLSSettings { try trusting(authority) }.use()
    }
    guard
      let files = try SecurityFiles(
        key: key, certificate: certificate, certificateKey: certificateKey, authority: authority)
    else {
      return
    }
    try NodeTLSSettings { try files.context(of: try files.contents(), hosts: []) }.use()
  }

  /// Returns a context that verifies nodes by their authority, without a certificate of its own.
  private static func trusting(_ path: String) throws(UsageError) -> TLSContext {
    let text = try WholeFileReader.certificates(at: try ArgumentParsing.path(path))
    do { return try TLSContext(authority: text) } catch { throw UsageError("\(path): \(error)") }
  }
}
