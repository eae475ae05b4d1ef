import Foundation
import RaftCore
import RaftServer
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftKV
@testable import RaftKVMachine

/// A client with a blocking socket, like the documented one. It connects, sends and reads.
private struct SocketClient: ~Copyable {
  private let descriptor: Int32

  init(port: UInt16) throws {
    descriptor = socket(AF_INET, streamSocketType, 0)
    let result = sockaddr_in(localPort: port).withPointer { connect(descriptor, $0, $1) }
    try #require(result == 0)
    // A missing response must not hang the test.
    var limit = timeval(tv_sec: 20, tv_usec: 0)
    setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
  }

  deinit { close(descriptor) }

  func send(_ text: String) throws {
    let bytes = Bytes(text.utf8)
    try #require(Foundation.send(descriptor, bytes, bytes.count, Int32(MSG_NOSIGNAL)) == bytes.count)
  }

  func endOutput() { shutdown(descriptor, Int32(SHUT_WR)) }

  /// Calls `recv` once for at most `count` bytes. The result is empty at the end of the stream.
  func receive(_ count: Int = 1024) throws -> String {
    var bytes = Bytes(repeating: 0, count: count)
    let received = recv(descriptor, &bytes, count, 0)
    try #require(received >= 0, "an answer, or the end, within 20 seconds")
    return String(decoding: bytes[..<received], as: UTF8.self)
  }

  func receiveToEnd() throws -> String {
    var text = ""
    while true {
      let piece = try receive(65_536)
      if piece.isEmpty { return text }
      text += piece
    }
  }
}

/// Runs a cluster of one that serves JSON clients.
private func withNode(
  options: JSONProtocolOptions = JSONProtocolOptions(), _ body: (_ port: UInt16) throws -> Void
) async throws {
  let port = try ReservedPort.lasting().number
  let replica = try await Replica.start(
    KeyValueMachine(), at: "127.0.0.1:\(port)", store: .memory(),
    clients: try ClientPort(options).accept)
  let result = Result { try body(port) }
  await replica.stop()
  try result.get()
}

@Suite("JSON clients of a running replica", .realTime, .serialized)
struct JSONHandlerTests {
  @Test("the documented client: one connection per request, one recv of 1,024 bytes")
  func documentedClient() async throws {
    let value = String(repeating: "x", count: 900)
    try await withNode { port in
      for (request, answer) in [
        (
          #"{"type":"put","key":"k","value":"\#(value)","namespace":"default"}"#,
          #"{"type":"put","data":true}"#
        ),
        (
          #"{"type":"get","key":"k","namespace":"default"}"#,
          #"{"type":"get","data":{"type":"get","key":"k","namespace":"default","value":"\#(value)"}}"#
        ),
        (
          #"{"type":"delete","key":"k","namespace":"default","delete":true}"#,
          #"{"type":"delete","data":true}"#
        ),
        (#"{"type":"peers"}"#, #"{"type":"peers","peers":[],"roles":[],"reachable":[]}"#),
        (#"{"type":"ping"}"#, #"{"type":"ping","is_alive":true,"addr":"127.0.0.1:\#(port)"}"#),
      ] {
        let client = try SocketClient(port: port)
        try client.send(request)
        #expect(try client.receive() == answer + "\n")
        #expect(try client.receive() == "", "the node closes")
      }
    }
  }

  @Test("white space before the first request has no meaning, however it arrives")
  func whiteSpace() async throws {
    try await withNode { port in
      for (spaces, request, answer) in [
        (" \r\n\t", "\n{\"type\":\"ping\"}", #"{"type":"ping","is_alive":true,"addr":"127.0.0.1:\#(port)"}"#),
        ("\n", "PING\r\n", "+PONG\r"), ("\r\n", "GET /livez HTTP/1.0\r\n\r\n", "HTTP/1.1 200 OK\r"),
      ] {
        let client = try SocketClient(port: port)
        try client.send(spaces)
        usleep(1_000)
        try client.send(request)
        #expect(try client.receive().hasPrefix(answer + "\n"))
      }
    }
  }

  @Test("a connection that stays open: 2,000 pipelined requests, one response line each, in order", .long)
  func pipelined() async throws {
    try await withNode { port in
      let client = try SocketClient(port: port)
      var requests = ""
      var answers = ""
      for number in 0..<1_000 {
        requests +=
          #"{"type":"put","key":"k","value":\#(number)}"# + "\n" + #"{"type":"get","key":"k"}"# + "\n"
        answers += #"{"type":"put","data":true}"# + "\n"
        answers += #"{"type":"get","data":{"type":"get","key":"k","value":\#(number)}}"# + "\n"
      }
      try client.send(requests)
      client.endOutput()
      #expect(try client.receiveToEnd() == answers)
    }
  }

  @Test("a megabyte can be written and read, and an idle connection stays open")
  func largeValue() async throws {
    try await withNode { port in
      let value = "\"" + String(repeating: "é", count: 500_000) + "\""
      let client = try SocketClient(port: port)
      try client.send("{\"type\":\"put\",\"key\":\"k\",\"value\":\(value),\"keep\":true}")
      #expect(try client.receive() == #"{"type":"put","data":true}"# + "\n")
      try client.send(#"{"type":"get","key":"k"}"#)
      #expect(
        try client.receiveToEnd()
          == "{\"type\":\"get\",\"data\":{\"type\":\"get\",\"key\":\"k\",\"value\":\(value)}}\n")
    }
  }

  @Test("an unfinished object, garbage, and a disconnect do not affect other clients")
  func badClients() async throws {
    var options = JSONProtocolOptions()
    options.receiveMillisecondsMax = 50
    try await withNode(options: options) { port in
      let good = try SocketClient(port: port)
      let endless = try SocketClient(port: port)
      try endless.send(#"{"type":"put","key":"#)
      let rubbish = try SocketClient(port: port)
      try rubbish.send("[1,2]")
      do {
        let leaving = try SocketClient(port: port)
        try leaving.send(#"{"type":"put","key":"k","value":1}"#)
      }
      #expect(try rubbish.receiveToEnd().contains(#""code":"not_an_object""#))
      try good.send(#"{"type":"put","key":"k","value":1}"# + "\n")
      #expect(try good.receive() == #"{"type":"put","data":true}"# + "\n")
      try good.send(#"{"type":"status"}"#)
      #expect(try good.receiveToEnd().contains(#""role":"leader""#))
      try endless.send(#""k","value":2}"#)
      #expect(try endless.receiveToEnd() == #"{"type":"put","data":true}"# + "\n")
    }
  }

  @Test("if all clients together use too much memory, the largest one is disconnected")
  func commonLimit() async throws {
    var options = JSONProtocolOptions()
    options.clientBytesMax = 100_000
    try await withNode(options: options) { port in
      let greedy = try SocketClient(port: port)
      let modest = try SocketClient(port: port)
      let start = #"{"type":"put","key":"k","value":""#
      try modest.send(start + String(repeating: "m", count: 30_000))
      try greedy.send(start + String(repeating: "g", count: 80_000))
      #expect(try greedy.receiveToEnd().contains(#""code":"busy""#))
      try modest.send("\"}\n")
      #expect(try modest.receive() == #"{"type":"put","data":true}"# + "\n")
    }
  }
}
