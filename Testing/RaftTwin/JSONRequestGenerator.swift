import RaftCore

/// Generates requests of JSON clients that are well-formed but not necessarily meaningful.
package enum JSONRequestGenerator {
  private static let types = [
    "put", "get", "get", "delete", "incr", "batch", "scan", "namespaces", "session", "get_path", "put_path",
    "merge", "history", "get_at", "diff", "revert", "erase_versions",
  ]
  private static let keys = [
    "a", "b", "c", "counter", "text", "hash", "set", "zset", "list", "stream", "bloom", "", "\\u0000", "é",
  ]
  private static let values = [
    "0", "-0", "1", "1.5", "1e400", "5e-324", "9223372036854775807", "-9223372036854775808",
    "9223372036854775808",
    "18446744073709551615", "null", "true", #""""#, #""text""#, #""\ud800""#, #""\u0000\"\\""#, "[]", "{}",
    #"{"a":[1,{"b":null}],"a":2}"#, #""HYLL""#,
  ]
  private static let fields = [
    "value", "ttl", "by", "if_version", "if_absent", "if_value", "version", "prefix", "from", "to", "limit",
    "cursor",
    "values", "consistency", "namespace", "seq", "acked",
  ]

  /// Returns one request without a newline.
  package static func request(_ random: inout FuzzRandom) -> Bytes {
    let type = random.element(of: types) ?? ""
    var members = members(type, &random)
    if type == "batch" {
      let operations = (0..<random.below(random.isOne(in: 50) ? 500 : 5)).map { _ in
        "{"
          + self.members(random.element(of: ["put", "delete", "incr"]) ?? "", &random).joined(separator: ",")
          + "}"
      }
      members.append("\"ops\":[\(operations.joined(separator: ","))]")
    }
    return Bytes("{\(members.joined(separator: ","))}".utf8)
  }

  private static func members(_ type: String, _ random: inout FuzzRandom) -> [String] {
    var members = ["\"type\":\"\(type)\""]
    if type != "scan" { members.append("\"key\":\"\(random.element(of: keys) ?? "")\"") }
    if type.hasSuffix("_path") {
      members.append("\"path\":\"\(random.one(of: "$", "a", "$..*", "a[1].b", "$["))\"")
    }
    if let name = ["get_at": "at", "diff": "from", "revert": "to"][type] {
      members.append("\"\(name)\":\(random.one(of: "\(random.below(100))", #""2100-01-01T00:00:00Z""#))")
    }
    if ["put", "put_path", "merge"].contains(type) { members.append("\"value\":\(value(&random))") }
    for _ in 0..<random.below(3) {
      members.append("\"\(random.element(of: fields) ?? "")\":\(value(&random))")
    }
    return members
  }

  private static func value(_ random: inout FuzzRandom) -> String {
    guard random.isOne(in: 60) else { return random.element(of: values) ?? "0" }
    let depth = 1 + random.below(100)
    return String(repeating: "[", count: depth) + String(repeating: "]", count: depth)
  }
}
