import ArgumentParser
import RaftCore
import RaftKVClient
import RaftProcess
import RaftServer
import RaftSystem
import RaftText

/// The key, or the keys, that `diff` and `revert` work on.
struct VersionScope: ParsableArguments {
  @Option(name: .shortAndLong, help: "The namespace.") var namespace = "default"
  @Option(help: "Instead of a key: all keys that begin with this text; '' for the whole namespace.")
  var prefix: String?
  @Argument(help: "The key.") var key: String?

  func validate() throws {
    guard (key == nil) != (prefix == nil) else { throw UsageError("give either a <key> or --prefix") }
  }

  func request(_ type: String) -> NodeRequest {
    NodeRequest(type, [("key", key), ("prefix", prefix), ("namespace", namespace)])
  }

  /// Visits the keys that differ between two moments, and returns the revision at which the comparison began.
  func compare(
    from start: JSONValue, to end: JSONValue?, at node: NodeConnectionOptions,
    _ visit: (KeyDifference) -> Void
  ) throws(NodeError) -> UInt64 {
    var request = request("diff")
    request.add("from", start)
    if let end { request.add("to", end) }
    return try node.visitPages(of: request) { row in KeyDifference(row).map(visit) != nil }
  }
}

struct DiffCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "diff", abstract: "Show how keys have changed, from their versions.",
    discussion: """
      The namespace must have the setting keep-versions. Documents are compared field by field, and other texts line by line. \
      With --json, it prints an object with both versions for each key.
      """)

  @OptionGroup var node: NodeConnectionOptions
  @OptionGroup var scope: VersionScope
  @Option(help: MomentArgument.help("The earlier moment"), transform: MomentArgument.init) var from:
    MomentArgument
  @Option(
    help: ArgumentHelp("The later moment. (default: now)", valueName: "moment"),
    transform: MomentArgument.init)
  var to: MomentArgument?

  func perform() throws {
    var count = 0
    _ = try scope.compare(
      from: try from.json(of: "--from", at: node), to: try to?.json(of: "--to", at: node), at: node
    ) {
      count += 1
      print(node.json ? $0.json : $0.text(isReversed: false))
    }
    if count == 0 { StandardError.write("raftnode: nothing differs") }
  }
}

struct RevertCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "revert", abstract: "Give keys the values that they had at an earlier moment.",
    discussion: """
      The namespace must have the setting keep-versions. The command shows the difference, asks, and then changes all keys or none. \
      A key that was absent at that moment is deleted. Exits with status 1 if somebody has changed one of the keys meanwhile.
      """)

  @OptionGroup var node: NodeConnectionOptions
  @OptionGroup var scope: VersionScope
  @Option(help: MomentArgument.help("The moment to go back to"), transform: MomentArgument.init) var to:
    MomentArgument
  @Option(
    help: ArgumentHelp(
      "Only if no key has changed after this revision. (default: that of the difference)",
      valueName: "revision"),
    transform: ArgumentParsing.version)
  var ifUnchangedSince: UInt64?
  @OptionGroup var confirmation: ConfirmationPrompt

  func perform() throws {
    let moment = try to.json(of: "--to", at: node)
    var count = 0
    let seen = try scope.compare(from: moment, to: nil, at: node) { difference in
      guard difference.isRevertible else { return }
      count += 1
      let text = difference.text(isReversed: true)
      // The person who is asked must see it, wherever the output goes.
      if confirmation.isNeeded {
        StandardError.write(text)
      } else if !node.json {
        print(text)
      }
    }
    if count > 0, confirmation.isNeeded {
      try confirmation.ask("This changes \(TextFormatting.count(count, "key")).")
    }
    var request = scope.request("revert")
    request.add("to", moment)
    request.add("if_unchanged_since", min(seen, ifUnchangedSince ?? .max))
    let reply: NodeReply
    do { reply = try node.write(request) } catch {
      guard case .refused(let failure) = error, failure.code == "condition_failed" else { throw error }
      StandardError.write("raftnode: \(failure.message); nothing was changed")
      throw ExitCode(ExitStatus.negative.rawValue)
    }
    guard let reverted = reply["reverted"]?.integer(Int.self), let revision = reply["revision"]?.integer()
    else {
      throw NodeError.unreadable(node.ip)
    }
    node.show(
      reply,
      reverted == 0
        ? "nothing differs" : "reverted \(TextFormatting.count(reverted, "key")) at revision \(revision)")
    if let skipped = reply["skipped"]?.integer(Int.self), skipped > 0 {
      StandardError.write(
        "raftnode: warning: \(TextFormatting.count(skipped, "key")) of other types stayed as they are; only strings and "
          + "documents have versions")
    }
  }
}

struct EraseVersionsCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "erase-versions", abstract: "Remove the former values of a key, as after a leaked secret.",
    discussion:
      "The current value stays, so replace or delete it first. Backups and the log archive keep what they have."
  )

  @OptionGroup var node: NodeConnectionOptions
  @Option(name: .shortAndLong, help: "The namespace.") var namespace = "default"
  @Argument(help: "The key.") var key: String
  @OptionGroup var confirmation: ConfirmationPrompt

  func perform() throws {
    if confirmation.isNeeded {
      try confirmation.ask(
        "This removes all former values of \(Bytes(key.utf8).legibleWord), and can't be reverted.")
    }
    let reply = try node.write(NodeRequest("erase_versions", [("key", key), ("namespace", namespace)]))
    guard let count = reply["erased"]?.integer(Int.self) else { throw NodeError.unreadable(node.ip) }
    node.show(reply, "erased \(TextFormatting.count(count, "version"))")
  }
}

extension NodeConnectionOptions {
  /// Visits the `data` of all pages of a request about versions, and returns the revision of the first.
  ///
  /// - Parameter visit: Returns whether the element was readable.
  func visitPages(of request: NodeRequest, _ visit: (JSONSlice) -> Bool) throws(NodeError) -> UInt64 {
    var (first, cursor): (UInt64?, String?)
    repeat {
      var next = request
      if let cursor { next.add("cursor", cursor) }
      let reply = try ask(next)
      // A cursor that doesn't advance would never end.
      guard let rows = reply["data"]?.elements, let revision = reply["revision"]?.integer(),
        rows.allSatisfy(visit),
        cursor == nil || cursor != reply["cursor"]?.string
      else { throw .unreadable(ip) }
      (first, cursor) = (first ?? revision, reply["cursor"]?.string)
    } while cursor != nil
    return first ?? 0
  }
}
