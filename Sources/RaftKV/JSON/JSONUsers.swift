import RaftCore

/// A JSON client's request about users.
package enum UserRequest: Hashable, Sendable {
  /// Lists all users.
  case list
  /// Applies the rules of `ACL SETUSER` to a user, which is created if necessary.
  case change(Bytes, rules: [Bytes])
  /// Removes a user.
  case remove(Bytes)
}

extension JSONRequest.Field {
  static let auth = Bytes(#""auth""#.utf8)
  static let user = Bytes(#""user""#.utf8)
  static let password = Bytes(#""password""#.utf8)
  static let rules = Bytes(#""rules""#.utf8)
}

extension FieldReader {
  private static let wordBytesMax = 4 << 10

  private func string(at range: Range<Int>?, _ name: String) throws(RequestRefusal) -> Bytes {
    guard let range, document.kind(of: range) == .string, let text = document.decodedString(at: range),
      text.count <= Self.wordBytesMax
    else {
      throw refusal(.badUser, "\(name) is a string of at most \(Self.wordBytesMax) bytes")
    }
    return text
  }

  /// Reads the user and password of a login.
  func credentials() throws(RequestRefusal) -> Credentials {
    Credentials(
      user: try string(at: document.value(of: JSONRequest.Field.user), "'user'"),
      password: try string(at: document.value(of: JSONRequest.Field.password), "'password'"))
  }

  /// Adds a login to an operation if the request includes one.
  func authenticated(_ operation: ClientOperation) throws(RequestRefusal) -> ClientOperation {
    guard let range = document.value(of: JSONRequest.Field.auth) else { return operation }
    let elements = document.kind(of: range) == .array ? document.elements(at: range) : []
    guard elements.count == 2 else { throw refusal(.badUser, "'auth' is a list of user and password") }
    return .authenticated(
      Credentials(
        user: try string(at: elements[0], "the user in 'auth'"),
        password: try string(at: elements[1], "the password in 'auth'")), operation)
  }

  func userRequest() throws(RequestRefusal) -> UserRequest {
    let action = document.value(of: JSONRequest.Field.action).map { document.text[$0].keyword }
    if action == #""list""# { return .list }
    let name = try string(at: document.value(of: JSONRequest.Field.user), "'user'")
    guard User.isName(name) else {
      throw refusal(.badUser, "the name of a user has 1 to 256 bytes, and no blanks")
    }
    switch action {
    case #""remove""#:
      guard name != User.defaultName else {
        throw refusal(.badUser, "'default' cannot be removed; the rule \"off\" switches it off")
      }
      return .remove(name)
    case #""set""#:
      guard let range = document.value(of: JSONRequest.Field.rules), document.kind(of: range) == .array else {
        throw refusal(.badUser, "'rules' is a list of rules, as ACL SETUSER takes them")
      }
      var rules: [Bytes] = []
      for element in document.elements(at: range) { rules.append(try string(at: element, "a rule")) }
      return .change(name, rules: rules)
    default: throw refusal(.badUser, "the 'action' is list, set or remove")
    }
  }
}

extension JSONWriter {
  /// Writes the reply to `list`, without passwords or their digests.
  mutating func write(_ users: [User]) {
    write(raw: #"{"type":"user","data":"#)
    writeList(users) { writer, user in
      writer.write(raw: #"{"user":"#)
      writer.write(String(decoding: user.name, as: UTF8.self))
      writer.write(raw: #","on":"#)
      writer.write(user.isOn)
      writer.write(raw: #","needs_password":"#)
      writer.write(!user.hasNoPassword)
      writer.write(raw: #","rules":"#)
      writer.write(String(decoding: user.ruleText, as: UTF8.self))
      writer.write(raw: "}")
    }
    write(raw: "}")
  }
}
