import Foundation
import RaftCore
import RaftSystem
import RaftTestSupport
import RaftTransport
import Testing

@Suite("Clients over real sockets", .realTime, .timeLimit(.minutes(5)))
struct ClientConnectionTests {
  @Test("a client that ends its output still gets its response")
  func halfClose() async throws {
    let node = try TestNode(1)
    let request = Bytes(repeating: 0x41, count: 500_000)
    let answer = try await onThread {
      let client = try RawClient(node.endpoint)
      let reader = Thread {
        try? client.send(request)
        client.endOutput()
      }
      reader.start()
      return try client.receiveAll()
    }
    #expect(answer == request)
    await node.stop()
  }

  @Test("input that a handler keeps, and output that has to wait, outlive the reuse of their buffers")
  func reusedBuffers() async throws {
    final class LateEcho: StreamHandler {
      private var pieces: [Bytes] = []
      func received(_ bytes: Bytes, on connection: StreamConnection) { pieces.append(bytes) }
      func closed(_ connection: StreamConnection, reason: String) {}
      func inputEnded(on connection: StreamConnection) {
        var buffer = ByteBuffer()
        for piece in pieces {
          buffer.append(piece[...])
          connection.write(buffer)
          buffer.removeAll()
        }
        connection.closeAfterFlush()
      }
    }
    let node = try TestNode(1)
    node.loop.run { node.serve = { _ in LateEcho() } }
    var request = Bytes(0x41...0x5B)
    for _ in 0..<19 { request += request }
    let isSame = try await onThread { [request] in
      let client = try RawClient(node.endpoint)
      try client.send(request)
      client.endOutput()
      return try client.receiveAll() == request
    }
    #expect(isSame)
    await node.stop()
  }

  @Test("a response of up to 1,024 bytes arrives in one recv, and then the connection closes")
  func oneWrite() async throws {
    let node = try TestNode(1)
    let answer = Bytes(repeating: 0x42, count: 1_024)
    node.loop.run { node.serve = { _ in AnswerHandler(answer) } }
    for _ in 0..<20 {
      try await onThread {
        let client = try RawClient(node.endpoint)
        try client.send("{}")
        #expect(try client.receive() == answer)
        #expect(try client.receive().isEmpty)
      }
    }
    await node.stop()
  }

  @Test("an early response is not lost while the client is still sending")
  func earlyAnswer() async throws {
    let node = try TestNode(1)
    let answer = Bytes(repeating: 0x42, count: 200_000)
    node.loop.run { node.serve = { _ in AnswerHandler(answer) } }
    try await onThread {
      let client = try RawClient(node.endpoint)
      try client.send(Bytes(repeating: 0x41, count: 300_000))
      #expect(try client.receiveAll() == answer)
    }
    await node.stop()
  }

  @Test("TLS is rejected with a plain-text error; an unknown first byte ends the connection and is reported")
  func unknownProtocols() async throws {
    let node = try TestNode(1)
    let answer = try await onThread {
      let client = try RawClient(node.endpoint)
      try client.send([0x16, 0x03, 0x01])
      return try client.receiveAll()
    }
    #expect(String(decoding: answer, as: UTF8.self).contains("TLS"))
    node.loop.run { node.serve = { _ in nil } }
    let silence = try await onThread {
      let client = try RawClient(node.endpoint)
      try client.send([0xC3])
      return try client.receiveAll()
    }
    #expect(silence.isEmpty)
    await node.wait(for: .violation("unknown protocol, with the first byte 0xc3; connection closed"))
    await node.stop()
  }

  @Test("over the limit, a client from the same address gets an error, while a peer can still connect")
  func limit() async throws {
    var options = TransportOptions()
    options.clientConnectionsMax = 5
    options.reserveConnectionsMax = 2
    options.reserveMilliseconds = 100
    let (a, b) = (try TestNode(1), try TestNode(2, options: options))
    let idle = try await onThread { try (0..<5).map { _ in try RawClient(b.endpoint) } }
    try await onThread {
      let silent = try RawClient(b.endpoint)
      // The time for the first bytes begins when the loop accepts the connection.
      let talking = try b.loop.run {
        let client = try RawClient(b.endpoint)
        try client.send("{\"type\":\"ping\"}")
        return client
      }
      #expect(try talking.receiveAll() == EchoHandler.noPlace)
      #expect(try silent.receiveAll().isEmpty)
    }
    a.connect(to: b)
    await a.waitForLinks(to: b)
    #expect(b.loop.run { b.transport.peerConnections } == 2)
    try await onThread {
      try idle[3].send("still served")
      #expect(try idle[3].receive() == Bytes("still served".utf8))
    }
    await a.stop()
    await b.stop()
  }

