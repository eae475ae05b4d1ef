/// Takes the writes of tasks to a replica's loop. While it waits for resumed tasks, the replica begins no short batch.
final class WriteInbox: CallInbox, @unchecked Sendable {
  let host: ReplicaHost

  init(_ host: ReplicaHost) {
    self.host = host
    super.init(on: host.loop)
  }

  override func begin(_ call: WaitingCall) { unsafeDowncast(call, to: WriteCall.self).begin(in: self) }

  override func withdraw(_ call: WaitingCall) {
    unsafeDowncast(call, to: WriteCall.self).withdraw(from: host)
  }

  override func setGathering(_ isGathering: Bool) {
    host.running?.driver.awaitsCallers = isGathering
    if !isGathering { host.scheduleFlush() }
  }

  /// Resumes the task of a call whose writes have ended. Call this on the loop.
  ///
  /// - Parameter last: The answer to its last write.
  func answer(_ call: WriteCall, last: WriteCall.Answer) {
    if case .success = last { answer(call, isSuccess: true) } else { answer(call, isSuccess: false) }
  }
}
