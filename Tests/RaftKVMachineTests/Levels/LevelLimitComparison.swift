import RaftCore
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

/// Looks for limits under which an older feature level runs a request, and a newer one rejects it.
struct LevelLimitComparison {
  /// The calls of a command or a transaction, and the replica that has prepared them.
  struct Request {
    let log: MachineLog
    let calls: [KeyValueCall]
    /// The memory that a newer level may need beyond this one.
    var allowedBytes = 0
  }

  /// The tightest limits that a run seems to have needed.
  private struct Needs {
    /// The data is small, so the lowest limit on memory is a sixteenth of the real one.
    var settings: [ClusterSetting: Int] = [.workLimit: 1, .workMemoryLimit: 64 << 10, .replyLimit: 1 << 10]
    var rejection: ClusterSetting?
  }

  /// The bytes by which two levels may differ. The record of a key is up to 24 bytes longer since level 10, and random members
  /// differ in their lengths.
  private static let slackBytes = 128

  private static let limits: [ClusterSetting] = [.workLimit, .workMemoryLimit, .replyLimit]

  private static func run(_ request: Request, under settings: [ClusterSetting: Int]) -> Needs {
    var log = request.log
    for (setting, number) in settings { log.machine.settings[setting] = number }
    let isTransaction = request.calls.count > 1
    var needs = Needs()
    guard
      case .replies(let replies) = log.apply(.run(request.calls, marks: isTransaction ? .transaction : []))
    else { return needs }
    needs.rejection = limits.first { replies.first?.isOver($0) == true }
    if needs.rejection == nil, case .error(let text)? = replies.first { Issue.record("\(text)") }
    let meter = log.machine.keyspace.meter
    // The counter has the sum of what all commands have read, but the limit applies to each.
    let gathered = isTransaction || request.calls[0].info?.name == "eval" ? 0 : meter.counters[3]
    let used: [ClusterSetting: Int] = [
      .workLimit: meter.units * 50 / WorkMeter.unitsMax + 1,
      .workMemoryLimit: max(meter.heldBytes, gathered) + slackBytes,
      .replyLimit: meter.answeredBytes + slackBytes,
    ]
    needs.settings.merge(used, uniquingKeysWith: max)
    return needs
  }

  /// A limit under which only the older level runs a request.
  struct Finding: CustomStringConvertible {
    let setting: ClusterSetting
    let level: UInt8
    let accepted: Int
    /// About the lowest limit that the newer level accepts.
    let needed: Int

    var description: String {
      "level \(level) runs it with \(setting.name) \(accepted), but it needs about \(needed)"
    }
  }

  static func findings(in new: Request, against olds: [Request]) -> [Finding] {
    let needs = olds.map {
      run($0, under: [:]).settings.merging([.workMemoryLimit: $0.allowedBytes], uniquingKeysWith: +)
    }
    // One run under the lowest of all limits nearly always settles it.
    let lowest = needs.reduce(into: [ClusterSetting: Int]()) { $0.merge($1, uniquingKeysWith: min) }
    guard run(new, under: lowest).rejection != nil else { return [] }
    return zip(olds, needs).compactMap { finding(in: new, against: $0, from: $1) }
  }

  private static func finding(in new: Request, against old: Request, from start: [ClusterSetting: Int])
    -> Finding?
  {
    var settings = start
    while let setting = run(new, under: settings).rejection {
      // The counters miss memory that was given back, and checks that charge nothing.
      if let short = run(old, under: settings).rejection {
        settings[short] = settings[short].map { $0 + $0 / 8 + 1 }
        continue
      }
      let accepted = settings[setting] ?? 0
      var needed = accepted
      repeat {
        needed += needed / 16 + 1
        settings[setting] = needed
      } while run(new, under: settings).rejection == setting
      return Finding(setting: setting, level: old.log.level, accepted: accepted, needed: needed)
    }
    return nil
  }
}
