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
