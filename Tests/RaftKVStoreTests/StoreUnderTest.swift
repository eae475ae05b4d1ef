import RaftKV
import RaftTestSupport
import RaftTesting
import Testing

/// The ways to get a store. Each test of behavior runs with both.
enum StoreFace: CaseIterable, Sendable {
  case embedded
  case client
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
  let (port, absent) = (try ReservedPort(), try ReservedPort())
  let node = try await KeyValueStore.start(
    at: port.address, peers: hasMajority ? [] : [absent.address], store: .memory(),
    servingClients: face == .client,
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

/// Runs `body` with the store of a simulated cluster of one.
func withSimulatedStore(
  _ face: StoreFace, options: KeyValueStore.Options = .init(),
  _ body: @escaping @Sendable (KeyValueStore, TestCluster<KeyValueStore>) async throws -> Void
) async throws {
  try await TestCluster<KeyValueStore>.run(nodes: 1, options: options) { cluster in
    try await body(face == .client ? cluster.connect(options: options) : cluster[0], cluster)
  }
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
