import Glibc
import RaftKV
import Testing

/// The ways to get a store. Each test of behavior runs with both.
enum StoreFace: CaseIterable, Sendable {
  case embedded
  case client
}

/// A port of 127.0.0.1 that the system gives to no one else. Its socket never listens, so a node can.
final class HeldPort: Sendable {
  let address: String
  private let descriptor: Int32

  init() throws {
    let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
    var isOn: Int32 = 1
    setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &isOn, 4)
    var place = sockaddr_in()
    (place.sin_family, place.sin_addr.s_addr) = (sa_family_t(AF_INET), UInt32(0x7F00_0001).bigEndian)
    var length = socklen_t(MemoryLayout<sockaddr_in>.size)
    let isBound = withUnsafeMutablePointer(to: &place) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        bind(descriptor, $0, length) == 0 && getsockname(descriptor, $0, &length) == 0
      }
    }
    try #require(isBound)
    self.descriptor = descriptor
    address = "127.0.0.1:\(UInt16(bigEndian: place.sin_port))"
  }

  deinit { close(descriptor) }
}

extension KeyValueStore.Options {
  /// Options under which a busy machine causes no timeout.
  static var patient: Self {
    var options = Self()
    options.timeout = .seconds(60)
    return options
  }
}

/// Runs `body` with the store of a cluster of one, or of a node that waits in vain for its peer.
func withStore(
  _ face: StoreFace, options: KeyValueStore.Options = .patient, hasMajority: Bool = true,
  _ body: (_ store: KeyValueStore, _ node: KeyValueStore) async throws -> Void
) async throws {
  let (port, absent) = (try HeldPort(), try HeldPort())
  let node = try await KeyValueStore.start(
    at: port.address, peers: hasMajority ? [] : [absent.address], servingClients: face == .client,
    options: options)
  var store = node
  do {
    if hasMajority { try await node.ready() }
    if face == .client { store = try await KeyValueStore.connect(to: [port.address], options: options) }
    try await body(store, node)
  } catch {
    Issue.record(error)
  }
  await store.close()
  await node.close()
  withExtendedLifetime((port, absent)) {}
}

/// Returns the error of a call that must fail with `code`.
@discardableResult
func expectFailure<Outcome>(
  _ code: KeyValueError.Code, sourceLocation: SourceLocation = #_sourceLocation,
  _ call: () async throws -> Outcome
) async throws -> KeyValueError {
  let error = try await #require(throws: KeyValueError.self, sourceLocation: sourceLocation) {
    _ = try await call()
  }
  #expect(error.code == code, "\(error)", sourceLocation: sourceLocation)
  return error
}

extension AsyncSequence {
  /// Returns the first elements, at most `count`.
  func collected(_ count: Int = .max) async throws -> [Element] {
    var elements: [Element] = []
    var iterator = makeAsyncIterator()
    while elements.count < count, let element = try await iterator.next() { elements.append(element) }
    return elements
  }
}

struct StoredProfile: Codable, Equatable, Sendable {
  var name: String
  var visits: Int64 = 0
}
