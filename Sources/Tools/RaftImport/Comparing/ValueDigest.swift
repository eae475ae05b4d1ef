import RaftCore
import RaftJSON
import RaftKVMachine
import RaftRDB

/// A summary of a key that doesn't depend on its encoding, or on the order of unordered members. Its hashes have 64
/// bits, and a random seed in each process.
struct ValueDigest {
  /// The rules of one comparison.
  struct ComparisonRules {
    /// The allowance for the difference between clocks, and between the moments of reading, in milliseconds.
    static let margin: UInt64 = 1_000

    /// The time up to which the fields of hashes count as expired.
    var horizon: UInt64
    /// Whether the source has exact expiry times and the counters of streams, unlike Redis 6.
    var isExact = true
    /// Whether the entries of a large stream count, beside its groups.
    var readsEntries = true
  }

  enum Difference: Equatable, CustomStringConvertible {
    case missing, extra, type, value, expiry, groups, positions
    case unreadable(String)

    var description: String {
      switch self {
      case .missing: "the cluster lacks it"
      case .extra: "only the cluster has it"
      case .type: "its type differs"
      case .value: "its value differs"
      case .expiry: "an expiry time differs"
      case .groups: "its groups, consumers or pending entries differ"
      case .positions: "a group's last-delivered-id or entries-read differs; see XINFO GROUPS"
      case .unreadable(let reason): "it can't be compared: \(reason)"
      }
    }
  }

  /// The kind of the value; nil if the key is absent.
  var kind: RDBKind?
  /// The reason why the value couldn't be read.
  private(set) var failure: String?
  /// The approximate size of the value.
  private(set) var bytes = 0
  /// The arguments of XGROUP SETID, after the key, for each group of a stream.
  private(set) var positions = Set<[Bytes]>()

  private let terms: ComparisonRules
  private let expiry: UInt64?
  private var count: UInt64 = 0
  /// Sums of the hashes of items.
  private var (content, fieldExpiries, groups) = (0, 0, 0)
  private var (group, consumer) = (Bytes(), Bytes())

  init(_ kind: RDBKind?, expiry: UInt64?, _ terms: ComparisonRules) {
    (self.kind, self.expiry, self.terms) = (kind, expiry, terms)
  }

  mutating func take(_ item: RDBValueItem) {
    switch item {
    case .string(let value):
      // Nodes write only the dense form of a HyperLogLog, and Redis caches the count in it.
      if let registers = HyperLogLog.registers(in: value) { add([Bytes(registers)], 1) } else { add([value]) }
    case .document(let text): take(document: text)
    case .element(let element): add([element], kind == .list ? count : 0)
    // The sign of a zero depends on the encoding.
    case .scored(let member, let score): add([member], score == 0 ? 0 : score.bitPattern)
    case .field(let field, let value, let expiry):
      guard expiry ?? .max > terms.horizon else { return }
      add([field, value])
      if let expiry { fieldExpiries &+= Self.hash([field], expiry) }
    case .entry(let id, let words): add([id.text] + words)
    case .streamState(let last, let deleted, let added):
      if terms.isExact { add([last.text, deleted.text], added) } else { add([last.text]) }
    case .group(let name, let last, let read):
      group = name
      groups &+= Self.hash([name])
      let counter = terms.isExact ? "ENTRIESREAD \(read.map { "\($0)" } ?? "-1")" : ""
      positions.insert([name, last.text] + [Bytes](command: counter))
    case .consumer(let name, _):
      consumer = name
      // In an export for earlier servers, and after an import by version 0.9, released entries belong to an empty name.
      if !name.isEmpty { groups &+= Self.hash([group, name]) }
    case .pending(let id, _, let count): groups &+= Self.hash([group, consumer, id.text], count)
    case .releases: consumer = []
    // Servers forget messages at different moments, and only a dump shows them.
    case .producerLimits, .message, .messageCounts: break
    case .skipped(let reason): failure = reason
    }
  }

  /// Redis spells numbers in its own way, and reorders the members of an object when it removes one. A node dumps a
  /// document that is a string as that string.
  private mutating func take(document bytes: Bytes) {
    var work = JSONWork()
    do {
      let text = try JSONText(parsing: bytes, &work)
      let content = text[text.root].bytes
      kind = content == nil ? .module : .string
      add([try content ?? text.rewritten(text.root, as: .numeric, &work)])
    } catch {
      failure = "it is not a valid JSON document"
    }
  }

  /// Returns how the cluster's copy differs from this key of the source.
  ///
  /// - Parameter now: The source's time after both were read. A key that is about to expire counts as absent.
  func difference(to copy: ValueDigest, now: UInt64) -> Difference? {
    guard exists(at: now) else { return copy.exists(at: now) ? .extra : nil }
    if let reason = failure ?? copy.failure { return .unreadable(reason) }
    guard copy.count > 0 else { return .missing }
    guard kind == copy.kind else { return .type }
    guard content == copy.content else { return .value }
    let (own, other) = (expiry ?? .max, copy.expiry ?? .max)
    guard max(own, other) - min(own, other) <= (terms.isExact ? 0 : ComparisonRules.margin),
      fieldExpiries == copy.fieldExpiries
    else { return .expiry }
    return groups != copy.groups ? .groups : positions != copy.positions ? .positions : nil
  }

  private func exists(at now: UInt64) -> Bool {
    (count > 0 || failure != nil) && expiry ?? .max > now + ComparisonRules.margin
  }

  private mutating func add(_ words: [Bytes], _ number: UInt64 = 0) {
    content &+= Self.hash(words, number)
    count += 1
    bytes = words.reduce(bytes) { $0 + $1.count + 16 }
  }

  private static func hash(_ words: [Bytes], _ number: UInt64 = 0) -> Int {
    var hasher = Hasher()
    hasher.combine(number)
    for word in words {
      hasher.combine(word.count)
      word.withUnsafeBytes { hasher.combine(bytes: $0) }
    }
    return hasher.finalize()
  }
}
