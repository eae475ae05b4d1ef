import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("A node as a service, and behind other addresses")
  struct ServiceTests {
    /// The socket on which systemd would listen.
    private final class NoticeSocket {
      let path = "/tmp/raftnode-\(UUID().uuidString)"
      private let descriptor: Int32
      private var text = ""

      init() throws {
        descriptor = socket(AF_UNIX, datagramSocketType, 0)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        let name = Array(path.utf8)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: name) }
        let status = withUnsafePointer(to: &address) { pointer in
          pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
            bind(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
          }
        }
        try #require(status == 0, "\(path): \(String(cString: strerror(errno)))")
      }

      deinit {
        close(descriptor)
        unlink(path)
      }

      /// Waits until the node sends `line`.
      func await(_ line: String) throws {
        try eventually("the service supervisor is told \(line); it was told:\n\(text)") {
          var bytes = [UInt8](repeating: 0, count: 4_096)
          while case let count = recv(descriptor, &bytes, bytes.count, Int32(MSG_DONTWAIT)),
            count > 0
          {
            text += String(decoding: bytes[..<count], as: UTF8.self)
          }
          return text.split(separator: "\n").contains(line[...]) ? () : nil
        }
      }
    }

    @Test("a node notifies systemd when it listens, waits for others, knows a leader, and stops")
    func notifications() throws {
      let supervisor = try NoticeSocket()
      let ports = try (0..<2).map { _ in try Port() }
      let first = try NodeProcess(
        at: ports[0], peers: [ports[1].address], environment: ["NOTIFY_SOCKET": supervisor.path])
      defer { [first].kill() }
      // The other node isn't running. If a service became ready only with a leader, it never would.
      try supervisor.await("READY=1")
      try supervisor.await("STATUS=waiting for \(ports[1].address) to bootstrap the cluster")
      let second = try NodeProcess(at: ports[1], peers: [ports[0].address])
      defer { [second].kill() }
      let status = try first.awaitLeader()
      try supervisor.await("STATUS=\(status.leader ?? "nobody") leads term \(status.term)")
      first.send(SIGTERM)
      try supervisor.await("STOPPING=1")
      #expect(try first.process.awaitEnd() == .exited(0))
    }

    @Test("nodes that listen on every address form a cluster at their --ip addresses")
    func otherAddresses() throws {
      let ports = try (0..<3).map { _ in try Port() }
      // Every address in 127.0.0.0/8 refers to this machine.
      let told = ports.enumerated().map { "127.0.0.\(2 + $0.offset):\($0.element.number)" }
      let nodes = try zip(ports, told).map { port, address in
        try NodeProcess(
          at: port, peers: told.filter { $0 != address }, options: ["--listen", "0.0.0.0:\(port.number)"],
          telling: address)
      }
      defer { nodes.kill() }
      for node in nodes {
        let status = try node.awaitLeader()
        #expect(Set(status.members.map(\.address)) == Set(told))
      }
      try nodes[0].insist(on: Request.put("k", "1"))
      #expect(try nodes[2].insist(on: Request.get("k")).value == "1")
    }
  }
}
