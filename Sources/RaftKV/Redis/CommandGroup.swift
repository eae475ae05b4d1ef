/// Commands of a pipeline that run together.
struct CommandGroup {
  var calls: [KeyValueCall] = []
  /// Whether the group has any writes. If so, it starts with one.
  var isWrite = false
  var hasReads = false
  /// The number of reads after the last write.
  var trailingReads = 0
  private var bytes = 0
  /// Whether the only command may have to wait. Later commands then have to wait as well.
  var isBlocking = false

  mutating func takes(_ call: KeyValueCall, _ info: CommandInfo, _ options: RESPOptions) -> Bool {
    let isWrite = info.isWrite
    if !calls.isEmpty {
      guard !isBlocking, !info.isBlocking else { return false }
      // Reads between writes stay in the group. Counter-example to a separate step: SET GET SET GET … would
      // take a round trip for each command.
      guard isWrite == self.isWrite || self.isWrite, bytes + call.bytes <= options.groupBytesMax,
        calls.count < options.groupCountMax
      else { return false }
    }
    isBlocking = info.isBlocking
    self.isWrite = self.isWrite || isWrite
    hasReads = hasReads || !isWrite
    trailingReads = isWrite || !self.isWrite ? 0 : trailingReads + 1
    bytes += call.bytes
    calls.append(call)
    return true
  }
}
