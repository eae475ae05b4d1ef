import RaftCore
import RaftTransport

extension KeyValueStore {
  /// The means by which a client encrypts its connections and recognizes the nodes. The arguments are the
  /// contents of files in PEM format, for example as `Data`.
  public struct Security: Sendable {
    /// Returns the context for a new connection.
    let context: @Sendable () throws -> TLSContext

    package init(context: @escaping @Sendable () throws -> TLSContext) { self.context = context }

    /// Trusts the nodes that this authority has signed, and presents no certificate.
    ///
    /// - Throws: `TLSError` if the text holds no certificate.
    public static func authority(_ authority: some Sequence<UInt8>) throws -> Security {
      .context(try TLSContext(authority: Bytes(authority)))
    }

    /// Presents a certificate with its private key. The client is logged in as the user that it names.
    ///
    /// - Throws: `TLSError` if something is missing or doesn't match.
    public static func certificate(
      _ certificate: some Sequence<UInt8>, authority: some Sequence<UInt8>
    ) throws -> Security {
      .context(try TLSContext(certificate: Bytes(certificate), authority: Bytes(authority)))
    }

    /// Uses the key of the cluster, which gives all permissions.
    ///
    /// - Throws: `TLSError` if the text isn't a cluster key.
    public static func clusterKey(_ text: some Sequence<UInt8>) throws -> Security {
      let key = try ClusterKey(Bytes(text))
      // The key's certificates last 30 days, and a program may run longer.
      return Security { try key.context(hosts: []) }
    }

    /// Uses a context of your own, for example one with revoked certificates.
    public static func context(_ context: TLSContext) -> Security { Security { context.fresh } }
  }
}
