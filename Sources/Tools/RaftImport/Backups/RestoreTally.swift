import RaftCore
import RaftKVClient
import RaftOperator
import RaftReplica
import RaftText

/// The results of an import from a backup, or of an undo.
struct RestoreTally {
  enum Action: String { case create, replace, remove, expired }

  enum Outcome {
    case changed(Action)
    case equal
    /// Another client has written the key since the accident, or it has the only copy of moved data.
    case leftAlone
    case refused(String)
  }

  typealias ItemOutcome = (item: NamespaceItem, outcome: Outcome)

  private typealias Listed = (
    namespace: Bytes, key: Bytes, change: UndoExemptWrite?, origin: KeyStateToRestore.NamespaceAndKey?,
    dependency: KeyStateToRestore.NamespaceAndKey?
  )

  let isDryRun: Bool
  let isUndo: Bool
  private(set) var (changed, unchanged, failed) = (0, 0, 0)
  /// The number of keys of locks and registrations, which no import changes.
  private(set) var leases = 0
  private var actions: [Action: Int] = [:]
  /// The number of keys that differ, in each namespace.
  private var namespaces: [Bytes: Int] = [:]
  private var examples: [(action: Action, namespace: Bytes, key: Bytes)] = []
  private var leftAlone: [Listed] = []
  /// The keys that went back only to another client's change.
  private var partly: [Listed] = []
  /// The keys that an undo hasn't given their former values.
  private(set) var unrestored: [KeyStateToRestore.NamespaceAndKey] = []
  /// The outcomes for the settings, libraries and users of namespaces; nil unless the import includes any kind of them.
  var items: [ItemOutcome]?

  init(isDryRun: Bool, isUndo: Bool) { (self.isDryRun, self.isUndo) = (isDryRun, isUndo) }

  /// The number of keys that an undo has left alone, or has undone only partly.
  var conflictCount: Int { leftAlone.count + partly.count }

  var changedItems: [NamespaceItem] { chosenItems { if case .changed = $0 { true } else { false } } }
  var itemsLeftAlone: [NamespaceItem] { chosenItems { if case .leftAlone = $0 { true } else { false } } }
  /// The number of keys and items that the cluster has refused.
  var refusedCount: Int { failed + chosenItems { if case .refused = $0 { true } else { false } }.count }

  private func chosenItems(where isWanted: (Outcome) -> Bool) -> [NamespaceItem] {
    (items ?? []).filter { isWanted($0.outcome) }.map(\.item)
  }

  subscript(action: Action) -> Int { actions[action] ?? 0 }

  mutating func note(_ action: Action, _ key: KeyStateToRestore) {
    actions[action, default: 0] += 1
    if self[action] <= 5 { examples.append((action, key.namespace, key.name)) }
  }

  mutating func countLease() { leases += 1 }

  mutating func count(_ key: KeyStateToRestore, as outcome: Outcome) {
    switch outcome {
    case .changed(let action):
      changed += 1
      namespaces[key.namespace, default: 0] += 1
      note(action, key)
    case .equal: unchanged += 1
    case .leftAlone:
      if key.value != nil { unrestored.append(key.id) }
      return leftAlone.append((key.namespace, key.name, key.later, key.origin, key.dependency))
    case .refused:
      if isUndo, key.value != nil { unrestored.append(key.id) }
      failed += 1
      return
    }
    if key.earlier != nil { partly.append((key.namespace, key.name, key.earlier, nil, nil)) }
  }

  /// The numbers for the question before the import.
  var forecast: String {
    let counts = [Action.replace, .create, .remove].filter { self[$0] > 0 }
      .map { "\($0.rawValue)s \(TextFormatting.count(self[$0], "key"))" }
    let restored = changedItems.isEmpty ? [] : ["restores \(NamespaceItem.count(changedItems))"]
    return TextFormatting.list(
      counts + (leftAlone.isEmpty ? [] : ["leaves \(leftAlone.count) alone"]) + restored)
  }

