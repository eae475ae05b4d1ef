import Foundation
import Testing

@testable import RaftSmokeTests

/// An S3 server with the bucket `default`, behind a proxy that can inject faults. See
/// `Programs/object_store.py`.
final class ObjectStore: Sendable {
  /// The servers that tests use. moto checks signatures and supports multipart uploads. pys3local checks the
  /// signatures that moto gets wrong.
  enum Kind: String, CaseIterable, Sendable {
    case moto
    case pys3local
  }

  /// A Python with both servers. If it's nil, the tests that need it are skipped by name.
  static let python = findPython(with: "boto3", "moto", "pys3local")

  private let port: Port
  private let child: ChildProcess
  /// The environment of nodes that use the server.
  let environment: [String: String]
  let secret: String

  init(_ kind: Kind, faults: [String] = []) throws {
    let python = try #require(Self.python)
    let port = try Port()
    let program = BuiltProduct.packageDirectory.appending(
      path: "Tests/EndToEndTests/Programs/object_store.py"
    )
    .path
    let child = try ChildProcess(python, [program, kind.rawValue, "\(port.number)"] + faults)
    let words = try eventually("the object store is ready; it printed:\n\(child.errors)", within: 120) {
      child.output.split(separator: "\n").first { $0.hasPrefix("ready ") }?.split(separator: " ").map(
        String.init)
    }
    try #require(words.count == 3)
    (self.port, self.child, secret) = (port, child, words[2])
    environment = [
      "AWS_ACCESS_KEY_ID": words[1], "AWS_SECRET_ACCESS_KEY": words[2],
      "AWS_ENDPOINT_URL_S3": "http://\(port.address)", "AWS_EC2_METADATA_DISABLED": "true", "NO_PROXY": "*",
    ]
  }

  /// A line for each request received.
  var requests: [String] { child.output.split(separator: "\n").dropFirst().map(String.init) }

  /// The names of all objects, with their lengths.
  func objects() throws -> [String: Int] {
    let client = try SocketClient(to: port.number, patience: 30)
    try client.send("GET /objects HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
    let text = String(decoding: try client.receiveToEnd(), as: UTF8.self)
    let lines = text.split(separator: "\r\n\r\n").dropFirst().first?.split(separator: "\n") ?? []
    return Dictionary(
      uniqueKeysWithValues: lines.compactMap { line in
        let words = line.split(separator: " ")
        return words.count == 2 ? (String(words[0]), Int(words[1]) ?? -1) : nil
      })
  }
}

/// The backup status that a node reports.
struct BackupFacts {
  let fields: [String: Any]

  init(of node: NodeProcess) throws {
    let answer = try node.ask(#"{"type":"backup"}"#)
    fields = answer.fields["data"] as? [String: Any] ?? [:]
  }

  var last: [String: Any]? { fields["last"] as? [String: Any] }
  var lastName: String? { last?["name"] as? String }
  var runner: String? { (fields["running"] as? [String: Any])?["node"] as? String }
  var failures: Int { fields["failures"] as? Int ?? -1 }
  var failure: String? { (fields["failure"] as? [String: Any])?["reason"] as? String }
}

/// Runs an operator command, and waits until it has exited.
func operate(
  _ arguments: [String], environment: [String: String] = [:]
) throws -> (end: ProcessEnd, output: String, errors: String) {
  let child = try ChildProcess(try BuiltProduct.path("raftnode"), arguments, environment: environment)
  let end = try child.awaitEnd(within: 120)
  return (end, child.output, child.errors)
}
