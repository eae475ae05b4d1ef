/// The reason why the node closes the connection of a client that has not violated its protocol. Each protocol has
/// its own form of it.
package enum ClientRefusalReason {
  /// The node has reached its limit of clients.
  case tooManyClients
  /// The connection must be encrypted, but isn't.
  case plainText
  /// The node's clients use too much memory, and this one uses the most.
  case memory
  /// The client's large request has waited for memory until its deadline.
  case memoryTimeout

  /// The message for people.
  package var reason: String {
    switch self {
    case .tooManyClients: "this node has as many clients as it can serve; try another one, or try again later"
    case .plainText: "this node takes encrypted connections only; connect by TLS"
    case .memory:
      "this node has reached its limit of memory for clients, and this "
        + "client uses the most; send smaller requests or pipelines"
    case .memoryTimeout:
      "this node has reached its limit of memory for clients, and the deadline passed while this "
        + "large request waited for its turn; try again later"
    }
  }
}
