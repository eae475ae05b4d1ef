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
