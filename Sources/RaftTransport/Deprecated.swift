import RaftCore

// The declarations of version 0.2 that have changed since. The overloads are disfavored, so that a call that
// fits today's declaration gets that one, without a warning.

@_documentation(visibility: package)
extension LocalIdentity {
  /// Creates the identity of a node at the lowest level.
  @available(*, deprecated, message: "use the initializer with `former` and `level`")
  @_disfavoredOverload
  public init(
    node: NodeID, boot: UInt64, cluster: ClusterID?, address: String, founders: [String], store: StoreKind
  ) {
    self.init(
      node: node, boot: boot, cluster: cluster, address: address, founders: founders, store: store,
      former: nil, level: 1)
  }
}

@_documentation(visibility: package)
extension InboundLink {
  /// Creates a link that waits for a hello, and gives frames any time to arrive.
  @available(*, deprecated, message: "use `DispatchTransport`, which runs the links")
  @_disfavoredOverload
  public init(identity: LocalIdentity, frameBytesMax: Int, deadline: UInt64, isStopping: Bool = false) {
    self.init(
      identity: identity, frameBytesMax: frameBytesMax, deadline: deadline, frameMillisecondsMax: .max,
      isStopping: isStopping)
  }

  /// Processes bytes from the dialer.
  @available(*, deprecated, message: "use `DispatchTransport`, which runs the links")
  public mutating func received(_ bytes: Bytes, into effects: inout [Effect]) {
    received(bytes, at: 0, into: &effects)
  }
}

/// Tells peers from clients by the first bytes of a connection.
@_documentation(visibility: package)
@available(*, deprecated, message: "`DispatchTransport` passes only clients to its caller")
public struct ConnectionSniffer: Sendable {
  /// The kind of a connection.
  public enum Verdict: Hashable, Sendable {
    /// Only white space has arrived.
    case undecided
    /// A peer, and its bytes without leading white space.
    case peer(Bytes)
    /// A client, and its bytes without leading white space.
    case client(Bytes)
    /// The start of a TLS handshake.
    case tls
    /// No protocol starts with this byte.
    case unknown(UInt8)
  }

  /// Creates a sniffer.
  public init() {}

  /// Returns the kind of a connection that starts with these bytes.
  public func judge(_ bytes: Bytes) -> Verdict {
    let rest = Bytes(bytes.drop { " \t\r\n".utf8.contains($0) })
    guard let first = rest.first else { return .undecided }
    return switch first {
    case FrameHeader.magic[0]: .peer(rest)
    case 0x16: .tls
    case 0x80...: .unknown(first)
    default: .client(rest)
    }
  }
}
