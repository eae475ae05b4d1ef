import RaftCore
import RaftServer

/// The requests of a node's Redis clients and their replies, by command and by error, for `INFO`.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class CommandCounts: @unchecked Sendable {
  struct Command {
    let name: String
    var calls: UInt64 = 0
    /// The number of requests that didn't run, for example because of their arity or missing permissions.
    var rejected: UInt64 = 0
    /// The number of calls that ended with an error.
    var failed: UInt64 = 0
    /// The times from arrival to reply, for commands on data.
    var durations = DurationHistogram()
  }

  /// The maximum number of error codes. Scripts can make up any number of them.
  static let codesMax = 128

  /// The commands that were used, in the order of their first use.
  private(set) var commands: [Command] = []
  /// The position of each in ``commands``, by its ``CommandInfo/number``.
  private var places: [Int?] = []
  /// The number of error replies, in total and by their first word.
  private(set) var errorCount: UInt64 = 0
  private(set) var errors: [String: UInt64] = [:]
  var receivedBytes: UInt64 = 0
  var sentBytes: UInt64 = 0

  /// The counts of the whole node, if these are those of one namespace's owners. Only then is ``callCount`` kept.
  private let node: CommandCounts?
  private(set) var callCount: UInt64 = 0

  init(within node: CommandCounts? = nil) { self.node = node }

  func reset() {
    callCount = 0
    (commands, places) = ([], [])
    (errorCount, errors, receivedBytes, sentBytes) = (0, [:], 0, 0)
  }

  private func place(of info: CommandInfo) -> Int {
    let number = info.number
    return (number < places.count ? places[number] : nil) ?? add(info)
  }

  private func add(_ info: CommandInfo) -> Int {
    places += repeatElement(nil, count: max(0, info.number + 1 - places.count))
    places[info.number] = commands.count
    commands.append(Command(name: info.name))
    return commands.count - 1
  }

  /// Counts calls of a command on data that took the same time.
  private func note(_ info: CommandInfo, calls: UInt64, failed: UInt64, nanoseconds: UInt64) {
    let place = place(of: info)
    commands[place].calls &+= calls
    commands[place].failed &+= failed
    commands[place].durations.record(nanoseconds, times: calls)
    guard let node else { return }
    callCount &+= calls
    node.note(info, calls: calls, failed: failed, nanoseconds: nanoseconds)
  }

  func reject(_ info: CommandInfo) {
    commands[place(of: info)].rejected &+= 1
    node?.reject(info)
  }

  /// Counts a command that needs no data.
  func note(_ info: CommandInfo, hasFailed: Bool) {
    let place = place(of: info)
    commands[place].calls &+= 1
    if hasFailed { commands[place].failed &+= 1 }
    guard let node else { return }
    callCount &+= 1
    node.note(info, hasFailed: hasFailed)
  }

  /// Counts commands that ran together. A run of the same command is recorded at once, so a pipeline costs little.
  ///
  /// - Parameter replies: Their replies, from the position `first` on; nil if all of them failed.
  func note(
    _ calls: [KeyValueCall], in range: Range<Int>, _ replies: [Reply]?, from first: Int = 0,
    nanoseconds: UInt64
  ) {
    var (count, failed) = (UInt64(0), UInt64(0))
    for index in range {
      let place = first + index - range.lowerBound
      if replies?[place].isFailure ?? true { failed += 1 }
      count += 1
      if index + 1 < range.upperBound, calls[index + 1].info === calls[index].info,
        calls[index].info?.subcommands.isEmpty == true
      {
        continue
      }
      defer { (count, failed) = (0, 0) }
      guard let info = calls[index].info else {
        if calls[index].transactionCount == nil, let bundle = PackedCallBatch(calls[index]) {
          note(bundle, replies?[place], nanoseconds: nanoseconds)
        }
        continue
      }
      note(
        info.subcommands.isEmpty ? info : info.part(for: calls[index].arguments), calls: count,
        failed: failed, nanoseconds: nanoseconds)
    }
  }

  private func note(_ bundle: PackedCallBatch, _ reply: Reply?, nanoseconds: UInt64) {
    var rest = reply.map { PackedCallBatch.replies(in: $0, count: bundle.count)[...] }
    for info in bundle.commands {
      let hasFailed = rest?.popFirst()?.isFailure ?? true
      if let info { note(info, calls: 1, failed: hasFailed ? 1 : 0, nanoseconds: nanoseconds) }
    }
  }

  /// Counts an error reply. A first word that isn't a code counts as `ERR`.
  func note(error text: String) {
    node?.note(error: text)
    errorCount &+= 1
    let word = text.utf8.prefix(33).prefix { $0 != 0x20 }
    let isCode = (1...32).contains(word.count) && word.allSatisfy { (0x41...0x5A).contains($0) || $0 == 0x5F }
    let code = isCode ? String(decoding: word, as: UTF8.self) : "ERR"
    errors[errors[code] != nil || errors.count < Self.codesMax ? code : "ERR", default: 0] &+= 1
  }
}

extension Reply {
  fileprivate var isFailure: Bool { if case .error = self { !isWaiting } else { false } }
}
