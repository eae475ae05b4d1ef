import RaftCore

/// A message on its way to subscribers, most of which share one encoding of it.
struct ChannelMessage {
  let channel: PubSubChannelName
  private let text: Bytes
  private var latest: (pattern: Bytes?, version: Int, bytes: Bytes)?

  init(_ text: Bytes, on channel: PubSubChannelName) { (self.text, self.channel) = (text, channel) }

  /// Returns the message in a version of the protocol, for a subscription by pattern or by name.
  mutating func encoded(for pattern: Bytes?, version: Int) -> Bytes {
    if let latest, latest.version == version, latest.pattern == pattern { return latest.bytes }
    let bytes = RESPWriter.encoded(push: parts(for: pattern), version: version)
    latest = (pattern, version, bytes)
    return bytes
  }

  func parts(for pattern: Bytes?) -> [Reply] {
    let start: [Reply] =
      pattern.map { [.bulk("pmessage"), .bulk($0)] } ?? [
        .bulk(channel.kind == .shard ? "smessage" : "message")
      ]
    return start + [.bulk(channel.name), .bulk(text)]
  }
}
