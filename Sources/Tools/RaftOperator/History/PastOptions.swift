import ArgumentParser
import RaftBackup
import RaftCore
import RaftKV
import RaftProcess
import RaftServer
import RaftSystem
import RaftText

/// The options that choose a moment in the stored log.
package struct MomentOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Take the data of a backup place as it was at this time: \(TypedTime.examples); latest for the end of its log.",
      valueName: "time"))
  var at: String?

  @Option(
    help: ArgumentHelp(
      "Take it as it was just before this change; see raftnode history.", valueName: "revision"))
  var before: UInt64?

  package var isGiven: Bool { at != nil || before != nil }

  package init() {}

  package func validate() throws {
    guard at == nil || before == nil else { throw UsageError("give either --at or --before, not both") }
  }

  /// Returns the moment, and echoes a time in UTC.
  func point() throws(UsageError) -> RestorePoint? {
    guard let at else { return before.map { .before(revision: $0) } }
    return TypedText.word(at) == "latest" ? .latest : .at(milliseconds: try Self.time(at, of: "--at"))
  }

  static func time(_ text: String, of option: String) throws(UsageError) -> UInt64 {
    let time = try TypedTime.milliseconds(text, of: option)
    StandardError.write("raftnode: \(option) is \(CalendarTime.text(milliseconds: time))")
    return time
  }
}

/// The options that choose keys of a backup.
package struct KeyChoice: ParsableArguments {
  @Option(
    name: .shortAndLong, help: ArgumentHelp("Only this namespace, or numbered database.", valueName: "name"))
  var namespace: String?

  @Option(
    help: ArgumentHelp("Only the keys that match a pattern, as for KEYS: 'user:*'.", valueName: "pattern"))
  var match: String?

  package var isGiven: Bool { namespace != nil || match != nil }
  package var only: Bytes? { namespace.map { Databases.namespace(named: Bytes($0.utf8)) ?? Bytes($0.utf8) } }
  package var pattern: GlobPattern? { match.map { GlobPattern(Bytes($0.utf8)) } }

  package init() {}
}
