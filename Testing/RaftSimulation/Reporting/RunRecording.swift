/// The events of a run, in order.
public struct RunRecording: Sendable {
  /// A title such as "seed 17, profile hostile, 5 nodes".
  public var title: String
  /// The command line that reproduces the run.
  public var command: String
  /// The names of the hosts.
  public var nodes: [String]
  /// The names of the clients.
  public var clients: [String]
  /// The recorded events, in order of time.
  public var events: [RunEvent]
  /// The broken rules.
  public var violations: [String]
  /// The number of earlier events that aren't included. A recording keeps only the last ones.
  public var eventsDropped: Int

  /// Creates a recording.
  public init(
    title: String, command: String, nodes: [String], clients: [String], events: [RunEvent],
    violations: [String], eventsDropped: Int
  ) {
    self.title = title
    self.command = command
    self.nodes = nodes
    self.clients = clients
    self.events = events
    self.violations = violations
    self.eventsDropped = eventsDropped
  }
}

/// An event of a run.
public struct RunEvent: Sendable, Hashable {
  /// The tick at which the event happened.
  public var tick: UInt64
  /// The index of the host's name in ``RunRecording/nodes``.
  public var node: Int
  /// The kind of event.
  public var kind: Kind

  /// Creates an event.
  public init(tick: UInt64, node: Int, kind: Kind) {
    self.tick = tick
    self.node = node
    self.kind = kind
  }

  /// The kinds of event.
  public enum Kind: Sendable, Hashable {
    /// A process started. `life` is unique within the run.
    case started(life: UInt64)
    /// A process crashed.
    case crashed
    /// A process paused.
    case paused(until: UInt64)
    /// A node changed its role.
    case role(name: String, term: UInt64)
    /// A node sent a message. The number links it to its arrival.
    case sent(message: UInt64, to: Int, text: String, term: UInt64)
    /// A message arrived.
    case arrived(message: UInt64, from: Int)
    /// A message was lost.
    case lost(message: UInt64)
    /// The commit index advanced.
    case committed(index: UInt64)
    /// The applied index advanced.
    case applied(index: UInt64)
    /// The disk received a write.
    case wrote(text: String)
    /// A write became durable.
    case synced(text: String)
    /// A node took, sent or installed a snapshot.
    case snapshot(text: String)
    /// A new configuration took effect.
    case configuration(text: String)
    /// A client sent a request.
    case asked(client: Int, operation: UInt64, text: String)
    /// A client received an answer.
    case answered(client: Int, operation: UInt64, text: String)
    /// A fault or an operator's command.
    case fault(text: String)
    /// A rule was broken.
    case violation(text: String)
  }
}
