import RaftCore
import RaftSystem

/// The functions of `table`.
enum LuaTableLibrary {
  static var functions: LuaLibrary.Functions {
    [
      .init("concat", concatenate), .init("getn", count), .init("insert", insert), .init("maxn", highest),
      .init("remove", remove),
      .init("sort", sort),
    ]
  }

  /// The functions that the first edition lacks.
  static var laterFunctions: LuaLibrary.Functions {
    [.init("foreach", visitPairs), .init("foreachi", visitItems)]
  }

  private static func visitPairs(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let (table, function) = (try run.table(arguments, 0), try run.any(arguments, 1))
    var key = LuaValue.nil
    while let (place, passed) = key.lend({ table.next(after: $0, guess: &run.pairGuess) }) {
      try run.charge(8 * key.length + 16 * passed)
      guard place < table.placeCount else { return .none }
      key = table.key(at: place)
      if case let result = try run.call(function, key, table.value(at: place)), !result.isNil {
        return run.results(result)
      }
    }
    throw run.failure("invalid key to 'next'")
  }

  private static func visitItems(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let (table, function) = (try run.table(arguments, 0), try run.any(arguments, 1))
    for place in 0..<table.count {
      let key = LuaValue.number(Double(place + 1))
      if case let result = try run.call(function, key, table[key]), !result.isNil {
        return run.results(result)
      }
    }
    return .none
  }

  private static func concatenate(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let table = try run.table(arguments, 0)
    let separator = arguments.count > 1 && !arguments[1].isNil ? try run.string(arguments, 1) : []
    let first = try run.integer(arguments, 2, default: 1)
    let last = try run.integer(arguments, 3, default: table.count)
    let text = try run.makeString { text throws(LuaError) in
      var place = first
      while place <= last {
        let (value, start) = (table[.number(Double(place))], text.count)
        guard value.isText else {
          throw run.failure("invalid value (\(value.typeName)) at index \(place) in table for 'concat'")
        }
        if case .number(let number) = value { LuaNumber.write(number, into: &text) }
        let count = text.count - start + value.length + separator.count
        try run.charge(LuaExecutionCost.node + 2 * count + value.textUnits)
        try run.allocate(count)
        if case .string(let bytes) = value { text.append(bytes: bytes) }
        if place == last { break }
        text.append(bytes: separator)
        place += 1
      }
    }
    return run.results(text)
  }

  private static func count(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    run.results(.number(Double(try run.table(arguments, 0).count)))
  }

  private static func highest(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let table = try run.table(arguments, 0)
    try run.charge(64 * table.placeCount)
    var highest: Double?
    for place in 0..<table.placeCount where table.hasPair(at: place) {
      if case .number(let number) = table.key(at: place), highest.map({ $0 < number }) ?? true {
        highest = number
      }
    }
    return run.results(.number(max(0, highest ?? 0)))
  }

  private static func insert(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let table = try run.table(arguments, 0)
    guard (2...3).contains(arguments.count) else {
      throw run.failure("wrong number of arguments to 'insert'")
    }
    let end = table.count + 1
    let place = arguments.count == 3 ? try run.integer(arguments, 1) : end
    let value = arguments[arguments.count - 1]
    guard (1..<end).contains(place), !value.isNil, !table.isReadOnly else {
      try run.set(table, .number(Double(place)), value)
      return .none
    }
    try run.charge(LuaExecutionCost.entry + 8 * (end - place))
    table.insert(value, at: place - 1)
    return .none
  }

  private static func remove(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let table = try run.table(arguments, 0)
    let place = try run.integer(arguments, 1, default: table.count)
    guard (1...max(table.count, 1)).contains(place), table.count > 0 else { return .none }
    if table.isReadOnly { throw run.failure("Attempt to modify a readonly table") }
    try run.charge(LuaExecutionCost.entry + 8 * (table.count - place))
    return run.results(table.remove(at: place - 1))
  }

  /// Sorts by merging runs of increasing length. The next version of Swift's own sort may compare different
  /// pairs, and a script's comparison function can have side effects.
  private static func sort(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    let table = try run.table(arguments, 0)
    let order = arguments.count > 1 ? arguments[1] : .nil
    if table.isReadOnly { throw run.failure("Attempt to modify a readonly table") }
    var values = table.array
    var length = 1
    while length < values.count {
      try run.charge(LuaExecutionCost.item * values.count)
      var merged: [LuaValue] = []
      merged.reserveCapacity(values.count)
      for start in stride(from: 0, to: values.count, by: 2 * length) {
        let (middle, end) = (min(start + length, values.count), min(start + 2 * length, values.count))
        var (left, right) = (start, middle)
        while left < middle, right < end {
          if try isBefore(values[right], values[left], order, run) {
            merged.append(values[right])
            right += 1
          } else {
            merged.append(values[left])
            left += 1
          }
        }
        merged += values[left..<middle]
        merged += values[right..<end]
      }
      values = merged
      length *= 2
    }
    table.replaceArray(values)
    return .none
  }

  private static func isBefore(
    _ one: LuaValue, _ two: LuaValue, _ order: LuaValue, _ run: LuaRun
  ) throws(LuaError) -> Bool {
    if !order.isNil { return try run.call(order, one, two).isTrue }
    try run.charge(LuaExecutionCost.node + min(one.length, two.length))
    return try run.isLess(one, two)
  }
}
