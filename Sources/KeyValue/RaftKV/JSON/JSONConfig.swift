import RaftCore
import RaftServer

// A JSON client's request about the settings of the cluster, or of a namespace.

extension JSONRequestFieldReader {
  /// Returns the operation that reads all settings, or changes the one that the request names.
  func configOperation() throws(RequestRefusal) -> ClientOperation {
    let namespace = document["namespace"] == nil ? nil : try namespace()
    guard let value = document["value"] else {
      guard document["name"] != nil else { return .read(.figures) }
      _ = try setting(named: document["name"].map(Self.word), among: ClusterSetting.allCases)
      throw refusal(.badConfig, "the request has a 'name', but no 'value'")
    }
    // A client may add their namespace to every request, also for a setting that only the cluster has.
    let named = document["name"].flatMap { ClusterSetting(named: Self.word($0).keyword.lowercased()) }
    if let namespace, named.map(NamespaceSettings.supported.contains) ?? true {
      let changes = try self.changes(to: value, of: namespace)
      // The handler lowers the capacity to that of its node.
      return .write(document["force"]?.bool == true ? .configure(changes) : .configure(changes, within: .max))
    }
    let setting = try setting(named: document["name"].map(Self.word), among: ClusterSetting.allCases)
    guard ClusterSetting.ofCluster.contains(setting) else {
      throw refusal(.badConfig, "\(setting.name) is a setting of a namespace, and the request names none")
    }
    return .write(.set([SettingChange(setting, to: try number(in: Self.word(value), of: setting))]))
  }

  /// Reads one change, or an object with several.
  private func changes(to value: JSONSlice, of namespace: Bytes) throws(RequestRefusal)
    -> [NamespaceSettingChange]
  {
    guard namespace.count <= NamespaceSettings.nameBytesMax else {
      throw refusal(
        .namespaceTooLarge, "a namespace with settings has at most \(NamespaceSettings.nameBytesMax) bytes")
    }
    guard namespace != [UInt8(ascii: "0")] else {
      throw refusal(.badConfig, "the namespace of database 0 is called 'default'")
    }
    var pairs = [(name: document["name"].map(Self.word), text: value.unlessNull.map(Self.word))]
    if document["name"] == nil, value.kind == .object, value.length <= 4_096,
      let object = JSONDocument(value.copiedText, limits: options.jsonLimits)
    {
      pairs = object.distinctMembers.map { member in
        (
          Bytes(object.text[member.name].dropFirst().dropLast()),
          JSONSlice(object.text, at: member.value).unlessNull.map(Self.word)
        )
      }
    }
    return try pairs.map { name, text throws(RequestRefusal) in
      let setting = try setting(named: name, among: NamespaceSettings.supported)
      guard let text else { return NamespaceSettingChange(setting, of: namespace, to: nil) }
      return NamespaceSettingChange(setting, of: namespace, to: try number(in: text, of: setting))
    }
  }

  private func setting(named name: Bytes?, among known: [ClusterSetting]) throws(RequestRefusal)
    -> ClusterSetting
  {
    guard let setting = name.flatMap({ ClusterSetting(named: $0.keyword.lowercased()) }),
      known.contains(setting)
    else {
      let owner = known == NamespaceSettings.supported ? "namespace's " : ""
      throw refusal(
        .badConfig,
        "the 'name' of a \(owner)setting must be one of \(known.map(\.name).joined(separator: ", "))")
    }
    return setting
  }

  private func number(in text: Bytes, of setting: ClusterSetting) throws(RequestRefusal) -> Int {
    // The manual and the commands write Redis's `mb` as `MiB`.
    var text = text
    if ["kib", "mib", "gib"].contains(text.suffix(3).keyword.lowercased()) {
      text.remove(at: text.count - 2)
    }
    do throws(CommandError) { return try setting.number(of: text) } catch {
      throw refusal(.badConfig, "\(setting.name): \(error.text)")
    }
  }

  /// Returns the text of a string, or any other value as it's written.
  private static func word(_ value: JSONSlice) -> Bytes { value.bytes ?? Bytes(value.text) }
}

extension JSONWriter {
  /// Writes the answer with all settings, as they apply to the namespace of the request if it has one.
  mutating func write(settingsIn figures: KeyspaceFigures, for template: JSONReplyContext) {
    let namespace = template.document?["namespace"]?.bytes
    let own = namespace.flatMap(figures.record)?.settings ?? NamespaceSettings()
    let settings = figures.settings.overridden(by: own)
    let known = namespace == nil ? ClusterSetting.ofCluster : ClusterSetting.allCases
    let members = known.map { JSONValue.Member($0.name, $0.text(of: settings[$0]).json) }
    object(type: "config") {
      $0.field("data", JSONValue.object(members))
      if namespace != nil {
        $0.field("own", NamespaceSettings.supported.filter(settings.isOwn).map(\.name).json)
      }
    }
  }

  /// Writes the answer to a write whose outcome has replies: a change of settings, a ``NamespaceOperation``, or a write to a
  /// full namespace.
  mutating func write(_ replies: [Reply], for template: JSONReplyContext) {
    if template.kind.isAboutVersions, let reply = replies.first, write(versions: reply, for: template) {
      return
    }
    if template.kind == .export, let reply = replies.first, write(export: reply, for: template) { return }
    if case .array(let parts)? = replies.first { return write(namespace: parts) }
    let invalid: RequestRefusal.Code = template.kind == .namespace ? .badNamespace : .badConfig
    guard case .error(let text)? = replies.first else { return writeDone(template.kind) }
    let error = CommandError(text)
    if let (code, message) = error.refusalOfSplit {
      return writeError(type: template.typeText, code: code, message: message, mayBeExecuted: false)
    }
    let code =
      error.isAboutFullData
      ? ReplicaError.Reason.dataFull.rawValue
      : (error.isAboutPermission ? RequestRefusal.Code.forbidden : invalid).rawValue
    writeError(type: template.typeText, code: code, message: error.message, mayBeExecuted: false)
  }
}
