import RaftCore
import RaftReplica
import RaftTransport

extension KeyValueStore {
  /// Sets a key to a value, which is stored as JSON.
  ///
  /// - Parameters:
  ///   - value: The value.
  ///   - key: The key.
  ///   - timeToLive: The time after which the key disappears. If nil, it stays, even if its former value would
  ///     have expired.
  ///   - condition: A condition for the key. If it doesn't hold, the call throws
  ///     ``KeyValueError/Code/conditionFailed``.
  ///   - timeout: The timeout; defaults to the store's.
  /// - Returns: The version of the value.
  @discardableResult
  public func put(
    _ value: some Encodable & Sendable, for key: String, expiringIn timeToLive: Duration? = nil,
    if condition: KeyValueCondition? = nil, timeout: Duration? = nil
  ) async throws(KeyValueError) -> UInt64 {
    try await apply([.put(value, for: key, expiringIn: timeToLive, if: condition)], timeout: timeout)
  }

  /// Removes a key. Without a condition, this also succeeds if the key is absent.
  public func delete(
    _ key: String, if condition: KeyValueCondition? = nil, timeout: Duration? = nil
  ) async throws(KeyValueError) {
    try await apply([.delete(key, if: condition)], timeout: timeout)
  }

  /// Adds to an integer atomically. An absent key counts as 0, and a key keeps its expiry time.
  ///
  /// - Returns: The sum.
  @discardableResult
  public func increment(
    _ key: String, by amount: Int64 = 1, if condition: KeyValueCondition? = nil, timeout: Duration? = nil
  ) async throws(KeyValueError) -> Int64 {
    let answer = try await commit([.increment(key, by: amount, if: condition)], until: deadline(timeout))
    guard let sum = answer.results.last?["value"]?.integer(Int64.self) else { throw Self.unreadableOutcome }
    return sum
  }

  /// Makes several writes atomically: all of them, or none if a condition doesn't hold.
  ///
  /// - Parameters:
  ///   - writes: Up to 32 writes, each for a different key. Each fencing token takes the place of one.
  ///   - timeout: The timeout; defaults to the store's.
  /// - Returns: The version of all values that were written.
  @discardableResult
  public func apply(_ writes: [KeyValueWrite], timeout: Duration? = nil) async throws(KeyValueError) -> UInt64
  {
    try await commit(writes, until: deadline(timeout)).version
  }

  /// Replaces a value with one computed from it, atomically. If another write comes between, `change` runs
  /// again with the new value, so it should have no side effects.
  ///
  /// - Parameters:
  ///   - key: The key.
  ///   - type: The type of the value. Fields that it doesn't have are lost.
  ///   - timeToLive: The time after which the key disappears. If nil, the new value gets the time that the old
  ///     one had left when it was read.
  ///   - timeout: The timeout for all attempts together; defaults to the store's.
  ///   - change: Receives the value, or nil if the key is absent. Returns the new value, or nil to remove the key.
  /// - Returns: The new value.
  /// - Throws: ``KeyValueError``, or what `change` throws.
  @discardableResult
  public func update<Value: Codable & Sendable>(
    _ key: String, as type: Value.Type = Value.self, expiringIn timeToLive: Duration? = nil,
    timeout: Duration? = nil, _ change: @Sendable (Value?) throws -> Value?
  ) async throws -> Value? {
    let deadline = deadline(timeout)
    var pauseMax: UInt64 = 1
    while true {
      let found = try await lookUp(key, until: deadline)
      let unchanged = KeyValueCondition.version(found["version"]?.integer() ?? 0)
      let remaining =
        timeToLive ?? found.duration("ttl").map { min(max($0, .milliseconds(1)), Deadline.longest) }
      let new = try change(try found.value(as: type, of: key, isConventional: usesConventionalJSON))
      let write: KeyValueWrite =
        new.map { .put($0, for: key, expiringIn: remaining, if: unchanged) } ?? .delete(key, if: unchanged)
      do {
        _ = try await commit([write], until: deadline)
        return new
      } catch {
        guard error.code == .conditionFailed else { throw error }
      }
      // Without a pause, all who lost would collide again. The next read reports a cancellation.
      await sleep(for: min(.milliseconds(client.loop.draw(in: 0...pauseMax)), deadline.remaining))
      pauseMax = min(2 * pauseMax, 128)
    }
  }

  // MARK: - Batches

  static var unreadableOutcome: KeyValueError {
    var error = KeyValueError.unreadable
    error.mayHaveBeenApplied = true
    return error
  }

  /// Returns the request for some writes, behind the checks of the fencing tokens.
  func batch(_ writes: [KeyValueWrite]) throws(KeyValueError) -> EncodedClientRequest {
    var list = Bytes("[".utf8)
    for write in fences.map(\.check) + writes {
      if list.count > 1 { list += ",".utf8 }
      list += try write.object(isConventional: usesConventionalJSON)
    }
    return EncodedClientRequest("batch", on: .write, needsSession: true).with("namespace", namespace)
      .with("ops", json: list + "]".utf8)
  }

  func commit(
    _ writes: [KeyValueWrite], until deadline: Deadline
  ) async throws(KeyValueError) -> (version: UInt64, results: [NodeResponseMessage]) {
    let request = try batch(writes)
    let answer: NodeResponseMessage
    do {
      answer = try await perform(request, until: deadline)
    } catch {
      guard error.isVerdict, let position = error.operation else {
        throw error.about(writes.count == 1 ? writes[0].key : nil)
      }
      if fences.indices.contains(position) { throw fences[position].loss("it has expired or was released") }
      throw error.about(writes.dropFirst(max(0, position - fences.count)).first?.key)
    }
    guard let version = answer["version"]?.integer() else { throw Self.unreadableOutcome }
    return (version, answer.objects("results"))
  }
}
