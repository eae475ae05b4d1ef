import RaftCore
import RaftServer

/// The short requests of several clients that arrived in one turn of the loop: either writes or reads, of one login.
///
/// The requests are kept in the format of the log, with one small record for each client. The step and its buffers are used
/// again.
///
/// Only ``read(_:)`` may run beside the loop. It changes nothing but ``answers``.
final class SharedStep {
  /// The requests of one client.
  struct Member {
    /// Their places in ``calls``, and in ``commands``.
    let bytes: Range<Int>
    let numbers: Range<Int>
    /// The client's version of the protocol.
    let version: Int
    let hasOnlyGets: Bool
  }

  /// The result for a member.
  enum Answer {
    /// All its requests have succeeded, and this part of ``Answers/output`` has their replies.
    case output(Range<Int>)
    /// Its requests are left to its connection, with the replies in this part of ``Answers/replies``. There may be fewer
    /// replies than requests.
    case replies(Range<Int>)
    /// None of its requests has had an effect, so its connection runs them on its own.
    case again
    /// The same, because of the values that it reads.
    case unsuitable
  }

  /// The results of all members.
  struct Answers: ~Copyable {
    var each: [Answer] = []
    var output = FlatBytes()
    var replies: [Reply] = []
    var (hits, misses) = (0, 0)
  }

  /// The size of replies from which a step reads no more values, in bytes.
  private static var outputBytesMax: Int { 1 << 20 }
  /// The same for the number of unsuitable members. Each of them may have loaded a long value.
  private static var unsuitableMax: Int { 2 }

  @exclusivity(unchecked) var isWrite = false
  @exclusivity(unchecked) var login = Login.anonymous
  /// The highest feature level that a command needs.
  @exclusivity(unchecked) var level: UInt8 = 0
  /// The level that was committed when the writes were proposed; the highest one for reads.
  @exclusivity(unchecked) var committedLevel = FeatureLevel.highest
  /// The time at which the first request arrived, in nanoseconds.
  @exclusivity(unchecked) var arrival: UInt64 = 0
  @exclusivity(unchecked) var calls = FlatBytes()
  /// The ``SharedCommand/number`` of each call.
  @exclusivity(unchecked) var commands: [UInt16] = []
  @exclusivity(unchecked) var members: [Member] = []
  /// The handler of each member.
  @exclusivity(unchecked) var handlers: [RESPHandler] = []
  @exclusivity(unchecked) var answers = Answers()

  /// Makes the step empty.
  func reset() {
    (level, committedLevel) = (0, FeatureLevel.highest)
    calls.removeAll()
    commands.removeAll(keepingCapacity: true)
    members.removeAll(keepingCapacity: true)
    handlers.removeAll(keepingCapacity: true)
    answers.each.removeAll(keepingCapacity: true)
    answers.output.removeAll()
    if !answers.replies.isEmpty { answers.replies = [] }
    (answers.hits, answers.misses) = (0, 0)
  }

  /// Returns the calls in a part of ``calls``.
  func decoded(_ range: Range<Int>) -> [KeyValueCall] {
    var (reader, found) = (ByteReader(Bytes(calls[range])), [KeyValueCall]())
    while reader.remaining > 0, let call = try? KeyValueCall(from: &reader) { found.append(call) }
    return found
  }

  // MARK: - Writes

  /// Writes the step as one ``KeyValueCommand/run(_:watched:)``.
  func encode(into writer: inout ByteWriter) {
    login.marking(KeyValueCommand.run([])).encode(into: &writer)
    writer.overwrite(UInt32(commands.count), at: writer.count - 4)
    calls[0..<calls.count].withMemoryRebound(to: UInt8.self) { writer.bytes.append(contentsOf: $0) }
  }

  /// Divides the replies to all writes among the members.
  ///
  /// All calls share one budget, and none runs after the first that exceeds it. Counter-example to passing on that error:
  /// a client's `SET` is rejected because another client has popped a million elements.
  func divide(_ replies: [Reply]) {
    answers.replies = replies
    for member in members {
      let isLeftOut =
        member.numbers.lowerBound > 0
        && replies[member.numbers.lowerBound].isOverBudget(proposedAt: committedLevel)
      answers.each.append(isLeftOut ? .again : encode(member.numbers, version: member.version))
    }
  }

  // MARK: - Reads

  /// Answers all reads.
  func read(_ machine: borrowing KeyValueMachine) {
    guard machine.isUnrestricted(login) else {
      answers.each = members.map { _ in .again }
      return
    }
    var others: [KeyValueCall] = []
    var unsuitableCount = 0
    for member in members {
      if member.hasOnlyGets {
        let answer = unsuitableCount < Self.unsuitableMax ? getAll(of: member, from: machine) : .again
        if case .unsuitable = answer { unsuitableCount += 1 }
        answers.each.append(answer)
      } else {
        answers.each.append(.replies(others.count..<others.count + member.numbers.count))
        others += decoded(member.bytes)
      }
    }
    guard !others.isEmpty else { return }
    if case .replies(let replies)? = machine.readBriefly(login.marking(KeyValueQuery.run(others))) {
      answers.replies = replies
    }
    for position in members.indices {
      guard case .replies(let range) = answers.each[position] else { continue }
      let isAnswered =
        range.upperBound <= answers.replies.count
        && !answers.replies[range].contains { $0.isOverBudget(proposedAt: committedLevel) }
      answers.each[position] = isAnswered ? encode(range, version: members[position].version) : .again
    }
  }

  private func getAll(of member: Member, from machine: borrowing KeyValueMachine) -> Answer {
    let start = answers.output.count
    var (scanner, hits) = (WordScanner(calls[member.bytes]), 0)
    while !scanner.isAtEnd {
      let namespace = scanner.word()
      (_, _) = (scanner.count(), scanner.word())
      let room = Self.outputBytesMax - answers.output.count
      switch machine.readString(scanner.word(), in: namespace, bytesMax: room, { append(bulk: $0) }) {
      case .found: hits += 1
      case .absent: appendNull(version: member.version)
      case .other:
        answers.output.keepFirst(start)
        return .unsuitable
      }
    }
    answers.hits += hits
    answers.misses += member.numbers.count - hits
    return .output(start..<answers.output.count)
  }

  // MARK: - Replies

  /// Encodes a part of the replies, if all of them are short and simple.
  private func encode(_ range: Range<Int>, version: Int) -> Answer {
    let start = answers.output.count
    var (hits, misses) = (0, 0)
    for position in range {
      switch answers.replies[position] {
      case .status("OK"): answers.output.append(text: "+OK\r\n")
      case .integer(let number):
        answers.output.append(text: number < 0 ? ":-" : ":")
        answers.output.append(decimal: number.magnitude)
        answers.output.append(text: "\r\n")
      case .null:
        misses += 1
        appendNull(version: version)
      case .bulk(let bytes) where answers.output.count + bytes.count <= Self.outputBytesMax:
        hits += 1
        bytes.withUnsafeBytes { append(bulk: $0) }
      default:
        answers.output.keepFirst(start)
        return .replies(range)
      }
    }
    if !isWrite { (answers.hits, answers.misses) = (answers.hits + hits, answers.misses + misses) }
    return .output(start..<answers.output.count)
  }

  private func append(bulk bytes: UnsafeRawBufferPointer) {
    answers.output.append(text: "$")
    answers.output.append(decimal: UInt64(bytes.count))
    answers.output.append(text: "\r\n")
    answers.output.append(bytes)
    answers.output.append(text: "\r\n")
  }

  private func appendNull(version: Int) { answers.output.append(text: version == 3 ? "_\r\n" : "$-1\r\n") }
}
