import ArgumentParser
import Foundation
import RaftCore
import RaftJSON
import RaftServer
import RaftSystem
import RaftTestSupport
import Testing

@testable import RaftOperator

/// A server on this machine that isn't a node. It responds to the first bytes of every connection as told.
///
/// `@unchecked Sendable`: its properties don't change.
private final class Stranger: @unchecked Sendable {
  let address: String
  private let listener: Int32

  /// - Parameter answer: Handles a connection on which data has arrived. The connection is closed afterwards.
  init(_ answer: @escaping @Sendable (Int32) -> Void) throws {
    let listener = socket(AF_INET, streamSocketType, 0)
    var place = sockaddr_in()
    place.sin_family = sa_family_t(AF_INET)
    place.sin_addr = in_addr(s_addr: UInt32(0x7F00_0001).bigEndian)
    var length = socklen_t(MemoryLayout<sockaddr_in>.size)
    let port = withUnsafeMutablePointer(to: &place) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
        guard bind(listener, address, length) == 0, listen(listener, 8) == 0 else { return UInt16(0) }
        getsockname(listener, address, &length)
        return address.withMemoryRebound(to: sockaddr_in.self, capacity: 1) {
          UInt16(bigEndian: $0.pointee.sin_port)
        }
      }
    }
    try #require(port != 0)
    address = "127.0.0.1:\(port)"
    self.listener = listener
    Thread.detachNewThread {
      // The thread closes the listener itself, once it no longer needs it. Otherwise, the system could reuse
      // the descriptor for another socket, and the thread would accept that socket's connections.
      defer { close(listener) }
      while true {
        let connection = accept(listener, nil, nil)
        guard connection >= 0 else { return }
        var byte: UInt8 = 0
        _ = recv(connection, &byte, 1, 0)
        answer(connection)
        close(connection)
      }
    }
  }

  deinit { shutdown(listener, Int32(SHUT_RDWR)) }

  static func saying(_ text: String) throws -> Stranger {
    try Stranger { connection in
      let bytes = Array(text.utf8)
      _ = bytes.withUnsafeBytes { send(connection, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL)) }
      // If a socket is closed with unread data, the connection is reset, and sent data may be lost.
      shutdown(connection, Int32(SHUT_WR))
      var rest = [UInt8](repeating: 0, count: 4_096)
      while recv(connection, &rest, rest.count, 0) > 0 {}
    }
  }
}

@Suite("Requests to servers that may not be nodes")
struct NodeRequestClientTests {
  private func error(at address: String, seconds: Int = 5) -> NodeError? {
    do throws(NodeError) {
      _ = try NodeRequestClient.askOnce(.status, at: address, seconds: seconds)
      return nil
    } catch {
      return error
    }
  }

  @Test(
    "a server that speaks another protocol is not a node",
    arguments: [
      "HTTP/1.1 400 Bad Request\r\n\r\n", "-ERR unknown\r\n", "[1]", "{}", "7", "\u{0}\u{1}", "{\"a\":1}",
    ])
  func otherPrograms(_ text: String) throws {
    let stranger = try Stranger.saying(text)
    defer { withExtendedLifetime(stranger) {} }
    #expect(error(at: stranger.address) == .unreadable(stranger.address))
  }

  @Test(
    "a truncated response is not a response",
    arguments: ["{\"type\":\"status\",\"id\":\"n1", "{\"type\":\"status\""])
  func partial(_ text: String) throws {
    let stranger = try Stranger.saying(text)
    defer { withExtendedLifetime(stranger) {} }
    #expect(error(at: stranger.address) == .unreachable(stranger.address, .closed))
  }

  @Test("a server that accepts a request without responding times out, even if it keeps sending spaces")
  func silence() throws {
    for piece in ["", " "] {
      let stranger = try Stranger { connection in
        let end = SystemClock.milliseconds + 3_000
        while SystemClock.milliseconds < end {
          let bytes = Array(piece.utf8)
          if !bytes.isEmpty, send(connection, bytes, bytes.count, Int32(MSG_NOSIGNAL)) <= 0 { return }
          usleep(50_000)
        }
      }
      #expect(error(at: stranger.address, seconds: 1) == .unreachable(stranger.address, .silent(seconds: 1)))
    }
  }

