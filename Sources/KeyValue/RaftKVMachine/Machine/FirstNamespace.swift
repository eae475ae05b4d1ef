import RaftCore

// The namespace whose limits and whose turn a request takes. It is empty for one without keys.

extension KeyValueCommand {
  package var firstNamespace: Bytes {
    switch self {
    case .put(let namespace, _, _), .delete(let namespace, _): namespace
    case .run(let calls, _): calls.firstNamespace
    case .change(let changes): changes.first?.namespace ?? []
    case .by(_, let command): command.firstNamespace
    case .tick, .users, .backup: []
    }
  }

  /// Returns the first few of its namespaces.
  func namespaces(limit: Int) -> [Bytes] {
    var names: [Bytes] = []
    func add(_ name: Bytes) { if names.count < limit, !names.contains(name) { names.append(name) } }
    switch self {
    case .put(let namespace, _, _), .delete(let namespace, _): add(namespace)
    case .run(let calls, _): for call in calls where !call.isReserved { add(call.namespace) }
    case .change(let changes): for change in changes { add(change.namespace) }
    case .by(_, let command): return command.namespaces(limit: limit)
    case .tick, .users, .backup: break
    }
    return names
  }
}

extension KeyValueQuery {
  package var firstNamespace: Bytes {
    switch self {
    case .get(let namespace, _), .lookup(let namespace, _): namespace
    case .run(let calls): calls.firstNamespace
    case .page(let page): page.namespace
    case .by(_, let query): query.firstNamespace
    default: []
    }
  }
}

extension [KeyValueCall] {
  package var firstNamespace: Bytes { first { !$0.isReserved }?.namespace ?? [] }
}
