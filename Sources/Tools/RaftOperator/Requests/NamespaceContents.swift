import RaftCore
import RaftJSON
import RaftKVMachine
import RaftText

/// What belongs to a namespace, as a node reports it in the answer to a `namespace` request.
package struct NamespaceContents {
  package struct Library {
    package let name: Bytes
    let functions: [Bytes]
    /// Empty in the answer to a removal.
    package let code: Bytes
    let json: JSONValue
  }

  let keys: Int
  /// The users who may use no other namespace.
  let users: [Bytes]
  package let libraries: [Library]
  let json: JSONValue

  package init(_ reply: NodeReply, from address: String) throws(NodeError) {
    if let failure = reply.failure { throw .refused(failure) }
    guard let data = reply.fields["data"], let keys = data["keys"]?.integer(Int.self),
      let users = data["users"]?.elements, let libraries = data["libraries"]?.objects
    else { throw .unreadable(address) }
    (self.keys, self.users, json) = (keys, users.map(Self.bytes), data)
    self.libraries = libraries.map {
      Library(
        name: Self.bytes($0["name"]), functions: ($0["functions"]?.elements ?? []).map(Self.bytes),
        code: Self.bytes($0["code"]), json: $0)
    }
  }

  var isEmpty: Bool { keys == 0 && users.isEmpty && libraries.isEmpty }

  /// Reads a string, or the object that stands for bytes that aren't UTF-8.
  private static func bytes(_ value: JSONValue?) -> Bytes {
    value?.string.map { Bytes($0.utf8) } ?? value?["base64"]?.string.flatMap { Bytes(base64: Bytes($0.utf8)) }
      ?? []
  }
}

extension NodeRequest {
  package static func namespace(_ action: String, _ name: String) -> NodeRequest {
    NodeRequest("namespace", [("action", action), ("namespace", name)])
  }

  package static func load(library code: Bytes, into name: String) -> NodeRequest {
    var request = namespace("load", name)
    request.add("code", JSONValue(name: code))
    return request
  }

  package static func unload(library: Bytes, from name: String) -> NodeRequest {
    var request = namespace("unload", name)
    request.add("library", JSONValue(name: library))
    return request
  }
}

extension NodeReply {
  /// The settings that a namespace has instead of the cluster's, in the answer to a `config` request.
  package var ownSettings: [(setting: ClusterSetting, text: String)] {
    let (own, values) = (self["own"]?.elements?.compactMap(\.string) ?? [], fields["data"])
    return NamespaceSettings.supported.filter { own.contains($0.name) }.map {
      ($0, values?[$0.name]?.string ?? "")
    }
  }
}
