import RaftCore
import RaftJSON
import RaftKVMachine
import RaftText

/// The rule for the name `0`. The JSON protocol takes names literally, so its clients can have keys under `0`, while database 0 is
/// `default`. Whatever takes the number of a database refuses that name if the data to which it refers has such keys.
package enum NamespaceZero {
  /// The data to which a name refers.
  package enum Place { case cluster, backup }

  package static let name = "0"
  /// The query for ``hasKeys(in:)``.
  package static var query: KeyValueQuery { .namespacePage(from: Bytes(name.utf8), limit: 1) }

  package static func hasKeys(in answer: KeyValueAnswer) -> Bool {
    guard case .namespacePage(let page) = answer else { return false }
    return page.names.first == Bytes(name.utf8)
  }

  package static func refusal(in place: Place) -> NodeError {
    let (holder, way) =
      switch place {
      case .cluster:
        (
          "the cluster",
          "use raftnode scan --namespace 0, and remove them with raftnode delete --prefix --all '' --namespace 0"
        )
      case .backup: ("the backup or its log archive", "leave out --namespace, and choose them with --match")
      }
    return .senseless(
      "the name 0 is ambiguous, because \(holder) has keys that JSON clients have stored in a namespace of that name. "
        + "For database 0, write default. For those keys, \(way)")
  }
}

extension NodeConnectionOptions {
  /// Throws if a name stands for two namespaces of the cluster.
  package func checkIsUnambiguous(_ namespace: String?) throws(NodeError) {
    guard namespace == NamespaceZero.name, try ownedNamespace() == nil else { return }
    var request = NodeRequest("namespaces", [("cursor", Bytes(NamespaceZero.name.utf8).hexadecimalText)])
    request.add("limit", 1)
    do throws(NodeError) {
      guard try ask(request)["data"]?.elements?.first?.string == NamespaceZero.name else { return }
    } catch {
      // No user can be confined to the name `0`, so for such a login it means only the database.
      guard case .refused(let failure) = error, failure.code == "forbidden" else { throw error }
      return
    }
    throw NamespaceZero.refusal(in: .cluster)
  }
}
