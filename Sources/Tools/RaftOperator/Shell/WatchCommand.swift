import ArgumentParser
import RaftCore
import RaftKVClient
import RaftKVSupport
import RaftProcess
import RaftSystem

struct WatchCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "watch", abstract: "Print the changes of keys, or run a command for them.",
    usage: "raftnode watch [<options>] <prefix> [-- <command> ...]",
    discussion: """
      Prints a line for each change: put, delete or expire, a tab, and the key and value as scan prints them. A write that \
      keeps the value, such as a renewal, is no change. The line 'clear' says that the namespace was emptied. The line \
      'missed' says that changes may be lost, and the differences to the current values follow.
      A command gets these lines as its standard input. Changes that arrive while it runs go to its next run. If it fails, \
      it runs again with the same lines, after a pause that grows to 30 seconds.
      """)

  @OptionGroup var node: NodeConnectionOptions
  @Option(name: .shortAndLong, help: "The namespace.") var namespace = "default"
  @Flag(help: "Begin with the current values. A command then runs at once, even if there are none.")
  var current = false
  @Option(
    help: ArgumentHelp(
      "Begin with the changes of this version, and exit with 75 if any are lost.", valueName: "version"),
    transform: ArgumentParsing.version)
  var from: UInt64?
  @Flag(help: "Don't run a failed command again before the next change, and drop its lines.")
  var noRetry = false
  @Argument(help: "The prefix; '' for all keys.") var prefix: String
  @Argument(parsing: .postTerminator, help: "The command and its arguments, after --.") var command:
    [String] = []

  func validate() throws {
    guard !current || from == nil else {
      throw UsageError("--current and --from both say where to begin; use one")
    }
  }

  func perform() throws {
    let access = ClientConnectionSettings(node, namespace: namespace)
    let runs =
      try command.isEmpty
      ? nil : WatchHandlerRunner(of: ChildCommandLine(command), runsAtStart: current, retries: !noRetry)
    let follow: @Sendable () async throws -> Void = { [prefix, current, from, isJSON = node.json] in
      try await access.use { store in
        store.warnOfOutages()
        access.mentionMissingLeader()
        var follower = KeyPrefixWatcher(of: prefix, in: store) { change in
          guard let change else { return try await runs?.endGroup() ?? () }
          if change.kind == .missed {
            StandardErrorNotices.write(
              "raftnode: the watch may have missed changes, and continues with the current values")
          }
          let line = (isJSON ? change.object : change.line) + "\n".utf8
          if let runs {
            runs.add(line, isChange: change.kind != .missed)
          } else {
            try StandardOutput.write(line)
          }
        }
        if let from {
          try await follower.run(from: from)
        } else {
          try await follower.run(withCurrentValues: current)
        }
      }
    }
    try MainThreadSignalLoop.run(endsWithReader: runs == nil) { foreground in
      try await withThrowingTaskGroup(of: Void.self) { group in
        group.addTask { try await follow() }
        if let runs { group.addTask { try await runs.serve(in: foreground) } }
        // Either task ends only by an error, which cancels the other.
        try await group.next()
      }
      return ExitStatus.success.rawValue
    }
  }
}

extension KeyPrefixWatcher.Change {
  fileprivate var line: Bytes {
    let entry = item.flatMap { ScanPage.Entry(JSONSlice($0.text, at: $0.text.indices)) }
    let name = key.map {
      String(validating: $0, as: UTF8.self).map(ScanPage.shown) ?? JSONValue(name: $0).legibleText
    }
    return Bytes([kind.rawValue, entry?.line ?? name].compactMap { $0 }.joined(separator: "\t").utf8)
  }

  fileprivate var object: Bytes {
    var writer = JSONWriter()
    writer.object { fields in
      fields.field("type", kind.rawValue)
      if let version { fields.field("version", version) }
      if let key { fields.write(key: key) }
      for name in ["value", "value_base64", "kind"] as [StaticString] {
        if let value = item?[name] { fields.field(name, json: Bytes(value.text)) }
      }
    }
    return writer.bytes
  }
}
