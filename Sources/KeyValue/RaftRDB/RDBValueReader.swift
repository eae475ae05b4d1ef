import RaftCore
import RaftJSON

/// Reads one value in any encoding, and passes on its items.
struct RDBValueReader {
  let input: RDBInput
  let isLenient: Bool
  let take: (RDBValueItem) throws -> Void
  /// The fields that the hashes of a file share, by their numbers, or the reason why one of them was skipped.
  var templates: [UInt64: (fields: [Bytes], omission: String?)] = [:]

  func read(_ type: RDBType) throws {
    (input.omission, input.isLenient) = (nil, isLenient)
    defer { input.isLenient = false }
    switch type.kind {
    case .string: try emit(.string(try input.string()))
    case .list, .set: try readElements(type)
    case .sortedSet: try readScores(type)
    case .hash: try readFields(type)
    case .stream: try RDBStreamReader(input: input, type: type, emit: emit).read()
    case .module: try type == .array ? skipArray() : readModuleValue()
    }
    if let reason = input.omission { try take(.skipped(reason)) }
  }

  private func emit(_ item: RDBValueItem) throws { if input.omission == nil { try take(item) } }

  /// Reads a count, and repeats `body` that often. Each round consumes input, so a false count ends with the input.
  private func repeating(_ body: () throws -> Void) throws {
    for _ in 0..<(try input.length()) { try body() }
  }

  private func unpack(_ layout: ListpackReader.Layout, _ item: (inout ListpackReader) throws -> RDBValueItem)
    throws
  {
    try input.unpack { bytes in
      var list = try ListpackReader(layout, bytes, from: input)
      while !list.isEmpty { try emit(try item(&list)) }
    }
  }

  private func readElements(_ type: RDBType) throws {
    func elements(_ layout: ListpackReader.Layout) throws { try unpack(layout) { .element(try $0.text()) } }
    switch type {
    case .listZiplist: try elements(.ziplist)
    case .intset: try elements(.intset)
    case .setListpack: try elements(.listpack)
    case .listOfZiplists: try repeating { try elements(.ziplist) }
    case .listOfListpacks:
      try repeating {
        switch try input.length() {
        case 1: try emit(.element(try input.string()))
        case 2: try elements(.listpack)
        default: throw RDBError.damaged("a part of a list has an unknown encoding")
        }
      }
    default: try repeating { try emit(.element(try input.string())) }
    }
  }

  private func readScores(_ type: RDBType) throws {
    func scored(_ member: Bytes, _ score: Double?) throws -> RDBValueItem {
      if score?.isNaN != false { try input.reject(.damaged("a score is not a number")) }
      return .scored(member, score ?? 0)
    }
    func number(_ text: Bytes) throws -> Double? {
      try input.spend(16 * text.count)
      return text.count > 512 ? nil : Double(String(decoding: text, as: UTF8.self))
    }
    switch type {
    case .sortedSet:
      try repeating {
        try emit(try scored(try input.string(), Double(bitPattern: try input.littleEndian(8))))
      }
    case .sortedSetOfTexts:
      try repeating {
        let (member, count) = (try input.string(), Int(try input.byte()))
        let special: [Double] = [.nan, .infinity, -.infinity]
        try emit(try scored(member, count >= 253 ? special[count - 253] : try number(try input.bytes(count))))
      }
    default:
      try unpack(type == .sortedSetZiplist ? .ziplist : .listpack) {
        try scored(try $0.text(), try number(try $0.text()))
      }
    }
  }

  private func readFields(_ type: RDBType) throws {
    switch type {
    case .hash: try repeating { try emit(.field(try input.string(), try input.string(), expiry: nil)) }
    case .compactHash, .templateHash, .compactHashListpack, .templateHashListpack: try readCompactHash(type)
    case .valkeyHash:
      try repeating {
        let (field, value, time) = (try input.string(), try input.string(), try input.littleEndian(8))
        try emit(.field(field, value, expiry: time > Int64.max ? nil : time))
      }
    case .expiringHash:
      let earliest = try input.time()
      try repeating {
        // A field without an expiry has 0, so the others count from 1.
        let delay = try input.length()
        let expiry = delay == 0 ? nil : earliest + min(delay - 1, UInt64(Int64.max) - earliest)
        try emit(.field(try input.string(), try input.string(), expiry: expiry))
      }
    case .expiringHashListpack:
      _ = try input.time()
      try unpack(.listpack) {
        let (field, value, time) = (try $0.text(), try $0.text(), try $0.integer())
        return .field(field, value, expiry: time > 0 ? UInt64(time) : nil)
      }
    default:
      try unpack(type == .hashZiplist ? .ziplist : type == .hashZipmap ? .zipmap : .listpack) {
        .field(try $0.text(), try $0.text(), expiry: nil)
      }
    }
  }

