/// The error of a command that has appended to a full ``Outbox``. The command has changed nothing, and its idempotency key is
/// still unused. Send it again once events have been delivered; see <doc:TimersAndOutboxes#A-full-outbox>.
public struct OutboxFullError: Error, Codable, Hashable, Sendable, CustomStringConvertible {
  /// The coding key of the field, or a path of them.
  public let outbox: String
  /// The outbox's ``Outbox/limit``.
  public let limit: Int

  /// A description for logs.
  public var description: String {
    "not executed: the outbox '\(outbox)' has reached its limit of \(limit) undelivered events; try again later"
  }
}
