import RaftCore
import RaftSystem

/// The functions of `struct`, which converts numbers and strings to bytes and back, in the layout that C
/// uses.
enum LuaStructLibrary {
  static var functions: LuaLibrary.Functions {
    [.init("pack", pack), .init("size", size), .init("unpack", unpack)]
  }

  private enum Item {
    case integer(bytes: Int, isSigned: Bool)
    case float
    case double
    /// A zero-terminated string.
    case terminated
    /// A string with this many bytes. If the count is 0, packing writes the whole string, and unpacking takes
    /// the length from the preceding number.
    case fixed(Int)
    case padding
    /// The padding up to the next multiple of this many bytes.
    case alignment(Int)
  }

  /// Parses a format. Returns each item, and whether it is big-endian.
  private static func items(
    _ format: Bytes, _ run: LuaRun
  ) throws(LuaError) -> [(item: Item, isBigEndian: Bool)] {
    try run.expectRoom(forValues: format.count)
    var (items, place, isBigEndian): ([(item: Item, isBigEndian: Bool)], Int, Bool) = ([], 0, false)
    func number(default standard: Int) -> Int {
      var (value, hasDigits) = (0, false)
      // Digits aren't charged, and leading zeros never make the value too large.
      let end = min(format.count, place + 16)
      while place < end, (0x30...0x39).contains(format[place]), value < 1 << 30 {
        (value, hasDigits) = (value * 10 + Int(format[place]) - 0x30, true)
        place += 1
      }
      return hasDigits ? value : standard
    }
    var alignment = 1
    items.reserveCapacity(min(format.count, 16))
    func addNumber(_ item: Item, _ bytes: Int) {
      if min(bytes, alignment) > 1 { items.append((.alignment(min(bytes, alignment)), isBigEndian)) }
      items.append((item, isBigEndian))
    }
    while place < format.count {
      try run.charge(LuaExecutionCost.node)
      let letter = Unicode.Scalar(format[place])
      place += 1
      switch letter {
      case ">": isBigEndian = true
      case "<", "=": isBigEndian = false
      case " ": break
      case "!" where !run.isFirstEdition:
        alignment = number(default: 8)
        guard alignment.nonzeroBitCount == 1 else {
          throw run.failure("alignment \(alignment) is not a power of 2")
        }
      case "b", "B": addNumber(.integer(bytes: 1, isSigned: letter == "b"), 1)
      case "h", "H": addNumber(.integer(bytes: 2, isSigned: letter == "h"), 2)
      case "l", "L": addNumber(.integer(bytes: 8, isSigned: letter == "l"), 8)
      case "T": addNumber(.integer(bytes: 8, isSigned: false), 8)
      case "i", "I":
        let bytes = number(default: 4)
        guard (1...8).contains(bytes) else {
          throw run.failure("integral size \(bytes) is larger than limit of 8")
        }
        addNumber(.integer(bytes: bytes, isSigned: letter == "i"), bytes)
      case "f": addNumber(.float, 4)
      case "d": addNumber(.double, 8)
      case "s": items.append((.terminated, isBigEndian))
      case "c": items.append((.fixed(number(default: 1)), isBigEndian))
      case "x": items.append((.padding, isBigEndian))
      default: throw run.failure("invalid format option '\(letter)'")
      }
    }
    return items
  }

  private static func padding(after count: Int, _ size: Int) -> Int { (size - count % size) % size }

  private static func pack(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    run.results(try run.makeString { bytes throws(LuaError) in try pack(arguments, into: &bytes, run) })
  }

