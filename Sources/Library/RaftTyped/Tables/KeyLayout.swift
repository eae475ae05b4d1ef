import RaftCore

#if canImport(FoundationEssentials)
internal import FoundationEssentials
#else
internal import Foundation
#endif

/// The numbers, strings and UUIDs that a type of key consists of, and their places in its memory.
///
/// It reads the compiler's metadata. Counter-example to `Codable`: encoding a key would take longer than finding its row.
struct KeyLayout: Sendable {
  /// The raw values are stored, as part of ``format``.
  private enum Kind: String {
    case int8, int16, int32, int64, uint8, uint16, uint32, uint64, bool, string, uuid
  }

  private struct Part {
    let path: [String]
    let offset: Int
    let kind: Kind
  }

  private static let kinds: [(type: Any.Type, kind: Kind)] = [
    (Int.self, .int64), (Int64.self, .int64), (Int32.self, .int32), (Int16.self, .int16), (Int8.self, .int8),
    (UInt.self, .uint64), (UInt64.self, .uint64), (UInt32.self, .uint32), (UInt16.self, .uint16),
    (UInt8.self, .uint8), (Bool.self, .bool), (String.self, .string), (UUID.self, .uuid),
  ]

  private var parts: [Part] = []
  /// The reason why the type can't be a key; nil if it can.
  private(set) var fault: String?
  private(set) var hasStrings = false

  init(of type: Any.Type) {
    add(type, path: [], at: 0)
    hasStrings = fault == nil && parts.contains { $0.kind == .string }
  }

  /// Reads a ``format``. The result serves only to describe keys.
  init(format: String) {
    parts = format.split(separator: ", ").compactMap { part in
      part.split(separator: " ").last.flatMap { Kind(rawValue: String($0)) }.map {
        Part(path: [], offset: 0, kind: $0)
      }
    }
  }

  private mutating func add(_ type: Any.Type, path: [String], at offset: Int) {
    if let kind = Self.kinds.first(where: { $0.type == type })?.kind {
      return parts.append(Part(path: path, offset: offset, kind: kind))
    }
    guard let properties = ReflectedType(type)?.properties, !String(reflecting: type).hasPrefix("Swift.")
    else {
      fault = "a key must be an integer, a Bool, a String, a UUID or a struct of those, and \(type) is none"
      return
    }
    for property in properties {
      add(property.type, path: path + [property.name], at: offset + property.offset)
    }
  }

  /// The names and kinds of the parts. Keys of another format have another meaning.
  var format: String {
    parts.map { ($0.path.isEmpty ? "" : $0.path.joined(separator: ".") + " ") + $0.kind.rawValue }
      .joined(separator: ", ")
  }

  private static func width(of kind: Kind) -> (size: Int, signBit: UInt64) {
    switch kind {
    case .int8: (1, 1 << 7)
    case .int16: (2, 1 << 15)
    case .int32: (4, 1 << 31)
    case .int64: (8, 1 << 63)
    case .uint8, .bool: (1, 0)
    case .uint16: (2, 0)
    case .uint32: (4, 0)
    case .uint64, .string, .uuid: (8, 0)
    }
  }

  // MARK: - Bytes

  // These bytes are in users' snapshots, so they never change.

  /// Encodes the parts in the first `size` bytes of a key's memory.
  func encode(_ key: UnsafeRawPointer, size: Int, isComposed: Bool = true) -> RowKey.Builder {
    var builder = RowKey.Builder()
    for position in parts.indices where parts[position].offset < size {
      let (start, kind) = (key + parts[position].offset, parts[position].kind)
      switch kind {
      case .string: Self.append(start.load(as: String.self), isComposed: isComposed, to: &builder)
      case .uuid: for byte in UnsafeRawBufferPointer(start: start, count: 16) { builder.append(byte) }
      default:
        let (size, signBit) = Self.width(of: kind)
        let number: UInt64 =
          switch size {
          case 1: UInt64(start.load(as: UInt8.self))
          case 2: UInt64(start.load(as: UInt16.self))
          case 4: UInt64(start.load(as: UInt32.self))
          default: start.load(as: UInt64.self)
          }
        builder.append(number ^ signBit, size: size)
      }
    }
    return builder
  }

  /// Appends the normalized UTF-8, which is equal if Swift's strings are. Counter-example to the string's own bytes:
  /// "é" has two spellings, which are one key in the dictionary of an old replica, and two in the table of a new one.
  private static func append(_ text: String, isComposed: Bool, to builder: inout RowKey.Builder) {
    func append(_ byte: UInt8) {
      // A zero ends the string, so 0 and 1 are escaped.
      if byte <= 1 { builder.append(1) }
      builder.append(byte <= 1 ? byte + 1 : byte)
    }
    if !isComposed || text.utf8.allSatisfy({ $0 < 0x80 }) {
      for byte in text.utf8 { append(byte) }
    } else {
      text._withNFCCodeUnits(append)
    }
    builder.append(0)
  }

  /// Initializes the memory of a key.
  func decode(_ key: RowKey, into target: UnsafeMutableRawPointer) {
    var position = 0
    for part in parts {
      let start = target + part.offset
      switch part.kind {
      case .string: start.initializeMemory(as: String.self, to: Self.string(in: key, at: &position))
      case .uuid:
        for place in 0..<16 {
          start.storeBytes(of: key[position + place], toByteOffset: place, as: UInt8.self)
        }
        position += 16
      default:
        let number = Self.number(part.kind, in: key, at: &position)
        switch Self.width(of: part.kind).size {
        case 1: start.storeBytes(of: UInt8(part.kind == .bool ? number & 1 : number), as: UInt8.self)
        case 2: start.storeBytes(of: UInt16(number), as: UInt16.self)
        case 4: start.storeBytes(of: UInt32(number), as: UInt32.self)
        default: start.storeBytes(of: number, as: UInt64.self)
        }
      }
    }
  }

  /// Returns a key in words.
  func describe(_ key: RowKey) -> String {
    var position = 0
    return parts.map { part in
      switch part.kind {
      case .string: return Self.string(in: key, at: &position)
      case .uuid:
        defer { position += 16 }
        return (position..<position + 16).map { String(Int(key[$0]) + 256, radix: 16).dropFirst() }.joined()
      default:
        let (number, signBit) = (
          Self.number(part.kind, in: key, at: &position), Self.width(of: part.kind).signBit
        )
        return signBit == 0 ? "\(number)" : "\(Int64(bitPattern: (number ^ signBit) &- signBit))"
      }
    }.joined(separator: ", ")
  }

  private static func number(_ kind: Kind, in key: RowKey, at position: inout Int) -> UInt64 {
    let (size, signBit) = width(of: kind)
    var number: UInt64 = 0
    for place in position..<position + size { number = number << 8 | UInt64(key[place]) }
    position += size
    return number ^ signBit
  }

  private static func string(in key: RowKey, at position: inout Int) -> String {
    var bytes: Bytes = []
    while case let byte = key[position], byte != 0 {
      bytes.append(byte == 1 ? key[position + 1] &- 1 : byte)
      position += byte == 1 ? 2 : 1
    }
    position += 1
    return String(decoding: bytes, as: UTF8.self)
  }
}
