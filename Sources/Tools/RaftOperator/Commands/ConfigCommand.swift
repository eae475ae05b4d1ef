import ArgumentParser
import RaftJSON
import RaftKVMachine
import RaftProcess
import RaftServer

/// Shows and changes the settings of the cluster.
struct ConfigCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "config", abstract: "Show and change the settings of the whole cluster.",
    discussion:
      "The settings are \(names.joined(separator: ", ")). They are stored with the data, and apply to all nodes.",
    subcommands: [Get.self, Set.self], defaultSubcommand: Get.self)

  private static let names = ClusterSetting.allCases.map(\.name)

  private static func setting(named name: String) throws(ValidationError) -> ClusterSetting {
    guard let setting = ClusterSetting(named: name.lowercased()) else {
      throw ValidationError(
        "there is no setting '\(name)'; the settings are \(names.joined(separator: ", "))")
    }
    return setting
  }

  static func change(of name: String, to value: String) throws(ValidationError) -> SettingChange {
    let setting = try setting(named: name)
    do throws(UsageError) {
      return SettingChange(setting, to: try setting.number(typed: value))
    } catch {
      throw ValidationError("\(setting.name) is '\(value)'; \(error)")
    }
  }

  /// Returns a value as people read it. Nodes give sizes in bytes.
  static func words(_ text: String, of setting: ClusterSetting) -> String {
    guard case .bytes = setting.kind, let bytes = Int(text) else { return text }
    return Quantity.text(bytes: bytes)
  }

  struct Get: OperatorCommand {
    static let configuration = CommandConfiguration(abstract: "Show one setting, or all of them.")

    @OptionGroup var node: NodeOptions
    @Argument(help: "The name of the setting. (default: all)", completion: .list(names)) var name: String?

    func validate() throws { if let name { _ = try setting(named: name) } }

    func perform() throws {
      let reply = try node.ask(NodeRequest("config"))
      func value(_ setting: ClusterSetting) -> String {
        words(reply.fields["data"]?[setting.name]?.string ?? setting.text(of: setting.standard), of: setting)
      }
      if let chosen = try name.map(setting) { return node.show(reply, value(chosen)) }
      let rows = ClusterSetting.allCases.map {
        [$0.name, value($0), words($0.text(of: $0.standard), of: $0)]
      }
      node.show(reply, TextTable(["SETTING", "VALUE", "DEFAULT"], rows).text)
    }
  }

  struct Set: OperatorCommand {
    static let configuration = CommandConfiguration(abstract: "Change a setting on all nodes.")

    @OptionGroup var node: NodeOptions
    @Argument(help: "The name of the setting.", completion: .list(names)) var name: String
    @Argument(help: "The new value, such as 50ms, 2GB or allkeys-lru.") var value: String
    @OptionGroup var confirmation: Confirmation

    func validate() throws { _ = try change() }

    /// Returns the setting, and its value in the form that nodes show.
    private func change() throws(ValidationError) -> (setting: ClusterSetting, text: String) {
      let change = try ConfigCommand.change(of: name, to: value)
      return (change.setting, change.setting.text(of: change.number))
    }

    /// Asks if the limit and the policy together would evict more than half of the data.
    private func confirmEviction(_ setting: ClusterSetting, _ text: String) throws {
      guard confirmation.isNeeded, setting == .dataLimit || setting == .evictionPolicy else { return }
      let current = try node.ask(NodeRequest("config")).fields["data"]
      func value(_ other: ClusterSetting) -> String? {
        other == setting ? text : current?[other.name]?.string
      }
      guard let policy = value(.evictionPolicy), policy != EvictionPolicy.noEviction.name,
        let limit = value(.dataLimit).flatMap({ Int($0) }), limit > 0,
        let bytes = try node.ask(.status)["data_bytes"]?.integer(Int.self), limit < bytes / 2
      else { return }
      let share = "\(policy.hasPrefix("volatile") ? "up to" : "about") \(100 - limit * 100 / bytes)%"
      try confirmation.ask(
        "The data has \(Prose.bytes(UInt64(bytes))). With a maxmemory of \(Quantity.text(bytes: limit)), "
          + "\(policy) evicts \(share) of it.")
    }

    func perform() throws {
      let (setting, text) = try change()
      try confirmEviction(setting, text)
      let reply = try node.ask(NodeRequest("config", [("name", setting.name), ("value", text)]))
      node.show(reply, "\(setting.name) is now \(text.isEmpty ? "empty" : words(text, of: setting))")
    }
  }
}
