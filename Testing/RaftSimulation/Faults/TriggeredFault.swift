import RaftCore

/// A fault that strikes when a certain event occurs. Ambushes produce combinations that chance alone hardly
/// ever does.
struct TriggeredFault {
  /// The event that triggers the ambush.
  enum Trigger: Equatable {
    /// A host sends a message of this kind, given as the tag of its encoding.
    case sending(UInt8)
    /// A host receives a message of this kind.
    case receiving(UInt8)
    /// A host adopts a joint configuration.
    case joint
    /// A host wins an election.
    case elected
  }

  /// The fault that follows. The actor is the host that triggered the ambush, and a message's two ends are
  /// its sender and its receiver.
  enum Action: CaseIterable {
    /// The actor soon crashes, loses everything not yet synced, and restarts at once.
    case crash
    /// The other end soon crashes, and restarts at once.
    case crashOther
    /// Both ends crash.
    case crashBoth
    /// The message arrives long afterwards, even if its connection and both processes are gone by then.
    case delay
    /// The message arrives normally, and once more long afterwards.
    case double
    /// The actor is isolated for a while.
    case isolate
    /// A partition leaves the two ends together for a while, joined by a random set of other nodes.
    case cut
    /// A partition separates the two halves of a joint configuration for a while.
    case cutHalves
    /// All partitions heal, just as a node takes advantage of one.
    case mend
    /// The actor pauses for a while.
    case pause
    /// Many messages are lost for a while.
    case lossBurst
    /// The actor soon crashes, and restarts at once. Then messages sent to it earlier arrive again in any
    /// order, whether they had arrived before or not.
    case crashAndRecall
    /// Recently sent messages arrive again in any order.
    case recall
  }

  /// The faults that don't need a message.
  private static let actionsWithoutMessage: [Action] = [
    .crash, .isolate, .cut, .cutHalves, .cutHalves, .mend, .pause, .lossBurst, .crashAndRecall, .recall,
  ]

  var occasion: Trigger
  var action: Action
  /// The host that can trigger the ambush; nil for any host.
  var slot: Int?
  var until: UInt64
  /// The source of all remaining choices.
  var random: RandomSource

  /// The tags to draw from. Messages that carry promises appear more often.
  private static let tags: [UInt8] = [1, 1, 2, 2, 2, 2, 3, 3, 3, 4, 4, 4, 5, 6, 7, 8, 8, 9, 10, 11, 12, 13]
  /// The tags of messages to keep for a second delivery. These are votes, appends, their answers, leadership
  /// transfers and snapshot chunks.
  static let tagsKept: [Bool] = (0..<16).map { [1, 2, 3, 4, 8, 11, 12].contains($0) }

  /// Draws an ambush for a cluster of `count` hosts.
  init(now: UInt64, count: Int, _ random: inout RandomSource) {
    let tag = Self.tags[Int.random(in: Self.tags.indices, using: &random)]
    switch Int.random(in: 0..<10, using: &random) {
    case 0..<5: occasion = .sending(tag)
    case 5..<8: occasion = .receiving(tag)
    case 8: occasion = .joint
    default: occasion = .elected
    }
    let actions =
      occasion == .joint || occasion == .elected ? Self.actionsWithoutMessage : Action.allCases
    action = actions[Int.random(in: actions.indices, using: &random)]
    slot = Bool.random(using: &random) ? Int.random(in: 0..<count, using: &random) : nil
    until = now + UInt64.random(in: 50...600, using: &random)
    self.random = RandomSource(seed: random.next())
  }
}
