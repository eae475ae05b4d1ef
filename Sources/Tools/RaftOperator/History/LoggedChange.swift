import RaftBackup
import RaftCore
import RaftKV
import RaftServer
import RaftText

/// A line of `raftnode history`.
struct LoggedChange {
  enum Subject {
    case key(Bytes, namespace: Bytes)
    /// All keys of a namespace, or of all namespaces.
    case keys(namespace: Bytes?)
    /// A user or a setting.
    case other(Bytes)
  }

  enum Cause {
    case client, expiry, eviction
    /// A published message, which changes no key.
    case message

    fileprivate init(_ event: KeyEvent) {
      self =
        switch (event.content, event.command) {
        case (.published, _): .message
        case (.expired, _), (_, "hexpired"): .expiry
        case (_, Eviction.eventName): .eviction
        default: .client
        }
    }
  }

  let context: ApplyContext
  let user: Bytes?
  let command: String
  /// The command of the script that made the change, if one did.
  var script: String?
  let subject: Subject
  var cause = Cause.client
  /// The key from which the command has moved a value or an element to this one.
  var source: Subject?

  /// The user, also for a client without a login; nil if the cluster has made the change by itself.
  var author: Bytes? { cause == .expiry || cause == .eviction ? nil : user ?? User.defaultName }

  /// Returns the changes that a command has just made. They come from the machine, so they include those of scripts,
  /// and none of a command that failed.
  static func all(of applied: AppliedCommand<KeyValueCommand, KeyValueOutcome>, in machine: KeyValueMachine)
    -> [Self]
  {
    var (command, user) = (applied.command, Bytes?.none)
    if case .by(let login, let inner) = command { (command, user) = (inner, login.user) }
    func other(_ name: String, _ subject: Bytes) -> Self {
      Self(context: applied.context, user: user, command: name, subject: .other(subject))
    }
    var (changes, infos) = ([Self](), [CommandInfo]())
    switch (command, applied.outcome) {
    case (.users(let list), .made):
      changes = list.map { other($0.user == nil ? "deluser" : "setuser", $0.name) }
    case (.run(let calls, _), .replies(let replies)):
      infos = calls.compactMap(\.info)
      for (call, reply) in zip(calls.answered, replies) where call.isReserved && reply == .ok {
        changes += call.changedSettings.map { other("config", Bytes($0.name.utf8)) }
      }
    default: break
    }
    guard case .changed(let events?, _) = machine.read(.changed(from: applied.revision)) else {
      return changes
    }
    let script = infos.first(where: \.isScript)?.name
    let names = script == nil ? [] : Set(infos.map(\.name))
    for event in events {
      let (name, isExpiry) = (Self.name(of: event), Cause(event) == .expiry)
      let subject: Subject =
        event.content == .cleared
        ? .keys(namespace: event.namespace) : .key(event.key, namespace: event.namespace ?? [])
      changes.append(
        Self(
          context: applied.context, user: isExpiry ? nil : user, command: name,
          script: isExpiry || names.contains(name) ? nil : script, subject: subject, cause: Cause(event)))
    }
    linkMoves(in: &changes, hasSetMoves: script != nil || infos.contains { $0.name == "smove" })
    return changes
  }

  /// Finds the commands that have moved data. Each has made two changes in a row.
  private static func linkMoves(in changes: inout [Self], hasSetMoves: Bool) {
    var places = changes.indices.filter { changes[$0].cause == .client }[...]
    while let first = places.popFirst(), let second = places.first {
      switch (changes[first].command, changes[second].command) {
      case ("rename", "rename"), ("renamenx", "renamenx"), ("move", "move"):
        changes[first].source = changes[second].subject
      case ("srem", "sadd") where hasSetMoves, ("lmove", _): changes[second].source = changes[first].subject
      default: continue
      }
      places.removeFirst()
    }
  }

  private static func name(of event: KeyEvent) -> String {
    if event.content == .expired { return "expired" }
    if event.command.isEmpty { return event.content == .deleted ? "delete" : "put" }
    return String(event.command.prefix { $0 != "|" })
  }

  private var time: String { CalendarTime.text(milliseconds: context.timeOfDay) }

  static let heading = row(["TIME", "REVISION", "USER", "COMMAND", "NAMESPACE", "KEY"])

  private static func row(_ cells: [String]) -> String {
    zip(cells, [24, 14, 8, 10, 9, 0]).map { $0 + String(repeating: " ", count: max($1 - $0.count, 0)) }
      .joined(separator: "  ")
  }

  var text: String {
    let place: [String] =
      switch subject {
      case .key(let key, let namespace): [namespace.legibleWord, key.legibleWord]
      case .keys(let namespace): [namespace.map(\.legibleWord) ?? "(all)", "(all keys)"]
      case .other(let name): ["-", name.legibleWord]
      }
    let name = script.map { "\($0):\(command)" } ?? command
    return Self.row([time, "\(context.revision)", author.map(\.legibleWord) ?? "-", name] + place)
  }

  var json: String {
    var fields: [String: any JSONConvertible] = [
      "time": time, "revision": context.revision, "user": JSONValue(name: user), "command": command,
      "script": script.json,
    ]
    switch subject {
    case .key(let key, let namespace):
      (fields["namespace"], fields["key"]) = (JSONValue(name: namespace), JSONValue(name: key))
    case .keys(let namespace):
      (fields["namespace"], fields["key"]) = (JSONValue(name: namespace), JSONValue.null)
    case .other(let name): fields["name"] = JSONValue(name: name)
    }
    return JSONLine.text(fields)
  }
}
