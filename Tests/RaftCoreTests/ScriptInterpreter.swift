import RaftCore

/// Runs a script's commands on a ``Network``, and records the events line by line.
///
/// A message is recorded when it arrives or is lost, and the receiver's actions are indented below it. After
/// every command, the interpreter compares the nodes. In any script, no two nodes may commit different
/// entries, and no term may have two leaders or two votes by one node.
struct ScriptInterpreter {
  var network: Network
  var isBootstrapped = false
  var options = RaftOptions()
  var applyBytesMax = 1 << 20
  /// The output of the current command.
  var lines: [String] = []
  /// The failed assertions.
  var failures: [String] = []
  /// The number of assertions.
  var expectationCount = 0
  /// Messages set aside, by the name that the script gave them.
  var aside: [(name: String, packets: [Network.Packet])] = []
  /// Links that lose their messages, by the ids of their ends.
  var cuts: [(from: UInt64, to: UInt64)] = []
  /// The outcomes of reads, by number. Only the first outcome of each read counts.
  var answers: [ReadID: ReadOutcome] = [:]
  var readCount: UInt64 = 0
  /// The result of the last proposal or transfer, which is "accepted" or the reason for the rejection.
  var lastOutcome = "nothing was asked for"
  /// The number of messages of each kind that arrived.
  var arrivals: [String: Int] = [:]
  var record = SafetyRecord()

  init() throws { network = try Network(1) }

  /// Runs one command and returns its output, which is empty after `quietly`.
  mutating func perform(_ text: String) throws -> [String] {
    lines = []
    var command = ScriptCommand(text)
    let isQuiet = command.take("quietly")
    let verb = try command.word("the command")
    guard isBootstrapped || verb == "nodes" || verb == "options" else {
      throw ScriptError(description: "a script begins with 'nodes'")
    }
    let isKnown =
      try performOnCluster(verb, &command) || performOnTime(verb, &command)
      || performOnMessages(verb, &command)
      || performOnLeadership(verb, &command) || performOnMembership(verb, &command)
      || performOnDisk(verb, &command) || performToShow(verb, &command)
    if !isKnown, verb == "expect" {
      expectationCount += 1
      try expect(&command)
    } else if !isKnown {
      throw ScriptError(description: "there is no command '\(verb)'")
    }
    try command.end()
    if isBootstrapped { failures += record.compare(network) }
    return isQuiet ? [] : lines
  }

  // MARK: - Nodes

  mutating func node(_ command: inout ScriptCommand) throws -> Int {
    try position(of: try command.number("node"))
  }

  func position(of id: UInt64) throws -> Int {
    guard let position = network.nodes.firstIndex(where: { $0.id.rawValue == id }) else {
      throw ScriptError(description: "there is no node \(id)")
    }
    return position
  }

  /// Reads `all` for all running nodes, or a list such as `1,3`.
  mutating func nodes(_ command: inout ScriptCommand) throws -> [Int] {
    let word = try command.word("nodes")
    if word == "all" { return live }
    return try word.split(separator: ",").map { id in
      guard let id = UInt64(id) else { throw ScriptError(description: "'\(word)' is no list of nodes") }
      return try position(of: id)
    }
  }

  var live: [Int] { network.nodes.indices.filter { !network.down.contains($0) } }

  // MARK: - Acting

  /// Runs `body` for a node, and records the results.
  mutating func act(on position: Int, _ body: (inout Network) throws -> Void) rethrows {
    let sent = network.packets.count
    try body(&network)
    let id = network.nodes[position].id.rawValue
    for event in network.events[position] {
      lines.append(ScriptWords.line(event, of: id))
      if case .becameLeader(let term) = event, let failure = record.noteLeader(id, in: term) {
        failures.append(failure)
      }
    }
    for outcome in network.reads[position] {
      let answer = outcome.readIndex.map { "answers \(ScriptWords.name(outcome.id)) at \($0)" }
      lines.append("  \(id) \(answer ?? "refuses \(ScriptWords.name(outcome.id))")")
      if answers[outcome.id] == nil { answers[outcome.id] = outcome }
    }
    network.events[position] = []
    network.reads[position] = []
    for packet in network.packets[sent...] {
      if let failure = record.noteVote(packet.message) { failures.append(failure) }
    }
  }

