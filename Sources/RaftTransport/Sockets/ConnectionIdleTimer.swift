/// Measures for how long a connection has been idle, from one sample per second, so that requests needn't reset a timer.
struct ConnectionIdleTimer {
  /// The connection's ``StreamConnection/lastInput`` at the previous sample; nil if the connection was in use.
  private var lastInput: UInt64?
  private var seconds = 0

  /// Takes a sample, and returns the number of whole seconds for which the connection has certainly been idle.
  mutating func sample(lastInput: UInt64, isInUse: Bool) -> Int {
    seconds = !isInUse && lastInput == self.lastInput ? seconds + 1 : 0
    self.lastInput = isInUse ? nil : lastInput
    return seconds
  }
}