  @Test("the address with the most connections loses the one that was idle longest", .linux(for: "127.0.0.2"))
  func room() async throws {
    var options = TransportOptions()
    options.clientConnectionsMax = 4
    let node = try TestNode(1, options: options)
    try await onThread {
      let many = try (0..<4).map { _ in try RawClient(node.endpoint) }
      for number in [2, 0, 1, 3, 2] {
        try many[number].send("a")
        #expect(try many[number].receive() == [0x61])
      }
      var others: [RawClient] = []
      for loser in [0, 1] {
        let other = try RawClient(node.endpoint, from: 0x7F00_0002)
        try other.send("b")
        #expect(try other.receive() == [0x62])
        #expect(try many[loser].receiveAll() == EchoHandler.noPlace)
        others.append(other)
      }
      // Both addresses now have the same number, and neither loses a connection to the other.
      let late = try RawClient(node.endpoint, from: 0x7F00_0002)
      try late.send("c")
      #expect(try late.receiveAll() == EchoHandler.noPlace)
      try many[2].send("e")
      #expect(try many[2].receive() == [0x65])
      withExtendedLifetime(others) {}
    }
    await node.stop()
  }

  @Test("a client that does not read its responses is disconnected, and an idle one is not")
  func unread() async throws {
    var options = TransportOptions()
    options.unreadMillisecondsMax = 100
    let node = try TestNode(1, options: options)
    node.loop.run {
      node.serve = { _ in AnswerHandler(Bytes(repeating: 0x42, count: 64 << 20), closes: false) }
    }
    try await onThread {
      let (idle, deaf) = (try RawClient(node.endpoint), try RawClient(node.endpoint))
      try deaf.send("x")
      while node.loop.run({ node.transport.clientConnections }) > 1 { usleep(1_000) }
      try idle.send("x")
      #expect(try idle.receive(exactly: 1_000).count == 1_000)
      withExtendedLifetime(deaf) {}
    }
    await node.stop()
  }

  @Test("if even the reserve is full, the client that has waited there longest makes room for the next")
  func reserveFull() async throws {
    var options = TransportOptions()
    options.clientConnectionsMax = 1
    options.reserveConnectionsMax = 1
    options.reserveMilliseconds = 60_000
    let (a, b) = (try TestNode(1), try TestNode(2, options: options))
    let clients = try await onThread {
      let clients = try (0..<3).map { _ in try RawClient(b.endpoint) }
      #expect(try clients[1].receiveAll().isEmpty)
      return clients
    }
    a.connect(to: b)
    await a.waitForLinks(to: b)
    withExtendedLifetime(clients) {}
    await a.stop()
    await b.stop()
  }

  @Test("unfinished handshakes do not keep nodes out")
  func silentHandshakes() async throws {
    var options = TransportOptions()
    options.peerConnectionsMax = 4
    options.handshakeMillisecondsMax = 600_000
    let (a, b) = (try TestNode(1), try TestNode(2, options: options))
    let strangers = try await onThread {
      try (0..<8).map { _ in
        let stranger = try RawClient(b.endpoint)
        try stranger.send([FrameHeader.magic[0]])
        return stranger
      }
    }
    a.connect(to: b)
    await a.waitForLinks(to: b)
    withExtendedLifetime(strangers) {}
    await a.stop()
    await b.stop()
  }

  @Test("a client in the reserve is served once another leaves")
  func promoted() async throws {
    var options = TransportOptions()
    options.clientConnectionsMax = 1
    options.reserveMilliseconds = 60_000
    let node = try TestNode(1, options: options)
    try await onThread {
      let first = try RawClient(node.endpoint)
      let second = try RawClient(node.endpoint)
      try first.send("a")
      #expect(try first.receive() == [0x61])
      first.endOutput()
      #expect(try first.receiveAll().isEmpty)
      while node.loop.run({ node.transport.clientConnections }) > 0 { usleep(1_000) }
      try second.send("b")
      #expect(try second.receive() == [0x62])
    }
    await node.stop()
  }

