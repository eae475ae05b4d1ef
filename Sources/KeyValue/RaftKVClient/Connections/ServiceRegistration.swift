import RaftCore
import RaftReplica
import RaftTransport

/// A key that exists while its owner renews it.
///
/// The latest owner wins, so that a restarted service needn't wait for its old key to expire. Owners recognize their
/// key by its version. Counter-example to the value: a new process registers the same address while the old one drains
/// its requests, and the old one then deletes the key.
package struct ServiceRegistration: Sendable {
  private let store: KeyValueStore
  private let key: String
  private let value: Bytes
  private let lifetime: Duration
  /// The version of the owner's last write; nil if its outcome is unknown.
  private var version: UInt64?
  /// Whether the key was last seen with the write of another client.
  private var isDisplaced = false
  /// Whether this owner has ever set the key, and whether that may still exist.
  package private(set) var isSet = false
  private var mayBeSet = false
  /// The error of the latest write that has failed by itself, and not by a cancellation.
  package private(set) var lastFailure: KeyValueError?

  /// Describes a key with a JSON text.
  package init(_ key: String, json value: Bytes, lifetime: Duration, in store: KeyValueStore) {
    (self.store, self.key, self.value, self.lifetime) = (store, key, value, lifetime)
  }

  /// Sets the key, whoever has it.
  package mutating func set() async throws(KeyValueError) {
    try await write(put, until: store.deadline(nil))
    isSet = true
  }

  private func request(_ type: String) -> EncodedClientRequest {
    EncodedClientRequest(type, on: .write, needsSession: true).with("namespace", store.namespace).with(
      "key", key)
  }

  private var put: EncodedClientRequest {
    request("put").with("value", json: value).with("version", true)
      .with("ttl", json: Bytes("\(lifetime.millisecondsRoundedUp)e-3".utf8))
  }

  private func ifOwned(_ request: EncodedClientRequest) -> EncodedClientRequest {
    request.with("if_value", json: value).with("if_version", version)
  }

  private mutating func write(_ request: EncodedClientRequest, until deadline: Deadline)
    async throws(KeyValueError)
  {
    let request = request.with("renewable", true)
    do { version = try await store.perform(request, about: key, until: deadline)["version"]?.integer() } catch
    {
      if error.mayHaveBeenApplied, !isDisplaced { (version, mayBeSet) = (nil, true) }
      if let current = error.currentVersion { isDisplaced = current != 0 }
      throw error
    }
    (isDisplaced, mayBeSet) = (false, true)
  }

  /// Renews the key, and sets it if it is gone or was never set. It deletes the key after `body`, even if the task is cancelled.
  /// A later call doesn't take the key from another owner again.
  ///
  /// - Parameter report: Receives the error when renewals begin to fail, and nil when they succeed again.
  package mutating func keep(
    during body: () async -> Void, report: @escaping @Sendable (KeyValueError?) -> Void
  ) async {
    let executor = store.client.loop.world?.executor
    let keeper = Task(executorPreference: executor) { [self] in await renewedUntilCancelled(report) }
    await body()
    keeper.cancel()
    self = await keeper.value
    guard exchange(&mayBeSet, with: false) else { return }
    let call = RetriedClientCall(
      ifOwned(request("delete")), until: store.deadline(min(lifetime, store.timeout)))
    call.isLasting = true
    // If this fails, the key expires.
    _ = await Task(executorPreference: executor) { [store] in try? await store.perform(call) }.value
  }

  private func renewedUntilCancelled(_ report: (KeyValueError?) -> Void) async -> ServiceRegistration {
    var current = self
    var reported: KeyValueError.Code?
    var next = store.deadline(mayBeSet ? lifetime / 3 : .zero)
    while true {
      await store.sleep(for: next.remaining)
      next = store.deadline(lifetime / 3)
      var failure: KeyValueError?
      do {
        if current.isSet { try await current.renew() } else { try await current.set() }
      } catch {
        failure = error
      }
      guard !Task.isCancelled else { return current }
      current.lastFailure = failure ?? current.lastFailure
      if exchange(&reported, with: failure?.code) != failure?.code { report(failure) }
    }
  }

  private mutating func renew() async throws(KeyValueError) {
    do { try await write(ifOwned(put), until: store.deadline(lifetime)) } catch {
      guard error.currentVersion == 0 else { throw error }
      try await write(put.with("if_absent", true), until: store.deadline(lifetime))
    }
  }
}
