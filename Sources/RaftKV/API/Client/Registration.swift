import RaftCore
import RaftServer

/// A key that exists while its owner renews it.
///
/// The latest owner wins, so that a restarted service needn't wait for its old key to expire. Owners recognize their
/// key by its version. Counter-example to the value: a new process registers the same address while the old one drains
/// its requests, and the old one then deletes the key.
package struct Registration: Sendable {
  private let store: KeyValueStore
  private let key: String
  private let value: Bytes
  private let lifetime: Duration
  /// The version of the owner's last write; nil if its outcome is unknown.
  private var version: UInt64?
  /// Whether the key was last seen with the write of another client.
  private var isDisplaced = false

  /// Sets the key to a JSON text.
  package init(_ key: String, json value: Bytes, lifetime: Duration, in store: KeyValueStore)
    async throws(KeyValueError)
  {
    (self.store, self.key, self.value, self.lifetime) = (store, key, value, lifetime)
    try await write(put, until: store.deadline(nil))
  }

  private func request(_ type: String) -> StoreRequest {
    StoreRequest(type, on: .write, needsSession: true).with("namespace", store.namespace).with("key", key)
  }

  private var put: StoreRequest {
    request("put").with("value", json: value).with("version", true)
      .with("ttl", json: Bytes("\(lifetime.millisecondsRoundedUp)e-3".utf8))
  }

  private func ifOwned(_ request: StoreRequest) -> StoreRequest {
    request.with("if_value", json: value).with("if_version", version)
  }

  private mutating func write(_ request: StoreRequest, until deadline: Deadline) async throws(KeyValueError) {
    do { version = try await store.perform(request, about: key, until: deadline)["version"]?.integer() } catch
    {
      if error.mayHaveBeenApplied, !isDisplaced { version = nil }
      if let current = error.currentVersion { isDisplaced = current != 0 }
      throw error
    }
    isDisplaced = false
  }

  /// Renews the key, and sets it again if it is gone. It deletes the key after `body`.
  ///
  /// - Parameter report: Receives the error when renewals begin to fail, and nil when they succeed again.
  package func keep<Outcome>(
    during body: () async throws -> Outcome, report: @escaping @Sendable (KeyValueError?) -> Void
  ) async throws -> Outcome {
    let keeper = Task { await renewedUntilCancelled(report) }
    let result = await Result(awaiting: body)
    keeper.cancel()
    let last = await keeper.value
    let call = StoreCall(last.ifOwned(request("delete")), until: store.deadline(min(lifetime, store.timeout)))
    call.isLasting = true
    // If this fails, the key expires.
    _ = try? await store.perform(call)
    return try result.get()
  }

  private func renewedUntilCancelled(_ report: (KeyValueError?) -> Void) async -> Registration {
    var current = self
    var reported: KeyValueError.Code?
    var next = store.deadline(lifetime / 3)
    while true {
      await store.sleep(for: next.remaining)
      next = store.deadline(lifetime / 3)
      var failure: KeyValueError?
      do { try await current.renew() } catch { failure = error }
      guard !Task.isCancelled else { return current }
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
