import ArgumentParser
import RaftBackup
import RaftCore
import RaftKVClient
import RaftProcess
import RaftServer
import RaftSystem
import RaftText

/// The options that choose a moment in the log archive.
package struct PointInTimeOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Point-in-time recovery: use the data of a backup destination as of this time: \(TimeArgument.examples); latest for the end of its log archive.",
      valueName: "time"))
  var at: String?

  @Option(
    help: ArgumentHelp(
      "Use the data as it was just before this revision; see raftnode history.", valueName: "revision"))
  var before: UInt64?

  package var isGiven: Bool { at != nil || before != nil }

  package init() {}

  package func validate() throws {
    guard at == nil || before == nil else { throw UsageError("give either --at or --before, not both") }
  }

  /// Returns the time of `--at`, and echoes it; nil for any other moment.
  func time() throws(UsageError) -> TimeArgument? {
    guard let at, ArgumentParsing.word(at) != "latest" else { return nil }
    return try Self.time(at, of: "--at")
  }

  /// Reads a time, and echoes it in UTC.
  static func time(_ text: String, of option: String) throws(UsageError) -> TimeArgument {
    let time = try TimeArgument(text, of: option)
    StandardError.write("raftnode: \(option) is \(CalendarTime.text(milliseconds: time.milliseconds))")
    if let zone = time.assumedZone {
      StandardError.write(
        "raftnode: '\(text)' has no zone, so it is read as \(zone). The console and raftnode history show UTC; "
          + "for such a time, add UTC")
    }
    return time
  }
}

/// The options that choose changes by who has made them, and how.
package struct ChangeAuthorFilter: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Only the changes that this user has made. --user is your own login.", valueName: "user"))
  var by: String?

  @Option(
    help: ArgumentHelp(
      "Only the changes of these commands, such as flushall,flushdb or eval.", valueName: "name,..."))
  var command: String?

  package var isGiven: Bool { by != nil || command != nil }

  package init() {}

  var filter: (LoggedChange) -> Bool {
    { [includes] in includes($0.author, [$0.command, $0.script, $0.caller]) }
  }

  /// Returns the test for the user of a change, and the names of its commands.
  var includes: (Bytes?, [String?]) -> Bool {
    let user = by.map { Bytes($0.utf8) }
    var names = command.map { ArgumentParsing.list($0.lowercased()) }
    // Libraries choose between the two by themselves.
    if names?.contains("eval") == true { names?.append("evalsha") }
    return { author, commands in
      guard user == nil || user == author else { return false }
      return names?.contains { commands.contains($0) } ?? true
    }
  }
}

/// The options that choose keys of a backup.
package struct KeyFilterOptions: ParsableArguments {
  @Option(
    name: .shortAndLong, help: ArgumentHelp("Only this namespace, or numbered database.", valueName: "name"))
  package var namespace: String?

  @Option(
    help: ArgumentHelp("Only the keys that match a pattern, as for KEYS: 'user:*'.", valueName: "pattern"))
  var match: String?

  package var isGiven: Bool { namespace != nil || match != nil }
  package var only: Bytes? {
    namespace.map { NumberedDatabases.namespace(named: Bytes($0.utf8)) ?? Bytes($0.utf8) }
  }
  package var pattern: GlobPattern? { match.map { GlobPattern(Bytes($0.utf8)) } }

  package init() {}

  /// Returns the test for a single key.
  var includes: (KeyStateToRestore.NamespaceAndKey) -> Bool {
    { [only, pattern] key in (only == nil || only == key.namespace) && pattern?.matches(key.name) ?? true }
  }

  /// Returns the test for the options. A flush counts as a change of every key that it could have removed.
  func filter(key: Bytes?) -> (LoggedChange) -> Bool {
    { [only, pattern, includes] change in
      switch change.subject {
      case .key(let name, let namespace):
        return (key == nil || key == name)
          && includes(KeyStateToRestore.NamespaceAndKey(namespace: namespace, name: name))
      case .keys(let namespace): return only == nil || namespace == nil || only == namespace
      case .other: return only == nil && key == nil && pattern == nil
      case .library(_, let namespace):
        return (only == nil || only == namespace) && key == nil && pattern == nil
      case .belongings(let namespace):
        return (only == nil || only == namespace) && key == nil && pattern == nil
      }
    }
  }
}
