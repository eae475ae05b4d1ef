import RaftCore

// A JSON client's request about the settings of the cluster.

extension FieldReader {
  /// Returns the operation that reads all settings, or changes the one that the request names.
  func configOperation() throws(RequestRefusal) -> ClientOperation {
    let (name, value) = (word("name"), word("value"))
    guard name != nil || value != nil else { return .read(.figures) }
    guard let setting = name.flatMap({ ClusterSetting(named: $0.keyword.lowercased()) }) else {
      let names = ClusterSetting.allCases.map(\.name).joined(separator: ", ")
      throw refusal(.badConfig, "the 'name' of a setting must be one of \(names)")
    }
    guard let value else { throw refusal(.badConfig, "the request has a 'name', but no 'value'") }
    do throws(CommandError) {
      return .write(.set([SettingChange(setting, to: try setting.number(of: value))]))
    } catch {
      throw refusal(.badConfig, "\(setting.name): \(error.text)")
    }
  }

  /// Returns the text of a string, or any other value as it's written.
  private func word(_ name: StaticString) -> Bytes? {
    document[name].map { $0.bytes ?? Bytes($0.text) }
  }
}

extension JSONWriter {
  /// Writes the answer with all settings.
  mutating func write(_ settings: ClusterSettings) {
    let members = ClusterSetting.allCases.map { JSONValue.Member($0.name, $0.text(of: settings[$0]).json) }
    object(type: "config") { $0.field("data", JSONValue.object(members)) }
  }

  /// Writes the answer to a change of a setting.
  mutating func write(configReplies replies: [Reply], for template: ReplyTemplate) {
    guard case .error(let text)? = replies.first else { return writeDone(.config) }
    writeError(
      type: template.typeText, code: RequestRefusal.Code.forbidden.rawValue, message: text,
      mayBeExecuted: false)
  }
}
