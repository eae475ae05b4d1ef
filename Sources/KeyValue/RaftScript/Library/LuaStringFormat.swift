import RaftCore
import RaftSystem

/// The function `string.format`.
enum LuaStringFormat {
  private static var percent: UInt8 { UInt8(ascii: "%") }
  private static var point: UInt8 { UInt8(ascii: ".") }

  static func format(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let template = try run.borrowString(arguments, 0)
    return run.results(
      try run.makeString { result throws(LuaError) in try fill(template, with: arguments, into: &result, run)
      })
  }

  private static func fill(
    _ template: LuaText, with arguments: LuaArguments, into result: inout ByteBuffer, _ run: LuaRun
  )
    throws(LuaError)
  {
    var (place, next) = (0, 1)
    while place < template.count {
      let mark = template[place] == percent ? place : template.place(of: percent, from: place)
      try run.charge(8 * (min(mark + 1, template.count) - place))
      if mark > place { result.append(text: template.part(place..<mark)) }
      guard mark < template.count else { return }
      place = mark + 1
      let end = min(template.count, place + (run.isFirstEdition ? 7 : 11))
      while place < end, isOption(template[place]) { place += 1 }
      guard place < template.count else { throw run.failure("invalid option '%' to 'format'") }
      let (options, conversion) = (template.part(mark + 1..<place), template[place])
      place += 1
      if conversion == percent, options.isEmpty || run.isFirstEdition {
        try run.charge(LuaExecutionCost.item * options.count)
        result.append(conversion)
        continue
      }
      try convert(arguments, next, as: conversion, options, into: &result, run)
      next += 1
    }
  }

  private static func isDigit(_ byte: UInt8) -> Bool { byte &- 0x30 < 10 }

  private static func isOption(_ byte: UInt8) -> Bool {
    switch Unicode.Scalar(byte) {
    case "-", "+", " ", "#", ".": true
    default: isDigit(byte)
    }
  }

  /// Returns the options before the point, and those after it if there is one.
  private static func split(_ options: LuaText) -> (width: LuaText, precision: LuaText?) {
    guard let place = options.firstIndex(of: point) else { return (options, nil) }
    return (options.part(0..<place), options.part(place + 1..<options.count))
  }

  /// Charges for the text of an argument.
  private static func charge(for count: Int, _ run: LuaRun) throws(LuaError) {
    try run.charge(LuaExecutionCost.object + 2 * count)
    try run.allocate(count)
  }

  private static func convert(
    _ arguments: LuaArguments, _ place: Int, as conversion: UInt8, _ options: LuaText,
    into result: inout ByteBuffer,
    _ run: LuaRun
  ) throws(LuaError) {
    let (format, start) = (LuaNumberFormat(options), result.count)
    // C accepts two digits each for width and precision, and its buffer has no room for more.
    guard run.isFirstEdition ? hasFewDigits(options) : format != nil else {
      throw run.failure("invalid format (width or precision too long)")
    }
    switch Unicode.Scalar(conversion) {
    case "d", "i", "u", "x", "X", "o":
      let number = try run.number(arguments, place)
      let isSigned = conversion == UInt8(ascii: "d") || conversion == UInt8(ascii: "i")
      let bits = isSigned ? UInt64(bitPattern: LuaNumber.integer(number)) : LuaNumber.bits(number, run)
      if let format {
        format.write(bits: bits, as: conversion, into: &result)
      } else {
        LuaNumberFormat.print(
          options.array + "ll".utf8 + [isSigned ? UInt8(ascii: "d") : conversion], bits, into: &result)
      }
    case "e", "E", "f", "g", "G":
      let number = LuaNumber.canonical(try run.number(arguments, place))
      try run.charge(4 * LuaNumber.extraUnits(number))
      if let format {
        format.write(number, as: conversion, into: &result)
      } else {
        LuaNumberFormat.print(options.array + [conversion], number, into: &result)
      }
    case "c": write(UInt8(truncatingIfNeeded: try run.integer(arguments, place)), options, into: &result, run)
    case "q":
      let text = try run.string(arguments, place)
      try run.charge(128 * text.count)
      quote(text, into: &result)
    case "s":
      guard place < arguments.count, let text = arguments[place].borrowedString else {
        return try run.text(try run.any(arguments, place)).lendText { text throws(LuaError) in
          try write(text, options, into: &result, run)
        }
      }
      try run.charge(text.count)
      return try write(text, options, into: &result, run)
    default: throw run.failure("invalid option '%\(Unicode.Scalar(conversion))' to 'format'")
    }
    try charge(for: result.count - start, run)
  }

  /// The rule of the first edition, which takes the options in any order.
  private static func hasFewDigits(_ options: LuaText) -> Bool {
    let (width, precision) = split(options)
    return width.count(where: isDigit) <= 2
      && precision.map { $0.count(where: isDigit) <= 2 && !$0.contains(point) } ?? true
  }

  private static func write(_ byte: UInt8, _ options: LuaText, into result: inout ByteBuffer, _ run: LuaRun) {
    guard !run.isFirstEdition else { return result.append(byte) }
    var text = ByteBuffer()
    if options.isEmpty {
      text.append(byte)
    } else {
      LuaNumberFormat.print(options.array + "c".utf8, Int32(byte), into: &text)
    }
    // Lua takes the result as a string of C, which ends at a zero.
    text.take().withText { result.append(text: $0.part(0..<$0.place(of: 0, from: 0))) }
  }

  private static func write(_ text: LuaText, _ options: LuaText, into result: inout ByteBuffer, _ run: LuaRun)
    throws(LuaError)
  {
    // Anything but digits makes a number 0, except for flags before a width, and a plus before a precision.
    func number(_ digits: Slice<LuaText>) -> Int {
      digits.allSatisfy(isDigit) ? digits.reduce(0) { 10 * $0 + Int($1 - 0x30) } : 0
    }
    let (width, precision) = split(options)
    let shown = min(
      precision.map { number($0.dropFirst($0.first == UInt8(ascii: "+") ? 1 : 0)) } ?? .max, text.count)
    let (padding, isLeft) = (
      max(number(width.drop { !isDigit($0) }) - shown, 0), width.contains(UInt8(ascii: "-"))
    )
    try charge(for: shown + padding, run)
    if !isLeft { result.append(0x20, times: padding) }
    result.append(text: text.part(0..<shown))
    if isLeft { result.append(0x20, times: padding) }
  }

  private static func quote(_ text: Bytes, into result: inout ByteBuffer) {
    result.append(upTo: text.reduce(text.count + 2) { $0 + ($1 == 0 ? 3 : isEscaped($1) ? 1 : 0) }) {
      $0.append(UInt8(ascii: "\""))
      for byte in text {
        if isEscaped(byte) { $0.append(UInt8(ascii: "\\")) }
        if byte == 0 { $0.append(text: "000") } else { $0.append(byte == 0x0D ? UInt8(ascii: "r") : byte) }
      }
      $0.append(UInt8(ascii: "\""))
    }
  }

  private static func isEscaped(_ byte: UInt8) -> Bool {
    byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") || byte == 0x0A || byte == 0x0D || byte == 0
  }
}
