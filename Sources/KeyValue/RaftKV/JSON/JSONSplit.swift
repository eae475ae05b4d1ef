import RaftCore
import RaftServer

extension JSONRequestFieldReader {
  /// Reads a `site` request about a split, which only the key-value machine can follow. Returns nil for any other action.
  func splitChange() throws(RequestRefusal) -> Administration? {
    switch document["action"]?.string {
    case "abandon_split":
      return .site(.abandonSplit(try siteName(), isForced: document["force"]?.bool == true))
    case "split":
      let fields = document["namespaces"]?.elements ?? []
      let names = fields.compactMap(\.string).filter {
        (1...NamespaceSettings.nameBytesMax).contains($0.utf8.count)
      }
      guard names.count == fields.count, (1...Split.labelsMax).contains(names.count) else {
        throw refusal(
          .badAction,
          "'namespaces' must be a list of 1 to \(Split.labelsMax) names, each of 1 to \(NamespaceSettings.nameBytesMax) bytes"
        )
      }
      // Strings with the same letters compare as equal, even if their bytes differ.
      let sorted = Set(names.map { Bytes($0.utf8) }).sorted { $0.lexicographicallyPrecedes($1) }
      return .site(.split(try siteName(), namespaces: sorted.map { String(decoding: $0, as: UTF8.self) }))
    default: return nil
    }
  }
}

extension JSONHandler {
  /// Returns the error for a split of a namespace that another cluster owns. The site would leave without it.
  func obstacle(to change: Administration) -> MembershipError? {
    guard case .site(.split(let site, let names)) = change,
      let claims = (replica.shortcuts as? KeyValueFastPaths)?.claims
    else { return nil }
    // A repeated request finds its own claims.
    if replica.currentStatus.repeatsSplit(of: site, namespaces: names) { return nil }
    return names.lazy.compactMap { claims.refusal(of: Bytes($0.utf8))?.refusalOfSplit }.first.map {
      .waiting(reason: $0.message)
    }
  }
}

extension CommandError {
  /// The code and the message for a JSON client, if the error is about a namespace that a split has frozen or closed.
  var refusalOfSplit: (code: String, message: String)? {
    reasonOfMove.map { ("namespace_moving", $0) } ?? reasonOfClosure.map { ("namespace_closed", $0) }
  }
}

extension NamespaceClaims {
  /// The claims that a user may know of, for the answer about the usage of namespaces.
  func json(for permissions: UserPermissions) -> JSONValue {
    func owner(_ claim: Claim?, of name: Bytes?) -> JSONValue {
      let state =
        claim.map { $0.state == .frozen ? "frozen" : $0.state == .moved ? "moved" : "kept" } ?? "open"
      return JSONValue(inOrder: [
        "name": name.map { JSONValue(name: $0) } ?? .null, "state": state, "site": claim?.site,
        "cluster": claim?.cluster,
      ])
    }
    let visible = named.filter { permissions.allows(namespace: $0.name) }.map { owner($0.claim, of: $0.name) }
    return JSONValue(inOrder: [
      "namespaces": visible + (rest.map { [owner($0, of: nil)] } ?? []), "deleting": isPruning,
    ])
  }
}
