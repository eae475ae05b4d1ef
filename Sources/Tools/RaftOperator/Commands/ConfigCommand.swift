import ArgumentParser
import RaftCore
import RaftJSON
import RaftKVMachine
import RaftKVSupport
import RaftProcess
import RaftServer
import RaftSystem
import RaftText

/// Shows and changes the settings of the cluster and of namespaces.
struct ConfigCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "config", abstract: "Show and change the settings of the whole cluster, or of a namespace.",
    discussion:
      "The settings are \(names.joined(separator: ", ")). They are stored with the data, and apply to all nodes. "
      + "A namespace can have its own \(TextFormatting.list(NamespaceOption.ownNames)).",
    subcommands: [Get.self, Set.self, Reset.self], defaultSubcommand: Get.self)

  private static let names = ClusterSetting.allCases.map(\.name)

  /// Returns a value as people read it. Nodes give sizes in bytes.
  static func words(_ text: String, of setting: ClusterSetting) -> String {
    guard case .bytes = setting.kind, let bytes = Int(text) else { return text }
    return QuantityParser.text(bytes: bytes)
  }

  struct Get: OperatorCommand {
    static let configuration = CommandConfiguration(abstract: "Show one setting, or all of them.")

    @OptionGroup var node: NodeConnectionOptions
    @OptionGroup var scope: NamespaceOption
    @Argument(help: "The name of the setting. (default: all)", completion: .list(names)) var name: String?

    func validate() throws { if let name, !scope.dependsOnLogin { _ = try scope.setting(named: name) } }

    func perform() throws {
      let scope = try scope.resolved(at: node)
      let reply = try scope.read(from: node)
      func value(_ setting: ClusterSetting) -> String {
        words(reply.fields["data"]?[setting.name]?.string ?? setting.text(of: setting.standard), of: setting)
      }
      if let chosen = try name.map(scope.setting) { return node.show(reply, value(chosen)) }
      let own = reply["own"]?.elements?.compactMap(\.string)
      let rows = scope.settings.map { setting in
        let source = own.map { $0.contains(setting.name) ? "namespace" : "cluster" }
        return [
          setting.name, value(setting), source ?? words(setting.text(of: setting.standard), of: setting),
        ]
      }
      node.show(reply, TextTable(["SETTING", "VALUE", own == nil ? "DEFAULT" : "SET FOR"], rows).text)
    }
  }

  struct Set: OperatorCommand {
    static let configuration = CommandConfiguration(abstract: "Change a setting on all nodes.")

    @OptionGroup var node: NodeConnectionOptions
    @OptionGroup var scope: NamespaceOption
    @Argument(help: "The name of the setting.", completion: .list(names)) var name: String
    @Argument(help: "The new value, such as 50ms, 2GB or allkeys-lru.") var value: String
    @Flag(
      help: "Raise a namespace's maxmemory even if all limits then exceed the capacity, and reserve nothing.")
    var force = false
    @OptionGroup var confirmation: ConfirmationPrompt

    func validate() throws { if !scope.dependsOnLogin { _ = try scope.change(of: name, to: value) } }

    func perform() throws {
      let scope = try scope.resolved(at: node)
      let change = try scope.change(of: name, to: value)
      let (setting, text) = (change.setting, change.setting.text(of: change.number))
      let current = scope.namespace == nil ? nil : try scope.read(from: node)
      try MaxmemoryChangePreview.confirm([(setting, text)], of: scope.name, at: node, with: confirmation)
      if setting == .keepVersions {
        try scope.confirm(keeping: change.number, after: current, with: confirmation)
      }
      let reply =
        scope.namespace == nil
        ? try node.ask(NodeRequest("config", [("name", setting.name), ("value", text)]))
        : try scope.write([(setting, text)], isForced: force, to: node)
      node.show(
        reply, "\(setting.name)\(scope.suffix) is now \(text.isEmpty ? "empty" : words(text, of: setting))")
      if let number = scope.name.flatMap({ Int($0) }),
        let count = current?.fields["data"]?[ClusterSetting.databases.name]?.string.flatMap({ Int($0) }),
        number >= count, number < NumberedDatabases.countMax
      {
        StandardError.write(
          "raftnode: before Redis clients can select it, run raftnode config set databases \(number + 1)")
      }
    }
  }

  struct Reset: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Let a namespace follow the cluster's settings again.")

    @OptionGroup var node: NodeConnectionOptions
    @OptionGroup var scope: NamespaceOption
    @Argument(help: "The name of the setting. (default: all)", completion: .list(NamespaceOption.ownNames))
    var name: String?
    @OptionGroup var confirmation: ConfirmationPrompt

    func validate() throws { if !scope.dependsOnLogin { _ = try scope.settingsToReset(name) } }

    func perform() throws {
      let scope = try scope.resolved(at: node)
      let settings = try scope.settingsToReset(name)
      let current = try scope.read(from: node)
      let own = current["own"]?.elements ?? []
      let changes = settings.map { ($0, String?.none) }
      if settings.contains(.keepVersions) {
        try scope.confirm(keeping: 0, after: current, with: confirmation)
      }
      try MaxmemoryChangePreview.confirm(changes, of: scope.name, at: node, with: confirmation)
      let reply = try scope.write(changes, to: node)
      let subject =
        settings.count == 1 ? "\(settings[0].name)\(scope.suffix) is" : "all settings\(scope.suffix) are"
      let hadAny = own.contains { name in settings.contains { $0.name == name.string } }
      node.show(reply, "\(subject) \(hadAny ? "now" : "already") the cluster's")
    }
  }
}
