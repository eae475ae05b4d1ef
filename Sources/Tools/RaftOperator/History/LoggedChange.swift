import RaftBackup
import RaftCore
import RaftKVClient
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
    /// A library of functions, or all of them. Shared ones have no namespace.
    case library(Bytes?, namespace: Bytes?)
    /// All that a namespace has besides its keys.
    case belongings(namespace: Bytes)
  }

  enum Cause {
    case client, expiry, eviction
    /// A published message, which changes no key.
    case message

    init(_ event: KeyEvent) {
      self =
        switch (event.content, event.command) {
        case (.published, _): .message
        case (.expired, _), (_, "hexpired"): .expiry
        case (_, EvictionBatch.eventName): .eviction
        default: .client
        }
    }
  }

  let context: ApplyContext
  let user: Bytes?
  let command: String
  /// The command of the script that made the change, if one did.
  var script: String?
  /// The command that the client or its script has called. It can differ from ``command``, as `lmove` does from `rpush`.
  var caller: String?
  let subject: Subject
  var cause = Cause.client
  /// The key from which the command has moved a value or an element to this one.
  var source: Subject?
  /// Whether the write has failed, or has found nothing to change.
  var isNoOp = false

  /// The user, also for a client without a login; nil if the cluster has made the change by itself.
  var author: Bytes? { cause == .expiry || cause == .eviction ? nil : user ?? User.defaultName }

  /// The key; nil if the change isn't that of one key.
  var key: KeyStateToRestore.NamespaceAndKey? {
    guard case .key(let name, let namespace) = subject else { return nil }
    return KeyStateToRestore.NamespaceAndKey(namespace: namespace, name: name)
  }

  /// The kinds of a namespace's items that it may have changed.
  var itemKinds: [NamespaceItem.Kind] {
    switch subject {
    case .key, .keys: []
    case .other: command == "config" ? [.settings] : [.users]
    case .library: [.functions]
    case .belongings: NamespaceItem.Kind.allCases
    }
  }

  /// Whether its subject is known to belong to a single namespace.
  var isOfOneNamespace: Bool {
    switch subject {
    case .key, .belongings: true
    case .keys(let namespace), .library(_, let namespace): namespace != nil
    case .other: false
    }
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
      case .library(let name, let namespace):
        [namespace.map(\.legibleWord) ?? "-", name.map(\.legibleWord) ?? "(all libraries)"]
      case .belongings(let namespace): [namespace.legibleWord, "(users, settings and functions)"]
      }
    let name = script.map { "\($0):\(command)" } ?? command
    return Self.row([time, "\(context.revision)", author.map(\.legibleWord) ?? "-", name] + place)
      + (isNoOp ? "  (no change)" : "")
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
    case .library(let name, let namespace):
      (fields["namespace"], fields["name"]) = (JSONValue(name: namespace), JSONValue(name: name))
    case .belongings(let namespace):
      (fields["namespace"], fields["name"]) = (JSONValue(name: namespace), JSONValue.null)
    }
    if isNoOp { fields["no_op"] = true }
    return JSONLine.text(fields)
  }
}