  @Test(
    "the first available node is used, and a write that may have arrived is not sent to a second one"
  )
  func several() throws {
    let gone: String
    do {
      let stranger = try Stranger.saying("")
      gone = stranger.address
    }
    let mute = try Stranger.saying("")
    let good = try Stranger.saying(#"{"type":"get","data":{"value":1}}"# + "\n")
    let waiting = try Stranger.saying(
      #"{"type":"get","data":false,"error":{"code":"no_leader","message":"m","outcome":"not_executed"}}"#)
    defer { withExtendedLifetime([mute, good, waiting]) {} }
    let request = NodeRequest("get", [("key", "k")])
    for addresses in [[good.address], [gone, good.address], [mute.address, waiting.address, good.address]] {
      let reply = try NodeRequestClient.ask(request, anyOf: addresses, seconds: 5)
      #expect(reply["data"]?["value"]?.digits == "1")
    }
    let vanishing = try Stranger { connection in
      var rest = [UInt8](repeating: 0, count: 4_096)
      _ = recv(connection, &rest, rest.count, 0)
      guard String(decoding: rest, as: UTF8.self).contains("status") else { return }
      let greeting = Array((#"{"type":"status"}"# + "\n").utf8)
      _ = send(connection, greeting, greeting.count, Int32(MSG_NOSIGNAL))
    }
    defer { withExtendedLifetime(vanishing) {} }
    #expect(throws: NodeError.unreachable(vanishing.address, .closed).inDoubt) {
      try NodeRequestClient.ask(
        request, anyOf: [vanishing.address, good.address], seconds: 5, isRepeatable: false)
    }
    // Neither of these gets the write, because it fails the greeting.
    for first in [gone, mute.address] {
      let reply = try NodeRequestClient.ask(
        request, anyOf: [first, good.address], seconds: 5, isRepeatable: false)
      #expect(reply["type"] != nil)
    }
  }

  @Test("nodes that name each other as the leader do not cause endless redirects")
  func circle() throws {
    let text =
      #"{"type":"x","data":false,"error":{"code":"not_leader","message":"m","outcome":"not_executed","leader":"L"}}"#
    let first = try Stranger.saying(text.replacing("L\"", with: "127.0.0.1:1\""))
    defer { withExtendedLifetime(first) {} }
    #expect(throws: NodeError.self) { try NodeRequestClient.ask(.status, anyOf: [first.address], seconds: 5) }
  }
}

@Suite("Requests and responses as text")
struct NodeTextTests {
  @Test("deep nesting is parsed, up to the limit for responses")
  func nesting() {
    func reply(_ depth: Int) -> NodeReply? {
      let text = String(repeating: "[", count: depth) + String(repeating: "]", count: depth)
      return NodeReply(Bytes(#"{"a":\#(text)}"#.utf8))
    }
    #expect(reply(1_023)?.fields["a"]?.elements?.count == 1)
    #expect(reply(1_024) == nil)
  }

  @Test(
    "a put value is sent as written, and anything that is not JSON as a string",
    arguments: [
      ("1180591620717411303424", "1180591620717411303424"), ("1e400", "1e400"),
      (#"{"b":1.0,"a":-0}"#, #"{"b":1.0,"a":-0}"#),
      ("plain words", #""plain words""#), ("", #""""#), (#"{"a":"#, #""{\"a\":""#), ("1 2", #""1 2""#),
      (" true ", "true"),
    ])
  func put(_ written: String, _ sent: String) throws {
    let line = String(
      decoding: try PutCommand.parse(["k", written]).request(PutCommand.json(of: written)).line, as: UTF8.self
    )
    #expect(line == #"{"type":"put","key":"k","namespace":"default","value":\#(sent)}"# + "\n")
  }

  @Test("a page of a scan is parsed with its values unchanged, and with the cursor for the next one")
  func scanPage() throws {
    let text =
      #"{"type":"scan","data":[{"key":"a","value":1e400},{"key":"tab\tkey","value":{"x":[1,"],{",2]}},"#
      + #"{"key":"","value":null},{"key_base64":"/w==","value_base64":"AA=="},{"key":"{","kind":"bloom_filter"}],"#
      + #""cursor":"YQ"}"#
    let page = try ScanPage(try #require(NodeReply(Array(text.utf8))), of: "a:1")
    #expect(
      page.entries.map(\.line) == [
        "a\t1e400", #""tab\tkey""# + "\t" + #"{"x":[1,"],{",2]}"#, "\"\"\tnull",
        #"{"base64":"/w=="}"# + "\t" + #"{"base64":"AA=="}"#, "\"{\"\t" + #"{"kind":"bloom_filter"}"#,
      ])
    #expect(page.cursor == Bytes(#""YQ""#.utf8))
    let last = try ScanPage(
      try #require(NodeReply(Array(#"{"type":"scan","data":[],"cursor":null}"#.utf8))), of: "a:1")
    #expect(last.entries.isEmpty && last.cursor == nil)
  }

  @Test("a scan prints letters of all languages as they are, and no character that controls the display")
  func shownKeys() {
    #expect(ScanPage.shown("größe 🔑") == "größe 🔑")
    #expect(ScanPage.shown("é\u{202E}") == #""é\u202e""#)
    #expect(ScanPage.shown("\u{9B}2J\u{7F}") == #""\u009b2J\u007f""#)
  }

  @Test(
    "an invalid page of a scan is rejected",
    arguments: [
      #"{"type":"scan"}"#, #"{"type":"scan","data":{}}"#, #"{"type":"scan","data":[1]}"#,
      #"{"type":"scan","data":[{"key":1,"value":1}]}"#, #"{"type":"scan","data":[{"key":"a"}]}"#,
    ])
  func noScanPage(_ text: String) throws {
    let reply = try #require(NodeReply(Array(text.utf8)))
    #expect(throws: NodeError.unreadable("a:1")) { try ScanPage(reply, of: "a:1") }
  }
}