  @Test("after a client connection pauses reading, it continues later without loss")
  func backPressure() async throws {
    let node = try TestNode(1)
    let handler = PausingHandler()
    node.loop.run { node.serve = { _ in handler } }
    let total = 5_000_000
    let answer = try await onThread {
      let client = try RawClient(node.endpoint)
      try client.send(Bytes(repeating: 0x41, count: total))
      client.endOutput()
      return try client.receiveAll()
    }
    #expect(String(decoding: answer, as: UTF8.self) == "\(total)")
    await node.stop()
  }

  @Test("a port in use and another machine's address cause a readable error")
  func cannotListen() async throws {
    let node = try TestNode(1)
    let error = #expect(throws: TransportError.self) { try TestNode(2, endpoint: node.endpoint) }
    #expect(error == .addressInUse(node.address))
    #expect(error?.description.contains("already in use") == true)
    let foreign = try Endpoint("203.0.113.7:5000")
    #expect(throws: TransportError.addressNotAvailable("203.0.113.7:5000")) {
      try TestNode(3, endpoint: foreign)
    }
    await node.stop()
  }

  @Test("stopping closes idle and partly served clients, frees the port, and completes")
  func stops() async throws {
    var options = TransportOptions()
    options.stopMillisecondsMax = 50
    let node = try TestNode(1, options: options)
    let clients = try await onThread {
      let clients = try (0..<20).map { _ in try RawClient(node.endpoint) }
      for client in clients[..<5] { try client.send("x") }
      for client in clients[..<5] { #expect(try client.receive() == [0x78]) }
      return clients
    }
    await node.stop()
    let rests = try await onThread { try clients.map { try $0.receiveAll() } }
    #expect(rests == Array(repeating: [], count: clients.count))
    let successor = try TestNode(1, endpoint: node.endpoint)
    await successor.stop()
  }

  /// libdispatch on Linux crashed or hung under load when sources were handled outside of their queue.
  /// `RAFTNODE_CHURN=100000` runs the long form.
  @Test("thousands of short connections come and go, however they end, without leaving any behind")
  func churn() async throws {
    let count = ProcessInfo.processInfo.environment["RAFTNODE_CHURN"].flatMap { Int($0) } ?? 4_000
    let (a, b) = (try TestNode(1), try TestNode(2))
    a.connect(to: b)
    await a.waitForLinks(to: b)
    try await withThrowingTaskGroup(of: Void.self) { group in
      for worker in 0..<8 {
        group.addTask {
          try await onThread {
            for number in stride(from: worker, to: count, by: 8) {
              try Self.shortConnection(to: b.endpoint, number: number)
            }
          }
        }
      }
      try await group.waitForAll()
    }
    #expect(a.send([1], to: b))
    await b.wait(for: .received([1], from: a.me.node))
    await b.waitUntilNoClients()
    await a.stop()
    await b.stop()
  }

  private static func shortConnection(to endpoint: Endpoint, number: Int) throws {
    let client = try RawClient(endpoint)
    switch number % 5 {
    case 0: break
    case 1:
      try client.send("ping")
      if try client.receive() != Bytes("ping".utf8) { Issue.record("connection \(number) was not served") }
    case 2:
      try client.send("ping")
      client.reset()
    case 3: client.reset()
    default:
      try client.send("bye")
      client.endOutput()
      if try client.receiveAll() != Bytes("bye".utf8) { Issue.record("connection \(number) was not served") }
    }
  }
}

/// Pauses after each chunk and continues in a later turn. Responds with the number of bytes.
private final class PausingHandler: StreamHandler, @unchecked Sendable {
  private var count = 0

  func received(_ bytes: Bytes, on connection: StreamConnection) {
    count += bytes.count
    connection.pauseReading()
    connection.loop.schedule(after: 1) { connection.resumeReading() }
  }

  func inputEnded(on connection: StreamConnection) {
    connection.write(Bytes("\(count)".utf8))
    connection.closeAfterFlush()
  }

  func closed(_ connection: StreamConnection, reason: String) {}
}
