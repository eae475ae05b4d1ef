import RaftProcess
import RaftSystem

/// The fate of the processes that outlive a command. They may still be writing its output, as in `tee >(gzip > out)`.
struct OrphanProcessPolicy {
  private static let stopSignals = [SIGTERM, SIGINT, SIGQUIT]

  /// The milliseconds in which they can finish.
  var linger = 0
  /// Whether the user wants them to keep running after that.
  var areWelcome = false
  private(set) var hasCommandEnded = false
  /// The time at which the command ended, unless it was cut short or killed by a request to stop.
  private var commandEnd: Int?
  /// The request to stop, which also applies to the command's processes, and whether it came only after the command's end.
  private var stop: (signal: Int32, isLate: Bool)?
  private var victims: [String] = []
  /// Whether they were terminated before their time was up.
  private var wereCutShort = false

  /// The time until which they are left alone.
  var deadline: Int {
    guard hasCommandEnded else { return .max }
    guard let commandEnd, stop == nil else { return 0 }
    return commandEnd + linger
  }

  var mayStay: Bool { areWelcome && commandEnd != nil && stop == nil }

  mutating func note(signal: Int32) {
    if stop == nil, Self.stopSignals.contains(signal) { stop = (signal, hasCommandEnded) }
  }

  /// - Parameter status: The command's status; nil if it was cut short.
  mutating func commandEnded(with status: Int32?) {
    hasCommandEnded = true
    guard let status, !(Self.stopSignals + [SIGHUP]).contains(status - 128) else { return }
    commandEnd = LinkToChildSupervisor.now
  }

  /// Remembers the processes that are about to be terminated, unless they share the fate of the command.
  mutating func noteVictims(_ processes: [pid_t]) {
    guard let commandEnd else { return }
    wereCutShort = LinkToChildSupervisor.now < commandEnd + linger
    victims = processes.map { id in
      guard let line = FileSystemCalls.contents(of: "/proc/\(id)/comm", upTo: 64) else { return "\(id)" }
      return "\(id) \(String(decoding: line.dropLast(), as: UTF8.self).debugDescription)"
    }
  }

  /// Returns the status of the whole job. It hasn't succeeded if some of its processes were terminated, unless the user
  /// has asked for that.
  func status(after command: Int32?) -> Int32? {
    guard command == 0, !victims.isEmpty else { return command }
    guard wereCutShort else { return linger == 0 ? 0 : ExitStatus.refused.rawValue }
    guard let stop else { return nil }
    return stop.isLate ? 128 + stop.signal : 0
  }

  func report() {
    guard !victims.isEmpty else { return }
    let advice = ". To wait longer for them, use --linger; to keep a daemon, use --leave-running"
    StandardError.write(
      "raftnode: terminated the processes that outlived the command: \(victims.joined(separator: ", "))"
        + (wereCutShort ? "" : advice))
  }
}
