// A client sends `incr KEY` or `get KEY`. The reply is `ok VALUE`; or `retry REASON` if nothing has happened; or `unknown`
// if the increment may still take effect.

import Foundation
import RaftCore

struct Client {
  let address: sockaddr_in
  let deadline = now() + 200
}

extension Driver {
  mutating func serve(_ request: Bytes, from sender: sockaddr_in) {
    let words = String(decoding: request, as: UTF8.self).split(whereSeparator: \.isWhitespace).map(
      String.init)
    let client = Client(address: sender)
    // A peer whose message was damaged must get no reply, or both nodes would answer each other forever.
    guard words.count == 2, ["incr", "get"].contains(words[0]) else { return }
    guard words[1].utf8.count <= 1_000 else {
      return reply("error: a key has at most 1000 bytes", to: client)
    }
    if words[0] == "incr" { propose(words[1], for: client) } else { read(words[1], for: client) }
  }

  func reply(_ text: String, to client: Client) { socket.send(Bytes("\(text)\n".utf8), to: client.address) }

  // example: propose
  mutating func propose(_ key: String, for client: Client) {
    do {
      proposals.append((try node.propose(key, bytes: UInt32(key.utf8.count), into: &outputs), client))
    } catch {
      let leader = node.leader.flatMap { node.configuration.member($0) }
      reply("retry \(leader.map { "at \($0.address)" } ?? "later"): \(error)", to: client)
    }
  }

  mutating func apply() {
    while let range = node.takeCommitted(bytesMax: 1 << 20) {
      for entry in node.entries(after: range.after, through: range.through) ?? [] {
        var value: UInt64 = 0
        if case .payload(let key) = entry.content { value = counters.increment(key) }
        for (proposed, client) in proposals where proposed.index == entry.id.index {
          reply(proposed == entry.id ? "ok \(value)" : "retry later: the entry was overwritten", to: client)
        }
        proposals.removeAll { $0.entry.index == entry.id.index }
      }
      node.didApply(through: range.through)
    }
  }
  // end

  // example: read
  mutating func read(_ key: String, for client: Client) {
    readCount += 1
    let id = ReadID(boot: boot, number: readCount)
    reads.append((id, nil, key, client))
    node.readIndex(id, into: &outputs)
  }

  mutating func note(_ outcome: ReadOutcome) {
    guard let position = reads.firstIndex(where: { $0.id == outcome.id }) else { return }
    if let index = outcome.readIndex {
      reads[position].index = index
    } else {
      reply("retry later: no leader has confirmed the read", to: reads.remove(at: position).client)
    }
  }

  mutating func answerReads() {
    for (position, read) in reads.enumerated().reversed() {
      guard let index = read.index, index <= node.appliedIndex else { continue }
      reply("ok \(counters.values[read.key] ?? 0)", to: reads.remove(at: position).client)
    }
  }
  // end

  mutating func expireClients() {
    let time = now()
    while let first = proposals.first, first.client.deadline <= time {
      reply("unknown", to: proposals.removeFirst().client)
    }
    while let first = reads.first, first.client.deadline <= time {
      reply("retry later: the read has timed out", to: reads.removeFirst().client)
    }
  }
}