  private static func pack(_ arguments: LuaArguments, into bytes: inout ByteBuffer, _ run: LuaRun)
    throws(LuaError)
  {
    var next = 1
    for (item, isBigEndian) in try items(try run.string(arguments, 0), run) {
      switch item {
      case .integer(let count, _):
        bytes.append(
          LuaNumber.bits(try run.number(arguments, next), run), count: count, isBigEndian: isBigEndian)
      case .float:
        let number = Float(LuaNumber.canonical(try run.number(arguments, next)))
        bytes.append(UInt64(number.bitPattern), count: 4, isBigEndian: isBigEndian)
      case .double:
        bytes.append(
          LuaNumber.canonical(try run.number(arguments, next)).bitPattern, count: 8, isBigEndian: isBigEndian)
      case .terminated, .fixed:
        let text = try run.string(arguments, next)
        try run.charge(text.count)
        try run.allocate(text.count)
        if case .fixed(let count) = item, count > 0 {
          guard text.count >= count else { throw run.badArgument(next, "string too short") }
          bytes.append(text[..<count])
        } else {
          bytes.append(bytes: text)
          if case .terminated = item { bytes.append(0) }
        }
      case .padding:
        bytes.append(0)
        continue
      case .alignment(let size):
        bytes.append(0, times: padding(after: bytes.count, size))
        continue
      }
      next += 1
    }
  }

  private static func size(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    var total = 0
    for (item, _) in try items(try run.string(arguments, 0), run) {
      switch item {
      case .integer(let bytes, _): total += bytes
      case .float: total += 4
      case .double: total += 8
      case .padding: total += 1
      case .alignment(let size): total += padding(after: total, size)
      case .fixed(let count) where count > 0: total += count
      case .terminated, .fixed: throw run.badArgument(0, "variable-length format")
      }
    }
    return run.results(.number(Double(total)))
  }

  private static func unpack(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    try unpack(try run.borrowString(arguments, 1), arguments, run)
  }

  private static func unpack(_ bytes: LuaText, _ arguments: LuaArguments, _ run: LuaRun) throws(LuaError)
    -> LuaResults
  {
    let first = try run.integer(arguments, 2, default: 1)
    guard first >= 1 else { throw run.badArgument(2, "offset must be 1 or greater") }
    var place = first - 1
    func take(_ count: Int) throws(LuaError) -> LuaText {
      guard place <= bytes.count, count <= bytes.count - place else {
        throw run.badArgument(1, "data string too short")
      }
      try run.charge(count)
      defer { place += count }
      return bytes.part(place..<place + count)
    }
    func bits(_ count: Int, _ isBigEndian: Bool) throws(LuaError) -> UInt64 {
      let bits: UInt64 = try take(count).reduce(0) { $0 << 8 | UInt64($1) }
      return isBigEndian ? bits : bits.byteSwapped >> (64 - 8 * count)
    }
    var results = LuaResults.none
    func add(_ value: LuaValue) { results = run.adding(value, to: results) }
    for (item, isBigEndian) in try items(try run.string(arguments, 0), run) {
      switch item {
      case .integer(let count, let isSigned):
        let (number, unused) = (try bits(count, isBigEndian), UInt64(64 - 8 * count))
        let signed = Int64(bitPattern: number << unused) >> Int64(unused)
        add(.number(isSigned ? Double(signed) : Double(number)))
      case .float: add(.number(Double(Float(bitPattern: UInt32(try bits(4, isBigEndian))))))
      case .double: add(.number(Double(bitPattern: try bits(8, isBigEndian))))
      case .terminated:
        let end = bytes.place(of: 0, from: place)
        guard end < bytes.count else {
          try run.charge(max(0, bytes.count - place))
          throw run.failure("unfinished string in data")
        }
        add(.string(try take(end - place).array))
        place += 1
      case .fixed(0):
        guard case .number(let length) = run.last(of: results) else {
          throw run.failure("format 'c0' needs a previous size")
        }
        run.replace(
          results.count - 1, of: results, with: .string(try take(max(0, LuaNumber.int(length))).array))
      case .fixed(let count): add(.string(try take(count).array))
      case .padding: _ = try take(1)
      case .alignment(let size): _ = try take(padding(after: place, size))
      }
    }
    return run.adding(.number(Double(place + 1)), to: results)
  }
}
