import RaftCore
import RaftSystem

/// The settings of `cjson` that a script can change. They last until its end.
struct LuaCJSONSettings {
  static let depthMax = 1_000

  var encodingDepthMax = depthMax
  var decodingDepthMax = depthMax
  var allowsInvalidNumbers = false
  var writesInvalidNumbersAsNull = false
  /// The number of significant digits.
  var precision = 14
  /// The rule for arrays with holes. One is too sparse if its length exceeds both `safe`, and `ratio` times the
  /// number of its values.
  var sparse = (becomesObject: false, ratio: 2, safe: 10)

  /// Appends a number with the chosen precision.
  func write(_ number: Double, into text: inout ByteBuffer, _ run: LuaRun) throws(LuaError) {
    guard precision < 14 else { return LuaNumber.write(number, into: &text) }
    try run.charge(LuaExecutionCost.entry)
    LuaNumberFormat(precision: precision).write(
      LuaNumber.canonical(number), as: UInt8(ascii: "g"), into: &text)
  }

  /// The functions of the second edition. Without arguments, they only return a setting.
  static var laterFunctions: LuaLibrary.Functions {
    [
      number("decode_max_depth", \.decodingDepthMax, in: 1...Int(Int32.max), keeping: depthMax),
      number("encode_max_depth", \.encodingDepthMax, in: 1...Int(Int32.max), keeping: depthMax),
      number("encode_number_precision", \.precision, in: 1...14, keeping: 14),
      .init("encode_invalid_numbers", invalidNumbers), .init("encode_sparse_array", sparseArrays),
      .init("new", { (run, _) throws(LuaError) in run.results(run.library.globals["cjson"]) }),
    ]
  }

  private static func number(
    _ name: StaticString, _ setting: WritableKeyPath<LuaCJSONSettings, Int>, in range: ClosedRange<Int>,
    keeping highest: Int
  ) -> LuaNativeFunction {
    LuaNativeFunction(name) { (run, arguments) throws(LuaError) in
      let value = try integer(run, arguments, 0, in: range, default: run.json[keyPath: setting])
      run.json[keyPath: setting] = min(value, highest)
      return run.results(.number(Double(min(value, highest))))
    }
  }

  private static func integer(
    _ run: LuaRun, _ arguments: LuaArguments, _ place: Int, in range: ClosedRange<Int>, default standard: Int
  ) throws(LuaError) -> Int {
    let value = try run.integer(arguments, place, default: standard)
    guard range.contains(value) else {
      throw run.badArgument(place, "expected integer between \(range.lowerBound) and \(range.upperBound)")
    }
    return value
  }

  /// Returns the first argument as a switch, or nil if there is none.
  private static func isOn(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> Bool? {
    switch arguments.first ?? .nil {
    case .nil: return nil
    case .boolean(let value): return value
    case let word where word.isSame(as: .text("on")): return true
    case let word where word.isSame(as: .text("off")): return false
    default: throw run.badArgument(0, "invalid option")
    }
  }

  private static func invalidNumbers(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults
  {
    let isNull = arguments.first?.isSame(as: .text("null")) ?? false
    if let isAllowed = isNull ? true : try isOn(run, arguments) {
      (run.json.allowsInvalidNumbers, run.json.writesInvalidNumbersAsNull) = (isAllowed, isNull)
    }
    return run.results(
      run.json.writesInvalidNumbersAsNull ? .text("null") : .boolean(run.json.allowsInvalidNumbers))
  }

  private static func sparseArrays(_ run: LuaRun, _ arguments: LuaArguments) throws(LuaError) -> LuaResults {
    var sparse = run.json.sparse
    sparse.becomesObject = try isOn(run, arguments) ?? sparse.becomesObject
    sparse.ratio = try integer(run, arguments, 1, in: 0...Int(Int32.max), default: sparse.ratio)
    sparse.safe = try integer(run, arguments, 2, in: 0...Int(Int32.max), default: sparse.safe)
    run.json.sparse = sparse
    return run.results(
      .boolean(sparse.becomesObject), .number(Double(sparse.ratio)), .number(Double(sparse.safe)))
  }
}