  /// Delivers the messages that `selector` selects and the messages that result from them, until there are
  /// none left.
  mutating func deliver(_ selector: ScriptSelector, isQuiet: Bool = false) throws {
    var left = min(selector.count, 100_000)
    while let place = network.packets.firstIndex(where: { selector.matches($0.message) }) {
      guard left > 0 else {
        guard selector.count < .max else {
          throw ScriptError(description: "messages follow each other for ever")
        }
        return
      }
      left -= 1
      deliver(network.packets.remove(at: place), isQuiet: isQuiet)
    }
  }

  /// - Parameter isQuiet: Whether to leave out heartbeats that have no effect.
  mutating func deliver(_ packet: Network.Packet, isQuiet: Bool = false) {
    let kind = ScriptWords.kind(packet.message.body)
    let first = lines.count
    lines.append(ScriptWords.line(packet.message))
    if let position = receiver(of: packet.message) {
      arrivals[kind, default: 0] += 1
      act(on: position) { $0.deliver(packet) }
    } else {
      lines[first] += " is lost"
    }
    if isQuiet, lines.count == first + 1, kind.hasPrefix("heartbeat") { lines.removeLast() }
  }

  private func receiver(of message: Message) -> Int? {
    let (from, to) = (message.from.rawValue, message.to.rawValue)
    guard let position = network.nodes.firstIndex(where: { $0.id == message.to }),
      !network.down.contains(position), !cuts.contains(where: { $0.from == from && $0.to == to })
    else { return nil }
    return position
  }

  /// Advances a node's clock by one tick.
  mutating func tick(_ position: Int) {
    network.clocks[position] = network.clocks[position] + 1
    act(on: position) { $0.input(position) { _, _ in } }
  }
}

/// Violations of the rules that hold for every cluster, tracked over the whole script.
struct SafetyRecord {
  private var committed: [String?] = []
  private var leaders: [Term: UInt64] = [:]
  private var votes: [Vote: UInt64] = [:]

  /// Nodes that contradict the others. Each is reported once.
  private var deviants: Set<NodeID> = []

  private struct Vote: Hashable {
    let voter: UInt64
    let term: Term
  }

  mutating func noteLeader(_ id: UInt64, in term: Term) -> String? {
    defer { leaders[term] = id }
    return leaders[term].flatMap { $0 == id ? nil : "term \(term) has two leaders, \($0) and \(id)" }
  }

  /// Records a vote when the voter sends it. A vote request includes the candidate's own vote.
  mutating func noteVote(_ message: Message) -> String? {
    let (candidate, term): (UInt64, Term)
    switch message.body {
    case .requestVote(let request) where !request.isPreVote:
      (candidate, term) = (message.from.rawValue, request.campaignTerm)
    case .requestVoteReply(let reply) where !reply.isPreVote && reply.isGranted:
      (candidate, term) = (message.to.rawValue, reply.campaignTerm)
    default: return nil
    }
    let vote = Vote(voter: message.from.rawValue, term: term)
    defer { votes[vote] = candidate }
    return votes[vote].flatMap { earlier in
      earlier == candidate ? nil : "\(vote.voter) votes for \(earlier) and \(candidate) in term \(term)"
    }
  }

  /// Compares each node's committed entries with all entries that any node has ever committed.
  mutating func compare(_ network: Network) -> [String] {
    var failures: [String] = []
    for (position, node) in network.nodes.enumerated() where !network.down.contains(position) {
      for entry in node.entries(after: node.baseIndex, through: node.commitIndex) ?? [] {
        let words = "\(ScriptWords.entry(entry.id)) \(ScriptWords.payload(entry))"
        let index = Int(entry.id.index.rawValue)
        while committed.count <= index { committed.append(nil) }
        if let earlier = committed[index], earlier != words, deviants.insert(node.id).inserted {
          failures.append("\(node.id.rawValue) has committed \(words), but \(earlier) was committed before")
        }
        committed[index] = committed[index] ?? words
      }
      for (range, next) in zip(network.applied[position], network.applied[position].dropFirst())
      where range.through != next.after && deviants.insert(node.id).inserted {
        failures.append("\(node.id.rawValue) applies after \(next.after) what follows \(range.through)")
      }
    }
    return failures
  }
}
