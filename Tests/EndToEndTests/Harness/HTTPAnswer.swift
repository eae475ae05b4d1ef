import Foundation
import Testing

@testable import RaftSmokeTests

/// The response to one `GET`.
struct HTTPAnswer {
  let status: String
  let head: String
  let body: String

  init(_ text: String) throws {
    let end = try #require(text.firstRange(of: "\r\n\r\n"), "\(text)")
    head = String(text[..<end.lowerBound])
    body = String(text[end.upperBound...])
    status = head.split(separator: " ").dropFirst().first.map(String.init) ?? ""
  }

  /// Sends a request to a port of 127.0.0.1.
  init(of path: String, at port: UInt16, as user: String? = nil, method: String = "GET") throws {
    let client = try SocketClient(to: port)
    let login = user.map { "Authorization: Basic \(Data($0.utf8).base64EncodedString())\r\n" } ?? ""
    try client.send("\(method) \(path) HTTP/1.1\r\nHost: x\r\n\(login)Connection: close\r\n\r\n")
    try self.init(String(decoding: try client.receiveToEnd(), as: UTF8.self))
  }
}