  // MARK: - Hashes that share their fields

  mutating func readTemplate() throws {
    input.omission = nil
    let number = try input.length()
    templates[number] = (try strings(), input.omission)
  }

  private func strings() throws -> [Bytes] {
    var strings: [Bytes] = []
    try repeating { strings.append(try input.string()) }
    return strings
  }

  private func fields(ofTemplate number: UInt64) throws -> [Bytes] {
    guard let (fields, omission) = templates[number] else {
      throw RDBError.damaged("a hash uses the template \(number), which doesn't precede it")
    }
    input.omission = input.omission ?? omission
    return fields
  }

  /// Reads the fields of a dump. They are in a listpack, or follow their number.
  private func ownFields() throws -> [Bytes] {
    let format = try input.length()
    guard format <= 1 else {
      throw RDBError.unsupported("the fields of a hash have the newer format \(format)")
    }
    guard format == 0 else { return try strings() }
    var (list, fields) = (try ListpackReader(.listpack, try input.string(), from: input), [Bytes]())
    while !list.isEmpty { fields.append(try list.text()) }
    return fields
  }

  private func readCompactHash(_ type: RDBType) throws {
    if type == .compactHash || type == .templateHash {
      for field in type == .compactHash ? try ownFields() : try fields(ofTemplate: try input.length()) {
        try emit(.field(field, try input.string(), expiry: nil))
      }
      return
    }
    let own = type == .compactHashListpack ? try ownFields() : nil
    try input.unpack { bytes in
      var list = try ListpackReader(.listpack, bytes, from: input)
      // The number of the template comes first, also in a dump.
      let number = UInt64(truncatingIfNeeded: try list.integer())
      for field in try own ?? fields(ofTemplate: number) {
        try emit(.field(field, try list.text(), expiry: nil))
      }
      guard list.isEmpty else { throw RDBError.damaged("a hash has more values than fields") }
    }
  }

  // MARK: - Other types

  /// An array has its length, perhaps the next index to insert at, and the index, type and value of each element.
  private func skipArray() throws {
    let count = try input.length()
    if try input.length() == 1 { try input.skipLengths(1) }
    for _ in 0..<count {
      try input.skipLengths(1)
      switch try input.length() {
      case 0, 3: _ = try input.string()
      case 1, 2: try input.pass(8)
      case let other: throw RDBError.unsupported("an element of an array has the newer type \(other)")
      }
    }
    input.omission = "it is an array, and raftnode has no arrays"
  }

  private func readModuleValue() throws {
    let number = try input.length()
    let version = number & 1_023
    let isDocument = number - version == RDBWriter.documentType
    // Versions 2 and 3 start with the text, and version 4 with CBOR.
    guard isDocument, (2...4).contains(version), try input.peek() == RDBWriter.moduleString else {
      try input.skipModuleData()
      input.omission =
        isDocument
        ? "it is a JSON document in the unknown format \(version); load it into Redis 8, and save it again"
        : "its type, \(Self.name(ofModuleType: number)), belongs to a Redis module"
      return
    }
    try input.pass(1)
    let content = try input.string()
    try input.skipModuleData()
    guard version == 4, input.omission == nil else { return try emit(.document(content)) }
    var work = JSONWork(unitsMax: input.workLeft, textBytesMax: RDBInput.stringBytesMax)
    let text = Result { try CBORReader.json(of: content, &work) }
    try input.spend(work.units)
    switch text {
    case .success(let text): try emit(.document(text))
    case .failure(JSONFailure.tooMuchWork): try input.spend(.max)
    case .failure(JSONFailure.invalid(let reason)): try input.reject(.damaged(reason))
    case .failure: input.omission = "it is a JSON document that is too deep or too long"
    }
  }

  /// Returns the nine letters in the number of a module's type. Its lowest ten bits are a version.
  private static func name(ofModuleType number: UInt64) -> String {
    let letters = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_")
    return String(stride(from: 58, through: 10, by: -6).map { letters[Int(number >> UInt64($0) & 63)] })
  }
}
