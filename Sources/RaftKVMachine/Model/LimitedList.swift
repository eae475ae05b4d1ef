import RaftCore

/// A list of items whose total size is limited to the maximum size of an answer.
struct LimitedList {
  private(set) var items: [Reply] = []
  private var bytes = 0

  mutating func append(_ item: Reply) throws(CommandError) {
    bytes += item.bytes
    guard bytes <= AnswerLimit.replyBytes else { throw AnswerLimit.tooLong }
    items.append(item)
  }
}