  var json: String {
    func list(_ keys: [Listed]) -> [JSONValue] {
      keys.map {
        JSONValue([
          "namespace": JSONValue(name: $0.namespace), "key": JSONValue(name: $0.key),
          "revision": ($0.change?.revision).json, "user": JSONValue(name: $0.change?.user),
          "moved_from": JSONValue(name: $0.origin?.name), "depends_on": JSONValue(name: $0.dependency?.name),
        ])
      }
    }
    let examples = examples.map {
      JSONValue([
        "namespace": JSONValue(name: $0.namespace), "key": JSONValue(name: $0.key),
        "action": $0.action.rawValue,
      ])
    }
    var fields: [String: any JSONConvertible] = [
      "keys": changed, "unchanged": unchanged, "expired": self[.expired], "not_imported": refusedCount,
      "dry_run": isDryRun, "examples": examples,
    ]
    if isUndo {
      fields["removed"] = self[.remove]
      fields["left_alone"] = list(leftAlone)
      fields["partly_undone"] = list(partly)
    }
    if let items { fields["included"] = items.map { Self.json($0.item, $0.outcome) } }
    return JSONLine.text(fields)
  }

  private static func json(_ item: NamespaceItem, _ outcome: Outcome) -> JSONValue {
    let result =
      switch outcome {
      case .changed(let action): action.rawValue
      case .equal: "equal"
      case .leftAlone: "left_alone"
      case .refused: "not_imported"
      }
    return JSONValue(inOrder: [
      "kind": item.kind.noun, "namespace": JSONValue(name: item.namespace),
      "name": JSONValue(name: item.name),
      "action": result,
    ])
  }

  private var itemLines: [String] {
    (items ?? []).compactMap { item, outcome in
      switch outcome {
      case .changed(.remove): "\(isDryRun ? "would remove" : "removed"): \(item.title)"
      case .changed: "\(isDryRun ? "would restore" : "restored"): \(item.title)"
      case .leftAlone: "left alone: \(item.title)"
      case .equal, .refused: nil
      }
    }
  }

  var text: String {
    var lines: [String] = []
    if isDryRun, !examples.isEmpty {
      let rows = examples.map { [$0.action.rawValue, $0.namespace.legibleWord, $0.key.legibleWord] }
      lines.append(TextTable(["FOR EXAMPLE", "NAMESPACE", "KEY"], rows).text)
      lines += namespaces.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map {
        "in \($0.key.legibleWord): \($0.value)"
      }
    }
    for (title, keys) in [("left alone", leftAlone), ("partly undone", partly)] {
      lines += keys.map { namespace, key, change, origin, dependency in
        let cause = change.map {
          "by \($0.user?.legibleWord ?? "default") at revision \($0.revision), with \($0.command.uppercased())"
        }
        let reason =
          origin.map {
            "has data moved from \($0.name.legibleWord) in \($0.namespace.legibleWord), which does not get it back"
          }
          ?? "changed \(cause ?? "since then")"
        let source = dependency.map { ", depending on \($0.name.legibleWord) in \($0.namespace.legibleWord)" }
        return "\(title): \(key.legibleWord) in \(namespace.legibleWord), \(reason)\(source ?? "")"
      }
    }
    if !leftAlone.isEmpty {
      lines.append(
        "The keys that are left alone may still be missing or damaged. To get one back, restore it with --before and "
          + "--match, and then repeat the later writes that raftnode history --all-writes lists.")
    }
    lines += itemLines
    let verb = isDryRun ? "would change" : isUndo ? "undone" : "imported"
    let details =
      isUndo
      ? " (\(changed - self[.remove]) brought back, \(self[.remove]) removed); left alone: \(leftAlone.count)"
      : ""
    lines.append(
      "\(verb): \(TextFormatting.count(changed, "key"))\(details); already equal: \(unchanged); "
        + "expired since then: \(self[.expired]); not imported: \(refusedCount)")
    return lines.joined(separator: "\n")
  }
}
