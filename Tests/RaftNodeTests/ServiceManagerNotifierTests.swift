import Foundation
import RaftCore
import RaftServer
import RaftTestSupport
import Testing

@testable import RaftProcess

@Suite("Notifications to systemd")
struct ServiceManagerNotifierTests {
  /// A socket that receives datagrams, like that of systemd.
  private final class NoticeSocket {
    let path: String
    private let descriptor: Int32

    init(path: String) throws {
      self.path = path
      descriptor = socket(AF_UNIX, datagramSocketType, 0)
      var address = sockaddr_un()
      address.sun_family = sa_family_t(AF_UNIX)
      let name = Array(path.utf8)
      withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: name) }
      if path.hasPrefix("@") { address.sun_path.0 = 0 }
      let length = path.hasPrefix("@") ? 2 + name.count : MemoryLayout<sockaddr_un>.size
      let status = withUnsafePointer(to: &address) { pointer in
        pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
          bind(descriptor, $0, socklen_t(length))
        }
      }
      try #require(status == 0, "\(path): \(String(cString: strerror(errno)))")
    }

    deinit {
      close(descriptor)
      unlink(path)
    }

    /// The next datagram, or nil if there is none.
    func next() -> String? {
      var bytes = [UInt8](repeating: 0, count: 4_096)
      let count = recv(descriptor, &bytes, bytes.count, Int32(MSG_DONTWAIT))
      return count < 0 ? nil : String(decoding: bytes[..<count], as: UTF8.self)
    }
  }

  @Test(
    "fields are lines in one datagram, sent to a path or an abstract name", .linux(for: "abstract sockets"),
    arguments: ["/tmp/", "@"])
  func datagram(_ place: String) throws {
    let supervisor = try NoticeSocket(path: "\(place)raftnode-\(UUID().uuidString)")
    ServiceManagerNotifier.tell(
      [("READY", "1"), ("STATUS", "listens\nREADY=0\rSTOPPING=1")], at: supervisor.path)
    #expect(supervisor.next() == "READY=1\nSTATUS=listens\\nREADY=0\\rSTOPPING=1\n")
    #expect(supervisor.next() == nil)
  }

  @Test("a missing or invalid socket does not stop the node")
  func nobody() {
    for path in [nil, "", "relative", "/none/there", "/" + String(repeating: "x", count: 200), "vsock:2:1"] {
      ServiceManagerNotifier.tell([("READY", "1")], at: path)
    }
  }

  @Test("the status names the missing nodes, and later the leader")
  func status() {
    #expect(
      ServiceManagerNotifier.status(after: .waiting(for: ["h:1", "h:2"]))?.contains("waiting for h:1, h:2")
        == true)
    #expect(
      ServiceManagerNotifier.status(after: .leaderChanged(address: "h:1", term: Term(2)))
        == "h:1 leads term 2")
    #expect(ServiceManagerNotifier.status(after: .memberReachable(address: "h:1")) == nil)
  }
}
