import RaftCore
import RaftKVSupport
import RaftServer
import RaftText
import RaftTransport

/// Serves the console and its figures. A user who is confined to namespaces gets nothing about others, or about the whole cluster.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class KeyValueStatusEndpoints: @unchecked Sendable {
  /// Whether viewers see the keys of slow commands without a password or a certificate.
  var showsKeysToAll = false
  private let context: SharedClientState
  private let slowLog: (_ ownedNamespace: Bytes?) -> SlowLog

  /// - Parameter slowLog: Returns the slow log of a namespace's owners, or that of the node.
  init(_ context: SharedClientState, slowLog: @escaping (_ ownedNamespace: Bytes?) -> SlowLog) {
    (self.context, self.slowLog) = (context, slowLog)
  }

  func answer(
    _ request: HTTPRequest, for viewer: StatusPageViewer, of replica: KeyValueReplica,
    then send: @escaping (HTTPResponse) -> Void
  ) {
    let scope = ConsoleScope(viewer, among: context.access.source?.users() ?? UserTable())
    // Without INFO, the console still has the keys.
    let opensConsole = viewer.seesFigures || viewer.obstacleToKeys == nil
    switch request.path {
    case "/" where opensConsole: send(replica.page(at: request.path))
    case "/activity" where opensConsole: send(HTTPResponse(activity(of: replica, in: scope)))
    case "/namespaces" where viewer.seesFigures: namespaces(of: replica, for: viewer, then: send)
    case "/users" where viewer.seesFigures: send(users(in: scope))
    case "/settings" where viewer.seesFigures: send(settings(of: replica, in: scope))
    case "/charts" where scope.namespaces != nil:
      send(HTTPResponse(.forbidden, "this shows the whole cluster, and this user is confined to namespaces"))
    default: send(viewer.refusalOfCluster ?? replica.page(at: request.path))
    }
  }

  // MARK: - Activity

  private func activity(of replica: KeyValueReplica, in scope: ConsoleScope) -> JSONValue {
    let (viewer, permissions) = (scope.viewer, scope.viewer.userPermissions)
    var fields: [String: any JSONConvertible] = [
      "now": replica.loop.wallMilliseconds, "name": replica.clusterName.json,
    ]
    if scope.seesCluster {
      fields = replica.activityFields(withNames: permissions.isAdministrator)
      if let figures = replica.knownFigures {
        fields["counts"] = JSONValue([
          "keys": figures.keys, "expired": figures.expired, "evicted": figures.evicted,
          "hits": context.statistics.hits, "misses": context.statistics.misses,
        ])
      }
    }
    // `/readyz` tells this to everybody.
    fields["unready"] = replica.unreadyReason.json
    fields["viewer"] = JSONValue([
      "user": viewer.isProven ? viewer.login.user.legible(upTo: 64).json : JSONValue.null,
      "can_log_in": !viewer.isProven && context.access.knownUsers.isTouched,
      "no_keys": viewer.obstacleToKeys.json, "namespaces": (scope.namespaces?.map(Self.name)).json,
      "sees_figures": viewer.seesFigures, "sees_users": scope.sees("acl|list"),
      "may_run": ["set", "del", "hset", "hdel", "pexpire"].filter(permissions.allows),
    ])
    if scope.sees("slowlog|get") { fields["slow"] = slowCommands(in: scope) }
    if scope.sees("client|list") { fields["clients"] = clients(in: scope, at: replica.loop.milliseconds) }
    return JSONValue(fields)
  }

  private func slowCommands(in scope: ConsoleScope) -> [JSONValue] {
    var entries = slowLog(nil).entries.filter { scope.includes($0) }
    // The commands of other teams can't displace those in the owners' own log.
    if let owned = scope.viewer.userPermissions.ownedNamespace {
      entries.removeAll { scope.users[$0.login.user]?.user.ownedNamespace != nil }
      entries = (slowLog(owned).entries + entries).sorted { $0.seconds > $1.seconds }
    }
    return entries.prefix(10).map { entry in
      let words = entry.request.prefix(scope.seesFirstArgument(of: entry) ? 2 : 1)
      return JSONValue([
        "time": entry.seconds &* 1_000, "us": entry.microseconds, "client": entry.client,
        "command": words.map { $0.legible(upTo: 96) }.joined(separator: " ")
          + (entry.request.count > words.count ? " …" : ""),
      ])
    }
  }

  private func clients(in scope: ConsoleScope, at now: UInt64) -> [JSONValue] {
    let all = context.census.busiest(in: context.memory, at: now)
    return all.lazy.filter { scope.includes(userNamed: $0.key.user) }.prefix(10).map { client, share in
      JSONValue([
        "host": client.host, "user": client.user.legible(upTo: 64), "name": client.name.legible(upTo: 64),
        "connections": share.connections, "rate": JSONValue.number("\(share.commandsPerSecond)"),
      ])
    }
  }

  // MARK: - Namespaces, users and settings

  private func namespaces(
    of replica: KeyValueReplica, for viewer: StatusPageViewer, then send: @escaping (HTTPResponse) -> Void
  ) {
    guard viewer.userPermissions.allows("dbsize") else {
      return send(HTTPResponse(.forbidden, "This needs permission to run DBSIZE."))
    }
    let report = context.namespaces
    report.refresh(on: replica, age: 5_000, timeout: 3_000) {
      guard report.hasMeasured else { return send(Self.noData) }
      let rows = report.rows(for: viewer.userPermissions, of: replica)
      send(
        HTTPResponse(
          JSONValue([
            "namespaces": rows.map { $0.json(named: Self.name($0.name).json) },
            "more": report.isIncomplete && !viewer.userPermissions.isConfined,
          ])))
    }
  }

  private func users(in scope: ConsoleScope) -> HTTPResponse {
    guard scope.sees("acl|list") else {
      return HTTPResponse(.forbidden, "This needs permission to run ACL LIST.")
    }
    let permissions = scope.viewer.userPermissions
    let seesRules = permissions.ownedNamespace != nil || permissions.allows("acl|list")
    let listed = scope.users.listed(for: scope.viewer.login)
    let rows = listed.filter { scope.includes(userNamed: $0.name) }.map { user in
      // Beside an admin, a client without a login has fewer permissions than the rules of `default` say.
      let guest = user.name == User.defaultName ? scope.users.entry(for: .anonymous) : nil
      let allowed = (guest ?? scope.users[user.name])?.userPermissions ?? .beforeLogin
      return JSONValue([
        "name": Self.name(user.name), "on": user.isOn, "needs_password": !user.hasNoPassword,
        "role": Self.role(with: allowed),
        "namespaces": (allowed.isConfined ? user.databases.map(Self.name) : nil).json,
        "rules": (seesRules ? user.ruleText.legible(upTo: 4_096) : nil).json,
      ])
    }
    return HTTPResponse(JSONValue(["users": rows]))
  }

  /// Returns the role of `raftnode user add` that comes closest to some permissions.
  private static func role(with permissions: UserPermissions) -> String {
    if permissions.ownedNamespace != nil { return "owner" }
    let roles = [("acl|setuser", "admin"), ("set", "write"), ("get", "read"), ("info", "monitor")]
    return roles.first { permissions.allows($0.0) }?.1 ?? "other"
  }

  private func settings(of replica: KeyValueReplica, in scope: ConsoleScope) -> HTTPResponse {
    guard let figures = replica.knownFigures else { return Self.noData }
    func rows(_ known: [ClusterSetting], in settings: ClusterSettings) -> [JSONValue] {
      known.map {
        JSONValue([
          "name": $0.name, "value": $0.text(of: settings[$0]), "default": $0.text(of: $0.standard),
          "own": settings.isOwn($0),
        ])
      }
    }
    let names =
      scope.namespaces
      ?? figures.namespaces.filter { !$0.settings.isEmpty }.map(\.name).filter {
        scope.viewer.userPermissions.allows(namespace: $0)
      }
    let own = Dictionary(figures.namespaces.map { ($0.name, $0.settings) }) { first, _ in first }
    let namespaces = names.map { name in
      let settings = figures.settings.overridden(by: own[name] ?? NamespaceSettings())
      return JSONValue(["name": Self.name(name), "settings": rows(NamespaceSettings.supported, in: settings)])
    }
    let cluster = scope.seesCluster ? rows(ClusterSetting.ofCluster, in: figures.settings) : nil
    return HTTPResponse(JSONValue(["cluster": cluster.json, "namespaces": namespaces]))
  }

  private static var noData: HTTPResponse {
    HTTPResponse(.unavailable, "The node has not measured its data yet.")
  }

  private static func name(_ bytes: Bytes) -> String { bytes.legible(upTo: NamespaceSettings.nameBytesMax) }
}
