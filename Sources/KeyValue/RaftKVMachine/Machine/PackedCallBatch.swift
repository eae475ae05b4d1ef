import RaftCore
import RaftStateMachine

import struct RaftSystem.ByteArrayBuilder

/// Short calls of a long transaction, packed into one call. Counter-example to an object for each: a million SETs of
/// 44 MB take 200 MB at every node before they have stored anything.
///
/// Layout: the namespace of the calls, and one word. It starts like an ``InternalOperationCall`` of kind 6. Each call follows as
/// the number of its words (1 byte), and each word as its length (1 byte) and its bytes. Outside of a transaction, or
/// if it's malformed, it's an unknown command.
///
/// The reply is the list of the calls' replies, or any other reply if all of them have that one.
package struct PackedCallBatch: Sendable {
  static var kind: UInt8 { 6 }
  static let head: Bytes = [0, kind]

  private let namespace: Bytes
  /// The calls, without the head.
  private let packed: ArraySlice<UInt8>
  /// The number of calls.
  package private(set) var count = 0

  /// Reads a call. Returns nil if it isn't a bundle.
  package init?(_ call: KeyValueCall) {
    guard call.isBundle else { return nil }
    (namespace, packed) = (call.namespace, call.arguments.slice(0).dropFirst(Self.head.count))
    var start = packed.startIndex
    while start < packed.endIndex {
      guard let end = end(ofCallAt: start) else { return nil }
      (start, count) = (end, count + 1)
    }
  }

  /// Returns the position after a call; nil if it has no words, or is cut off.
  private func end(ofCallAt start: Int) -> Int? {
    var place = start + 1
    for _ in 0..<packed[start] {
      guard place < packed.endIndex else { return nil }
      place += 1 + Int(packed[place])
    }
    return place > start + 1 && place <= packed.endIndex ? place : nil
  }

  /// The calls, in order. Each is unpacked when it's needed.
  package var calls: some Sequence<KeyValueCall> { unpacked(call(in:)) }

  /// The command of each call; nil for an unknown one. Unlike ``calls``, this allocates no memory.
  package var commands: some Sequence<CommandInfo?> {
    unpacked { CommandTable.find(packed[($0.lowerBound + 2)...].prefix(Int(packed[$0.lowerBound + 1]))) }
  }

  /// The most members that the calls can add.
  fileprivate var additionsMax: Int {
    var (start, count) = (packed.startIndex, 0)
    while start < packed.endIndex, let end = end(ofCallAt: start) {
      if packed[start] > 2 { count += memberCountMax(words: Int(packed[start]), initial: packed[start + 2]) }
      start = end
    }
    return count
  }

  private func unpacked<Item>(_ read: @escaping (Range<Int>) -> Item) -> UnfoldSequence<Item, Int> {
    sequence(state: packed.startIndex) { start in
      guard start < packed.endIndex, let end = end(ofCallAt: start) else { return nil }
      return .some(read(exchange(&start, with: end)..<end))
    }
  }

  private func call(in range: Range<Int>) -> KeyValueCall {
    let wordCount = Int(packed[range.lowerBound])
    let words = Bytes(upTo: range.count - 1 + 3 * wordCount) { words in
      var place = range.lowerBound + 1
      while place < range.upperBound {
        let length = Int(packed[place])
        words.append(littleEndian: UInt32(length))
        words.append(packed[place + 1..<place + 1 + length])
        place += 1 + length
      }
    }
    return KeyValueCall(namespace: namespace, arguments: Words(words[...], count: wordCount))
  }

  // MARK: - Replies

  /// Returns the reply of a bundle whose calls have these replies.
  static func reply(from replies: [Reply]) -> Reply {
    guard let first = replies.first else { return .array([]) }
    // Other replies can be long, and are rarely the same.
    let isShared =
      switch first {
      case .integer, .null, .status("OK"): replies.allSatisfy { $0 == first }
      default: false
      }
    return isShared ? first : .array(replies)
  }

  /// Returns the replies of the calls in a bundle that has this reply.
  package static func replies(in reply: Reply, count: Int) -> [Reply] {
    if case .array(let replies) = reply { replies } else { Array(repeating: reply, count: count) }
  }

  // MARK: - Packing

  /// Collects the calls of a bundle.
  package struct Packer: Sendable {
    /// The size from which a bundle is full, in bytes. The allocator returns blocks of this size to the system as soon
    /// as they are freed.
    private static let bytesMax = 256 << 10

    private var word = PackedCallBatch.head
    /// The number of calls.
    package private(set) var count = 0

    package init() {}

    /// Whether a request fits the layout.
    package static func takes(_ request: Words) -> Bool {
      (1...255).contains(request.count) && request.longest <= 255
    }

    /// The size of the calls in bytes.
    package var bytes: Int { word.count - PackedCallBatch.head.count }
    package var isFull: Bool { bytes >= Self.bytesMax }
    /// The arguments of the bundle's call.
    package var arguments: Words { [word] }

    /// Adds a request that it ``takes(_:)``.
    package mutating func append(_ request: Words) {
      word.append(UInt8(request.count))
      for index in request.indices {
        let next = request.slice(index)
        word.append(UInt8(next.count))
        word += next
      }
      count += 1
    }
  }
}

extension [KeyValueCall] {
  /// Returns the most members that some of the calls can add, unless they run scripts.
  func additionsMax(in range: Range<Int>) -> Int {
    var count = 0
    for index in range {
      let words = self[index].arguments.count
      if words > 2 {
        count += memberCountMax(words: words, initial: self[index].arguments.withWord(0) { $0.first ?? 0 })
      } else if words == 1, let bundle = PackedCallBatch(self[index]) {
        count += bundle.additionsMax
      }
    }
    return count
  }
}

/// Returns the most members that a call can add. Each takes two words, except in a set, whose commands begin with an S. Looking
/// the command up would slow down every long transaction.
@inline(__always)
private func memberCountMax(words: Int, initial: UInt8) -> Int {
  initial | 0x20 == UInt8(ascii: "s") ? words - 2 : (words - 1) / 2
}

extension CommandInfo {
  /// Whether the name says all that a node needs to know before it proposes the command. It doesn't look for
  /// subcommands, or for later feature levels, in a bundle.
  package var mayBeBundled: Bool { subcommands.isEmpty && level <= FeatureLevel.ofReservedCalls }
}
