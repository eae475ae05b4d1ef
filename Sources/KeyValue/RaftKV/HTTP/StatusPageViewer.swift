import RaftCore
import RaftServer

/// A client that may see the status page, with its permissions.
struct StatusPageViewer {
  let login: Login
  /// The permissions of its user; none while the node doesn't know the users.
  let userPermissions: UserPermissions
  /// Whether it has shown a password or a certificate. Counter-example to accepting any login: a user without a
  /// password, such as `default`, lets any web page log in.
  let isProven: Bool
  /// Whether the arguments of slow commands may reach it at all.
  let seesData: Bool

  /// Whether its user may run `INFO`, as every role may. While the node doesn't know the users, the operator must be able to
  /// see why.
  var seesFigures: Bool { userPermissions.needsLogin || userPermissions.allows("info") }

  /// The answer if it may not see the state of the whole cluster. An owner's `INFO` covers only its own namespace.
  var refusalOfCluster: HTTPResponse? {
    guard userPermissions.ownedNamespace == nil else {
      return HTTPResponse(
        .forbidden, "this shows all namespaces, so an owner may not see it; use the role monitor")
    }
    return seesFigures ? nil : HTTPResponse(.forbidden, "this user may not run INFO")
  }

  /// The reason why it can't browse keys; nil if it can.
  var obstacleToKeys: String? {
    guard !userPermissions.needsLogin else { return "The node has not loaded the users yet." }
    return userPermissions.allows("scan") && userPermissions.allows("get")
      ? nil : "To browse keys, a user needs permission to run SCAN and GET, as in the role read."
  }
}
