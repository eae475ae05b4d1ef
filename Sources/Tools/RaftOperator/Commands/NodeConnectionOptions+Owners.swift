import RaftJSON
import RaftServer

extension NodeConnectionOptions {
  /// Whether requests carry a password, or may carry a certificate.
  static var mayLogIn: Bool { PasswordInput.login != nil || NodeTLSSettings.context != nil }

  /// Returns the words for the namespace of a forbidden request. For a team's users, `default` stands for their own.
  func nameInRefusal(of namespace: String) -> String {
    guard namespace == "default", let owned = try? ownedNamespace() else {
      return "--namespace \(namespace.debugDescription)"
    }
    return "your namespace \(owned.debugDescription)"
  }

  /// Throws if a name stands for two namespaces. A command that takes the number of a database calls this first.
  ///
  /// The JSON protocol takes names literally, so its clients can have keys under `0`, while database 0 is `default`.
  package func checkIsUnambiguous(_ namespace: String?) throws(NodeError) {
    guard namespace == "0", try ownedNamespace() == nil else { return }
    // A cursor is the first name in hexadecimal.
    var request = NodeRequest("namespaces", [("cursor", "30")])
    request.add("limit", 1)
    do throws(NodeError) {
      guard try ask(request)["data"]?.elements?.first?.string == "0" else { return }
    } catch {
      // No user can be confined to the name `0`, so for such a login it means only the database.
      guard case .refused(let failure) = error, failure.code == "forbidden" else { throw error }
      return
    }
    throw .senseless(
      "the name 0 is ambiguous, because JSON clients have stored keys in a namespace of that name; nothing was changed. "
        + "For database 0, write default. For those keys, use raftnode scan --namespace 0, and remove them with "
        + "raftnode delete --prefix --all '' --namespace 0")
  }

  /// Returns the namespace that the login owns; nil for any other login.
  func ownedNamespace() throws(NodeError) -> String? {
    guard Self.mayLogIn else { return nil }
    do throws(NodeError) {
      let reply = try ask(NodeRequest("user", [("action", "whoami")]))
      return reply.fields["data"]?.objects?.first?["owner_of"]?.string
    } catch {
      // A refusal comes again with the next request, in words that fit it.
      guard case .refused(let failure) = error, failure.code != "wrong_password" else { throw error }
      return nil
    }
  }
}
