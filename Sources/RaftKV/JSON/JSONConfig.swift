import RaftCore

// A JSON client's request about the settings of the cluster.

extension JSONRequest.Field {
  fileprivate static let name = Bytes(#""name""#.utf8)
}

extension FieldReader {
  /// Returns the operation that reads all settings, or changes the one that the request names.
  func configOperation() throws(RequestRefusal) -> ClientOperation {
    let (name, value) = (word(JSONRequest.Field.name), word(JSONRequest.Field.value))
    guard name != nil || value != nil else { return .read(.figures) }
    guard let setting = name.flatMap({ ClusterSetting(named: $0.keyword.lowercased()) }) else {
      let names = ClusterSetting.allCases.map(\.name).joined(separator: ", ")
      throw refusal(.badConfig, "the 'name' of a setting is one of \(names)")
    }
    guard let value else { throw refusal(.badConfig, "the request has a 'name', but no 'value'") }
    do throws(CommandError) {
      return .write(.set([SettingChange(setting, to: try setting.number(of: value))]))
    } catch {
      throw refusal(.badConfig, "\(setting.name): \(error.text)")
    }
  }

  /// Returns the text of a string, or any other value as it's written.
  private func word(_ field: Bytes) -> Bytes? {
    document.value(of: field).map { range in
      (document.kind(of: range) == .string ? document.decodedString(at: range) : nil)
        ?? Bytes(document.text[range])
    }
  }
}

extension JSONWriter {
  /// Writes the answer with all settings.
  mutating func write(_ settings: ClusterSettings) {
    write(raw: #"{"type":"config","data":"#)
    for (position, setting) in ClusterSetting.allCases.enumerated() {
      write(raw: position == 0 ? "{" : ",")
      write(setting.name)
      write(raw: ":")
      write(setting.text(of: settings[setting]))
    }
    write(raw: "}}")
  }

  /// Writes the answer to a change of a setting.
  mutating func write(configReplies replies: [Reply], for template: ReplyTemplate) {
    guard case .error(let text)? = replies.first else { return writeDone(.config) }
    writeError(
      type: template.typeText, code: RequestRefusal.Code.forbidden.rawValue, message: text,
      mayBeExecuted: false)
  }
}
