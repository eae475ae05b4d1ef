import RaftCore

/// Reads the files in which Redis and Valkey save their data.
package enum RDBFileReader {
  /// The facts that a file gives about its origin.
  package struct Metadata {
    /// The database of the changes that follow the file, until one of them selects another.
    package var streamDatabase: UInt64 = 0
    /// Whether the file is the first part of an `appendonlydir`.
    package var isBase = false
    /// Whether the file is from one shard of a Redis Cluster. Only later versions say so.
    package var isShard = false

    package init() {}

    fileprivate mutating func take(_ name: Bytes, _ text: Bytes) {
      let number = UInt64(String(decoding: text, as: UTF8.self))
      switch String(decoding: name, as: UTF8.self) {
      case "repl-stream-db": streamDatabase = number ?? 0
      case "aof-base": isBase = number == 1
      case "slot-info": isShard = true
      default: break
      }
    }
  }

  /// Reads a whole file, and passes on its parts. The checksum comes last, so a caller that must not act on a damaged
  /// file reads it twice.
  ///
  /// - Parameter mayContinue: Whether commands may follow, as in an append-only file. The input then stops before them.
  /// - Throws: ``RDBError``, or the error of the input or of `take`.
  @discardableResult
  package static func read(
    _ input: RDBInput, mayContinue: Bool = false, _ take: @escaping (RDBEvent) throws -> Void
  ) throws -> Metadata {
    let (version, isValkey) = try header(input)
    var values = RDBValueReader(input: input, isLenient: true) { try take(.item($0)) }
    var isJSON = false
    var (database, expiry, notes) = (UInt64(0), UInt64?.none, Metadata())
    while true {
      let code = try input.byte()
      switch isValkey && code < RDBOpcode.slotSizes.rawValue ? nil : RDBOpcode(rawValue: code) {
      case .hashTemplate: try values.readTemplate()
      case .keyMetadata: try input.skipKeyMetadata()
      case .end:
        try end(input, hasChecksum: version >= 5, mayContinue: mayContinue)
        return notes
      case .database: database = try input.length()
      case .expiry: expiry = try input.time()
      case .expiryInSeconds: expiry = try input.littleEndian(4) * 1_000
      case .databaseSize: try input.skipLengths(2)
      case .slotSizes:
        try input.skipLengths(3)
        notes.isShard = true
      case .idleTime: try input.skipLengths(1)
      case .frequency: try input.pass(1)
      case .note:
        let name = try input.string()
        if name.elementsEqual(RDBWriter.jsonNote.utf8) { isJSON = true }
        notes.take(name, try input.string())
      case .library: try take(.library(try input.string()))
      case .earlyLibrary: throw RDBError.unsupported("it has functions of a release candidate of Redis 7")
      case .moduleData:
        try input.skipLengths(1)
        try input.skipModuleData()
      case nil:
        // Only values say how long they are, so nothing after an unknown one can be found.
        guard let type = RDBType(code, isValkey: isValkey) else { throw unknown(code, input, database) }
        let key = RDBKey(try input.string(), in: database)
        let isDocument = isJSON && type == .string
        try take(.key(key, isDocument ? .module : type.kind, expiry: expiry.take()))
        if isDocument {
          let texts = RDBValueReader(input: input, isLenient: true) { item in
            if case .string(let text) = item {
              try take(.item(.document(text)))
            } else {
              try take(.item(item))
            }
          }
          try texts.read(type)
        } else {
          try values.read(type)
        }
        isJSON = false
        try take(.end)
      }
    }
  }

  private static func header(_ input: RDBInput) throws -> (version: Int, isValkey: Bool) {
    var start = Bytes()
    while start.count < 9, try input.hasMore() { start.append(try input.byte()) }
    for name in ["REDIS", "VALKEY"] where zip(start, name.utf8).allSatisfy(==) {
      guard start.count == 9 else { throw RDBError.truncated }
      let digits = String(decoding: start.dropFirst(name.count), as: UTF8.self)
      if let version = Int(digits), version > 0 { return (version, name == "VALKEY") }
    }
    throw RDBError.unsupported("it is not an RDB file or an append-only file of Redis or Valkey")
  }

  private static func unknown(_ code: UInt8, _ input: RDBInput, _ database: UInt64) -> RDBError {
    guard code < 64, let name = try? input.string() else {
      return .unsupported("it has the part \(code), \(newer)")
    }
    return .unsupported(
      "the key \(RDBKey(name, in: database).quoted) in database \(database) has the unknown type \(code), "
        + "\(newer); remove such keys and save the file again")
  }

  private static let newer = "which comes from a newer server than this version of raftnode knows"

  private static func end(_ input: RDBInput, hasChecksum: Bool, mayContinue: Bool) throws {
    let expected = input.checksum
    // With `rdbchecksum no`, the checksum is 0.
    guard try !hasChecksum || [0, expected].contains(try input.littleEndian(8)) else {
      throw RDBError.damaged("its checksum is wrong")
    }
    if mayContinue, let next = try input.peek(), "*#".utf8.contains(next) { return }
    // `redis-cli --rdb -` can't take back the 40 bytes that mark the end of the transfer.
    var rest = 0
    while rest <= 40, try input.hasMore() { (_, rest) = (try input.byte(), rest + 1) }
    guard rest == 0 || rest == 40 else {
      throw RDBError.damaged("more bytes follow its end")
    }
  }
}

