import RaftCore
import RaftJSON

/// A node's knowledge of the checks by which replicas prove that their states are equal.
public struct StateCheckStatus: Hashable, Sendable {
  /// One comparison of all members' states.
  public struct Check: Hashable, Sendable {
    /// The entry after which the states are compared.
    public var index = LogIndex.zero
    /// The time of that entry, in milliseconds since 1970.
    public var time: UInt64 = 0
    /// The time since then, in milliseconds.
    public var ageMilliseconds: UInt64 = 0
    /// The members at that entry.
    public var members: [Digest] = []

    /// Creates a check without members.
    public init() {}
  }

  /// A member's part in a check.
  public struct Digest: Hashable, Sendable {
    /// The ID of the member.
    public var id = NodeID(0)
    /// The member's address, or its ID if it is no longer a member.
    public var address = ""
    /// The SHA-256 digest of the member's state, in hexadecimal; nil if the member hasn't answered.
    public var digest: String?
    /// Whether a majority of the voters agree on another digest.
    public var isOutvoted = false

    /// Creates the part of a member that hasn't answered.
    public init() {}
  }

  /// The replacement of this node's state with that of another member.
  public struct Repair: Hashable, Sendable {
    /// The address of that member.
    public var source = ""
    /// Whether the repair is still going on.
    public var isRunning = true
    /// The number of bytes received so far.
    public var receivedBytes: UInt64 = 0
    /// The size of the state in bytes; nil until its first bytes have arrived.
    public var bytes: UInt64?
    /// The last entry that the new state reflected; nil unless the repair has succeeded.
    public var index: LogIndex?
    /// The file that holds the former state; nil if there is none.
    public var aside: String?
    /// The reason why the repair changed nothing; nil unless it has failed.
    public var failure: String?

    /// Creates a repair that has just begun.
    public init() {}

    init(source: String) { self.source = source }
  }

  /// The newest check; nil if there has been none.
  public var latest: Check?
  /// Whether more digests of the newest check are to be expected.
  public var isRunning = false
  /// The newest check that every member has answered; nil if there has been none.
  public var complete: Check?
  /// The newest check that found a difference; nil if there is none, or all members have agreed since.
  public var difference: Check?
  /// Whether this node serves no requests because its state differs from the majority's.
  public var isOutvoted = false
  /// The time from one check to the next, in milliseconds.
  public var intervalMilliseconds: UInt64 = 0
  /// The last repair of this node since it started; nil if there has been none.
  public var repair: Repair?

  /// Creates the status of a node that knows of no check.
  public init() {}
}

extension StateCheckStatus: JSONRecord {
  package mutating func pass(_ fields: inout JSONFields) {
    fields.pass("latest", &latest)
    fields.pass("running", &isRunning)
    fields.pass("complete", &complete)
    fields.pass("difference", &difference)
    fields.pass("outvoted", &isOutvoted)
    fields.pass("interval_ms", &intervalMilliseconds)
    fields.pass("repair", &repair)
  }
}

extension StateCheckStatus.Check: JSONRecord {
  package mutating func pass(_ fields: inout JSONFields) {
    fields.pass("index", &index)
    fields.pass("time", &time)
    fields.pass("ago_ms", &ageMilliseconds)
    fields.pass("members", &members)
  }
}

extension StateCheckStatus.Digest: JSONRecord {
  package mutating func pass(_ fields: inout JSONFields) {
    fields.pass("id", &id)
    fields.pass("addr", &address)
    fields.pass("digest", &digest)
    fields.pass("outvoted", &isOutvoted)
  }
}

extension StateCheckStatus.Repair: JSONRecord {
  package mutating func pass(_ fields: inout JSONFields) {
    fields.pass("from", &source)
    fields.pass("running", &isRunning)
    fields.pass("received", &receivedBytes)
    fields.pass("bytes", &bytes)
    fields.pass("index", &index)
    fields.pass("aside", &aside)
    fields.pass("failure", &failure)
  }
}
