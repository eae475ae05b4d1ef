import RaftSystem

/// An error that prevents a node from listening or dialing.
public enum TransportError: Error, Hashable, Sendable, CustomStringConvertible {
  /// Another socket is already listening on the address.
  case addressInUse(String)
  /// The address belongs to no interface of this machine.
  case addressNotAvailable(String)
  /// The system does not allow this process to use the address. Ports below 1,024 are privileged.
  case notPermitted(String)
  /// The host name has no address, or the resolver does not answer.
  case cannotResolve(host: String, reason: String)
  /// The text is not a valid address.
  case badAddress(EndpointError)
  /// Any other system error.
  case system(operation: String, address: String, errorNumber: Int32)

  public var description: String {
    switch self {
    case .addressInUse(let address): "\(address) is already in use by another process"
    case .addressNotAvailable(let address): "\(address) is not an address of this machine"
    case .notPermitted(let address): "this process is not permitted to listen on \(address)"
    case .cannotResolve(let host, let reason): "the host '\(host)' cannot be resolved: \(reason)"
    case .badAddress(let error): "\(error)"
    case .system(let operation, let address, let errorNumber):
      "\(operation) failed for \(address): \(systemReason(errorNumber))"
    }
  }

  /// Converts the error number of a failed system call to an error that the caller can act on.
  init(operation: String, address: String, errorNumber: Int32) {
    switch errorNumber {
    case EADDRINUSE: self = .addressInUse(address)
    case EADDRNOTAVAIL: self = .addressNotAvailable(address)
    case EACCES, EPERM: self = .notPermitted(address)
    default: self = .system(operation: operation, address: address, errorNumber: errorNumber)
    }
  }
}