/// The result of DUMP: a type, a value, a version (2 bytes), and a checksum (8 bytes).
package struct RDBDump {
  /// The first byte of the dump of a module's value.
  package static var moduleType: UInt8 { RDBType.module.rawValue }

  /// The kind of the value; nil if its type is unknown.
  package var kind: RDBKind? { type?.kind }
  /// Whether it's a stream that only Redis 8.8 reads.
  package var isWholeStream: Bool { type == .streamWithReleases }
  /// Whether the type came after Redis 8.6, so that version 0.9 took it for an unknown one.
  package var hasLaterType: Bool { type?.rawValue ?? 0 >= RDBType.array.rawValue }
  /// The work of ``read(_:)`` so far, where one unit is about the time to copy a byte.
  package var work: Int { input.work }
  package var isOverBudget: Bool { input.isOverBudget }

  private let type: RDBType?
  private let input: RDBInput
  private let isLenient: Bool

  /// Returns nil if the version or the checksum is wrong.
  ///
  /// - Parameter isLenient: Whether to read the value like one in a file.
  package init?(_ bytes: Bytes, workMax: Int = .max, isLenient: Bool = false) {
    self.isLenient = isLenient
    guard bytes.count >= 11 else { return nil }
    let footer = RDBInput(Bytes(bytes.suffix(10)), workMax: .max)
    guard let version = try? footer.littleEndian(2), version < 100,
      (try? footer.littleEndian(8)) == CRC64.extend(0, by: bytes.dropLast(8))
    else { return nil }
    // Valkey counts its own versions from 80. Zipmaps are older than DUMP.
    type = bytes[0] == RDBType.hashZipmap.rawValue ? nil : RDBType(bytes[0], isValkey: version >= 80)
    input = RDBInput(Bytes(bytes.dropFirst().dropLast(10)), workMax: workMax)
  }

  /// Appends the checksum to the other parts of a dump.
  package static func sealed(_ bytes: consuming Bytes) -> Bytes {
    let checksum = CRC64.extend(0, by: bytes[...])
    bytes.append(checksum, littleEndian: 8)
    return bytes
  }

  /// Passes on the items of the value. Call this once.
  ///
  /// - Returns: The byte after the value, if there is one. Redis ignores it.
  @discardableResult
  package func read(_ take: (RDBValueItem) throws -> Void) throws -> UInt8? {
    guard let type else { throw RDBError.unsupported("its type is unknown") }
    try withoutActuallyEscaping(take) {
      try RDBValueReader(input: input, isLenient: isLenient, take: $0).read(type)
    }
    return try input.hasMore() ? try input.byte() : nil
  }
}
