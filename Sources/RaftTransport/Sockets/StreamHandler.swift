import RaftCore

/// The handler of a connection's data and events. All methods are called on the connection's loop, and never
/// from inside a call to the connection.
public protocol StreamHandler: AnyObject {
  /// Called when bytes have arrived.
  func received(_ bytes: Bytes, on connection: StreamConnection)
  /// Called when the other side will send nothing more. It may still read responses. Closes the connection by
  /// default.
  func inputEnded(on connection: StreamConnection)
  /// Called when the system has accepted all written data, after some of it had to wait. Does nothing by
  /// default.
  func drained(_ connection: StreamConnection)
  /// Called when a dialed connection is established. Does nothing by default.
  func connected(_ connection: StreamConnection)
  /// Called when there is no room for a client, or its connection is needed for another one. The handler
  /// reports this in the client's protocol if it can, and closes the connection. By default, it only closes
  /// the connection.
  func giveWay(on connection: StreamConnection)
  /// Called when a client's connection must be encrypted but is not. The handler reports this in the client's
  /// protocol if it can, and closes the connection. By default, it only closes the connection.
  func refusePlainText(on connection: StreamConnection)
  /// Called when the connection becomes encrypted. If encryption failed, `failure` is the reason and the
  /// connection closes. Does nothing by default.
  func encryptionBegan(on connection: StreamConnection, failure: String?)
  /// Called when either side has closed the connection. This is always the last call.
  func closed(_ connection: StreamConnection, reason: String)
}

/// A handler that exempts its client from some timeouts.
package protocol TimeoutExemptStreamHandler: StreamHandler {
  /// Whether the client may leave its replies unread for any time.
  var mayLeaveRepliesUnread: Bool { get }
  /// Whether the client waits for replies or messages, so that its silence doesn't mean that it's idle.
  var awaitsOutput: Bool { get }
}

extension StreamHandler {
  public func inputEnded(on connection: StreamConnection) { connection.close("closed by the other side") }
  public func drained(_ connection: StreamConnection) {}
  public func giveWay(on connection: StreamConnection) { connection.close() }
  public func refusePlainText(on connection: StreamConnection) { connection.close() }
  public func encryptionBegan(on connection: StreamConnection, failure: String?) {}
  public func connected(_ connection: StreamConnection) {}
}
