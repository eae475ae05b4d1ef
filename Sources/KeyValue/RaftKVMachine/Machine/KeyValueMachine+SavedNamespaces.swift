import RaftCore
import RaftStore

// What belongs to namespaces besides their keys, for operators who read a machine that was rebuilt from a backup.

extension KeyValueMachine {
  package var savedUsers: UserTable { users }

  /// The settings of namespaces. Some of those that are listed have none.
  package var savedNamespaceSettings: [(namespace: Bytes, settings: NamespaceSettings)] {
    keyspace.namespaces.records.map { ($0.name, $0.settings) }
  }

  /// Visits the libraries of one namespace, or of all. The shared ones aren't among them.
  package func visitLibraries(
    of only: Bytes?, _ visit: (_ namespace: Bytes, _ name: Bytes, _ code: Bytes) -> Void
  ) {
    let namespaces = only.map { [$0] } ?? CodeScope.namespacesWithFunctions(limit: .max, in: keyspace.backend)
    for namespace in namespaces {
      for library in StoredFunctions(CodeScope(namespace: namespace)).contents(in: keyspace.backend) {
        visit(namespace, library.name, library.text)
      }
    }
  }

  /// Returns the functions that the latest command could change with a login.
  package func functionScope(of login: Login) -> CodeScope {
    CodeScope(
      namespace: keyspace.rules.scopesNamespaces ? users.userPermissions(of: login).soleNamespace : nil)
  }
}

extension KeyValueCommand {
  /// The request about a whole namespace that the command carries.
  package var namespaceOperation: NamespaceOperation? {
    guard case .run(let calls, _) = self, calls.count == 1,
      case .namespace(let operation)? = InternalOperationCall(calls[0])
    else { return nil }
    return operation
  }
}
