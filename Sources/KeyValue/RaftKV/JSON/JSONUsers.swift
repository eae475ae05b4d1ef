import RaftCore
import RaftKVSupport

/// A JSON client's request about users.
package enum UserManagementRequest: Hashable, Sendable {
  /// Lists the users that the client may see.
  case list
  /// Lists only the client's own user, which needs no permission.
  case own
  /// Applies the rules of `ACL SETUSER` to a user, which is created if necessary.
  case change(Bytes, rules: [Bytes])
  /// Removes a user.
  case remove(Bytes)
}

extension JSONRequestFieldReader {
  private static let wordBytesMax = 4 << 10

  private func string(_ field: JSONSlice?, _ name: String) throws(RequestRefusal) -> Bytes {
    guard let text = field?.bytes, text.count <= Self.wordBytesMax else {
      throw refusal(.badUser, "\(name) must be a string of at most \(Self.wordBytesMax) bytes")
    }
    return text
  }

  /// Reads the user and password of a login.
  func credentials() throws(RequestRefusal) -> Credentials {
    Credentials(
      user: try string(document["user"], "'user'"),
      password: try string(document["password"], "'password'"))
  }

  /// Adds a login to an operation if the request includes one.
  func authenticated(_ operation: ClientOperation) throws(RequestRefusal) -> ClientOperation {
    guard let field = document["auth"] else { return operation }
    let elements = field.elements ?? []
    guard elements.count == 2 else { throw refusal(.badUser, "'auth' must be a list of user and password") }
    return .authenticated(
      Credentials(
        user: try string(elements[0], "the user in 'auth'"),
        password: try string(elements[1], "the password in 'auth'")), operation)
  }

  func userRequest() throws(RequestRefusal) -> UserManagementRequest {
    let action = document["action"]?.string
    if action == "list" { return .list }
    if action == "whoami" { return .own }
    let name = try string(document["user"], "'user'")
    guard User.isName(name) else {
      throw refusal(.badUser, "a user name must have 1 to 256 bytes, and no spaces")
    }
    switch action {
    case "remove":
      guard name != User.defaultName else {
        throw refusal(.badUser, "'default' cannot be removed; the rule \"off\" switches it off")
      }
      return .remove(name)
    case "set":
      guard let elements = document["rules"]?.elements else {
        throw refusal(.badUser, "'rules' must be a list of rules, as ACL SETUSER takes them")
      }
      var rules: [Bytes] = []
      for element in elements { rules.append(try string(element, "a rule")) }
      return .change(name, rules: rules)
    default: throw refusal(.badUser, "the 'action' must be list, whoami, set or remove")
    }
  }
}

extension JSONWriter {
  /// Writes the reply to `list`, without passwords or their digests.
  mutating func write(_ users: [User]) {
    let rows = users.map { user in
      let fields = JSONValue(inOrder: [
        "user": String(decoding: user.name, as: UTF8.self), "on": user.isOn,
        "needs_password": !user.hasNoPassword, "rules": String(decoding: user.ruleText, as: UTF8.self),
      ])
      let owned = user.ownedNamespace.map { [JSONValue.Member("owner_of", JSONValue(name: $0))] }
      return JSONValue.object((fields.members ?? []) + (owned ?? []))
    }
    object(type: "user") { $0.field("data", rows.json) }
  }
}
