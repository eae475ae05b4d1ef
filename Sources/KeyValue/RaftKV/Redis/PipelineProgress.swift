/// What has become of the requests that a client has sent without waiting for their replies.
///
/// After `LOADING` or a closed connection, libraries send all of them again. So neither may follow a write of that pipeline, and no
/// write may follow a `LOADING`.
///
/// The protocol doesn't mark the end of a pipeline. It ends here once all requests are answered, unless it may have more chunks.
struct PipelineProgress {
  /// The smallest buffer that libraries send before a pipeline is complete, in bytes.
  private static var chunkBytesMin: Int { 4 << 10 }
  /// The time after a write or a rejection in which another chunk counts as part of its pipeline, in milliseconds. Without a limit, a
  /// client that retries a long pipeline on the same connection would be rejected for ever.
  private static var chunkMillisecondsMax: UInt64 { 1_000 }

  /// Whether a write of the pipeline has run, or may have.
  private(set) var hasWritten = false
  /// The failure of a request that came before any such write.
  private(set) var rejection: TransientFailure?
  /// The time of the latest input or answer, and that of the latest write or the rejection, in milliseconds.
  private var now: UInt64 = 0
  private var eventTime: UInt64 = 0
  /// The input, and the answered commands on data, since the connection was last at rest.
  private var byteCount = 0
  private var commandCount = 0

  /// Whether the client may have sent only a part of the pipeline, even if all that has arrived is answered.
  var mayContinue: Bool {
    byteCount >= Self.chunkBytesMin && commandCount > 1 && now < eventTime + Self.chunkMillisecondsMax
  }

  /// - Parameter isAtRest: Whether all earlier input is answered.
  mutating func noteInput(bytes: Int, at time: UInt64, isAtRest: Bool) {
    advance(to: time)
    if isAtRest {
      if !mayContinue { (hasWritten, rejection) = (false, nil) }
      (byteCount, commandCount) = (0, 0)
    }
    byteCount &+= bytes
  }

  mutating func advance(to time: UInt64) { now = max(now, time) }

  mutating func noteAnswers(count: Int) { commandCount &+= count }

  mutating func noteWrite() { (hasWritten, eventTime) = (true, now) }

  mutating func note(_ failure: TransientFailure) {
    if failure.mayHaveRun {
      noteWrite()
    } else if !hasWritten, rejection == nil {
      (rejection, eventTime) = (failure, now)
    }
  }
}
