import ArgumentParser
import RaftCore
import RaftJSON
import RaftKVMachine
import RaftKVSupport
import RaftProcess
import RaftServer
import RaftSystem
import RaftText

/// The option that chooses a namespace instead of the cluster.
package struct NamespaceOption: ParsableArguments {
  /// The settings that a namespace can have for itself.
  static let ownNames = NamespaceSettings.supported.map(\.name)

  @Option(
    name: .shortAndLong, help: "The namespace, or the number of a database. (default: the whole cluster)")
  package var namespace: String?

  package init() {}

  package func validate() throws {
    guard let namespace, !NamespaceName.isValid(namespace) else { return }
    throw ValidationError("--namespace \(NamespaceName.requirement)")
  }

  /// Whether only a node can say which namespace is meant, because the login may be an owner's.
  var dependsOnLogin: Bool { namespace == nil && NodeConnectionOptions.mayLogIn }

  /// Returns the option with the namespace of an owner in place of the cluster.
  func resolved(at node: NodeConnectionOptions) throws(NodeError) -> NamespaceOption {
    try node.checkIsUnambiguous(namespace)
    var scope = self
    if dependsOnLogin { scope.namespace = try node.ownedNamespace() }
    return scope
  }

  /// The name as nodes store it.
  package var name: String? { namespace == "0" ? "default" : namespace }
  /// The words that follow a setting in messages.
  var suffix: String { name.map { " of namespace \(Bytes($0.utf8).legibleWord)" } ?? "" }
  var settings: [ClusterSetting] {
    namespace == nil ? ClusterSetting.ofCluster : NamespaceSettings.supported
  }

  func setting(named name: String) throws(ValidationError) -> ClusterSetting {
    guard let setting = ClusterSetting(named: name.lowercased()) else {
      if let refusal = RedisConfDirectiveAdvice.refusal(of: name) { throw ValidationError(refusal) }
      throw ValidationError(
        "there is no setting '\(name)'; the settings are \(settings.map(\.name).joined(separator: ", "))")
    }
    guard settings.contains(setting) else {
      guard namespace != nil else {
        throw ValidationError("\(setting.name) is a setting of a namespace; add --namespace NAME")
      }
      throw ValidationError(
        "\(setting.name) is a setting of the whole cluster; a namespace can have its own \(TextFormatting.list(Self.ownNames))"
      )
    }
    return setting
  }

  package func change(of name: String, to value: String) throws(ValidationError) -> SettingChange {
    let setting = try setting(named: name)
    do throws(UsageError) {
      return SettingChange(setting, to: try setting.number(typed: value))
    } catch {
      let hint = setting == .dataLimit && !value.contains(where: \.isNumber) ? "; 0 means no limit" : ""
      throw ValidationError("\(setting.name) is '\(value)'; \(error)\(hint)")
    }
  }

  /// Returns the settings as they apply here.
  func read(from node: NodeConnectionOptions) throws -> NodeReply {
    try node.ask(NodeRequest("config", [("namespace", name)]))
  }

  /// Asks at a terminal before the namespace keeps fewer versions than in its current settings.
  func confirm(keeping count: Int, after current: NodeReply?, with confirmation: ConfirmationPrompt) throws {
    let text = current?.fields["data"]?[ClusterSetting.keepVersions.name]?.string
    guard confirmation.isNeeded, let former = text.flatMap({ Int($0) }), count < former else { return }
    let lost =
      count == 0
      ? "all versions of the keys" : "all but the last \(TextFormatting.count(count, "version")) of each key"
    try confirmation.ask("This removes \(lost)\(suffix).")
  }

  /// Changes settings of the namespace.
  func write(_ values: [(ClusterSetting, String?)], isForced: Bool = false, to node: NodeConnectionOptions)
    throws -> NodeReply
  {
    var request = NodeRequest("config", [("namespace", name)])
    request.add("value", JSONValue.object(values.map { JSONValue.Member($0.name, $1.json) }))
    if isForced { request.add("force", true) }
    return try node.ask(request)
  }

  /// Returns one setting of the namespace, or all for nil.
  package func settingsToReset(_ name: String?) throws(ValidationError) -> [ClusterSetting] {
    guard namespace != nil else {
      throw ValidationError(
        "config reset needs --namespace; to change a setting of the cluster, use config set")
    }
    guard let name else { return settings }
    return [try setting(named: name)]
  }
}
