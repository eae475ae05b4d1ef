import RaftCore

/// A list of items whose total size is limited to the maximum size of an answer.
struct SizeLimitedReplyList {
  private(set) var items: [Reply] = []
  private var bytes = 0
  private let limit: CommandByteLimit

  init(_ meter: borrowing WorkMeter) { limit = meter.replyLimit }

  mutating func append(_ item: Reply) throws(CommandError) {
    bytes += item.bytes
    try limit.check(bytes)
    items.append(item)
  }
}
