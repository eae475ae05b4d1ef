import RaftCore
import RaftKVClient
import RaftText

/// A setting, a library or a user that belongs to one namespace.
package struct NamespaceItem: Hashable {
  /// The kinds, in the order in which an import restores them.
  package enum Kind: String, CaseIterable {
    case settings, functions, users

    package var noun: String {
      switch self {
      case .settings: "setting"
      case .functions: "library"
      case .users: "user"
      }
    }
  }

  package let kind: Kind
  package let namespace: Bytes
  package let name: Bytes

  package var title: String { "the \(kind.noun) \(name.legibleWord) of \(namespace.legibleWord)" }

  /// Returns the items of one kind, in one namespace or in all. A value is a setting's text, a library's code, or an
  /// encoded user.
  package static func all(_ kind: Kind, of only: Bytes?, in machine: KeyValueMachine) -> [NamespaceItem:
    Bytes]
  {
    var items: [NamespaceItem: Bytes] = [:]
    func add(_ name: Bytes, of namespace: Bytes, _ value: Bytes) {
      guard only ?? namespace == namespace else { return }
      items[NamespaceItem(kind: kind, namespace: namespace, name: name)] = value
    }
    switch kind {
    case .settings:
      for (namespace, settings) in machine.savedNamespaceSettings {
        for setting in NamespaceSettings.supported {
          guard let number = settings[setting] else { continue }
          add(Bytes(setting.name.utf8), of: namespace, Bytes(setting.text(of: number).utf8))
        }
      }
    case .functions: machine.visitLibraries(of: only) { add($1, of: $0, $2) }
    case .users:
      for user in machine.savedUsers.all {
        if let namespace = user.soleNamespace { add(user.name, of: namespace, user.encoded()) }
      }
    }
    return items
  }

  /// `2 settings and 1 library`.
  package static func count(_ items: [NamespaceItem]) -> String {
    TextFormatting.list(
      Kind.allCases.compactMap { kind in
        let count = items.count { $0.kind == kind }
        return count == 0
          ? nil : TextFormatting.count(count, kind.noun, kind == .functions ? "libraries" : nil)
      })
  }
}

/// The state that an import gives to an item.
package struct NamespaceItemToRestore {
  package let item: NamespaceItem
  /// Nil to remove the item.
  package let value: Bytes?
  /// For an undo, the state in which the accident has left it. Only an item that is still in it changes.
  package var damaged: Bytes?
  /// Whether the log archive has a change of somebody else after the accident.
  package var isChangedSince = false

  package init(_ item: NamespaceItem, value: Bytes?) { (self.item, self.value) = (item, value) }
}
