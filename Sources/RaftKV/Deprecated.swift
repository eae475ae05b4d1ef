import RaftCore
import RaftTransport

// The declarations of version 0.2 that have changed since.

@_documentation(visibility: package)
extension RESPOptions {
  /// The maximum size of an argument in bytes. Setting it can only lower ``valueBytesMax``.
  @available(*, deprecated, message: "use `valueBytesMax`")
  public var wordBytesMax: Int {
    get { valueBytesMax }
    set { valueBytesMax = min(valueBytesMax, newValue) }
  }
}

/// The server for JSON clients.
@_documentation(visibility: package)
@available(*, deprecated, message: "use `ClientPort`")
public enum JSONClientHandler {
  /// Returns a function for the parameter `clients` of `Replica.start`, which takes every client for one of JSON.
  public static func accepting(
    _ options: JSONProtocolOptions = JSONProtocolOptions()
  ) throws(JSONProtocolOptionsError)
    -> @Sendable (KeyValueReplica, StreamConnection, Bytes) -> any StreamHandler
  {
    let port = try ClientPort(options)
    return { replica, connection, _ in port.handler(for: .json, connection, of: replica) }
  }
}

/// The server for Redis and JSON clients.
@_documentation(visibility: package)
@available(*, deprecated, message: "use `ClientPort`")
public enum RESPClientHandler {
  /// Returns a function for the parameter `clients` of `Replica.start`. The node uses its own clocks.
  public static func accepting(
    _ json: JSONProtocolOptions, _ resp: RESPOptions, startedAt: UInt64,
    wallMicroseconds: @escaping @Sendable () -> UInt64
  ) throws(JSONProtocolOptionsError)
    -> @Sendable (KeyValueReplica, StreamConnection, Bytes) -> any StreamHandler
  {
    let port = try ClientPort(json, resp)
    return { port.accept($0, $1, $2) ?? port.handler(for: .json, $1, of: $0) }
  }
}
