import RaftSystem

/// Parses sizes, times and counts as people type them. An error says what is wrong with the text, and
/// leaves it to the caller to name the option.
package enum QuantityParser {
  /// The units of sizes. All are powers of 1,024, as `gb` is for Redis, and `g` for Docker and systemd.
  private static let sizeUnits: [String: Int] = {
    var units = ["": 1, "b": 1, "byte": 1, "bytes": 1]
    for (power, letter) in "kmgtp".enumerated() {
      for ending in ["", "b", "i", "ib"] { units["\(letter)\(ending)"] = 1 << (10 * power + 10) }
    }
    return units
  }()

  private static let timeUnits: [String: Int] = {
    let names = [
      (1, "ms msec msecs millisecond milliseconds"), (1_000, "s sec secs second seconds"),
      (60_000, "m min mins minute minutes"), (3_600_000, "h hr hrs hour hours"), (day, "d day days"),
      (7 * day, "w week weeks"), (365 * day, "y year years"),
    ]
    return Dictionary(
      uniqueKeysWithValues: names.flatMap { unit, words in words.split(separator: " ").map { ("\($0)", unit) }
      })
  }()

  /// The length of a day in milliseconds.
  package static let day = 86_400_000

  /// Parses `4096`, `1,048,576`, `512m`, `1.5 GiB` or `10MB/s`. A plain number counts bytes.
  package static func bytes(_ text: String) throws(UsageError) -> Int {
    let advice = "write a size such as 4096, 512MB or 1.5GiB"
    let size = TextFile.trimmed(text)
    return try single(size.hasSuffix("/s") ? String(size.dropLast(2)) : size, sizeUnits, advice)
  }

  /// Returns a size in the largest unit that keeps it whole, such as `512MiB`. ``bytes(_:)`` reads it back.
  package static func text(bytes: Int) -> String {
    let power = bytes == 0 ? 0 : min(bytes.trailingZeroBitCount / 10, 5)
    return "\(bytes >> (10 * power))" + ["", "KiB", "MiB", "GiB", "TiB", "PiB"][power]
  }

  /// Parses `10000`, `10,000` or `10k`.
  package static func count(_ text: String) throws(UsageError) -> Int {
    try single(text, ["": 1, "k": 1_000, "m": 1_000_000], "write a whole number such as 500 or 10k")
  }

  /// Parses `2.5`, `300ms`, `90 min` or `1h30m`, and drops fractions of a millisecond.
  ///
  /// - Parameter plain: The unit of a plain number, in milliseconds; nil if there must be a unit.
  package static func milliseconds(_ text: String, plain: Int? = 1_000) throws(UsageError) -> Int {
    let advice = "write a time such as 300ms, 10s, 90min or 1h30m"
    let terms = try terms(of: text, advice)
    var (sum, previous) = (0, Int.max)
    for term in terms {
      guard term.unit != "M" else { throw UsageError("'M' may mean minutes or months; \(advice)") }
      guard let unit = term.unit.isEmpty && terms.count == 1 ? plain : timeUnits[term.unit.lowercased()]
      else { throw unknown(term, advice) }
      guard unit < previous else { throw UsageError("its units must go from large to small; \(advice)") }
      let (next, isOverflow) = sum.addingReportingOverflow(try term.value(in: unit, isWhole: false, advice))
      (sum, previous) = (isOverflow ? .max : next, unit)
    }
    return sum
  }

  private static func single(_ text: String, _ units: [String: Int], _ advice: String) throws(UsageError)
    -> Int
  {
    let terms = try terms(of: text, advice)
    guard terms.count == 1 else { throw UsageError("it is not one number; \(advice)") }
    guard let unit = units[terms[0].unit.lowercased()] else { throw unknown(terms[0], advice) }
    return try terms[0].value(in: unit, isWhole: unit == 1, advice)
  }

  private static func unknown(_ term: Term, _ advice: String) -> UsageError {
    UsageError(
      "\(term.unit.isEmpty ? "'\(term.number)' has no unit" : "'\(term.unit)' is not a known unit"); \(advice)"
    )
  }

  /// Splits a text into numbers with their units, at least one.
  private static func terms(of text: String, _ advice: String) throws(UsageError) -> [Term] {
    var rest = TextFile.trimmed(text)[...]
    var terms: [Term] = []
    repeat {
      let number = rest.prefix { ("0"..."9").contains($0) && $0.isASCII || ".,_".contains($0) }
      guard number.contains(where: \.isNumber) else {
        throw UsageError("\(rest.first == "-" ? "it is negative" : "it is not a number"); \(advice)")
      }
      rest = rest[number.endIndex...].drop(while: \.isWhitespace)
      let unit = rest.prefix(while: \.isLetter)
      rest = rest[unit.endIndex...].drop(while: \.isWhitespace)
      terms.append(Term(number: number, unit: unit))
    } while !rest.isEmpty
    return terms
  }

  private struct Term {
    let number: Substring
    let unit: Substring

    /// Returns the number times `factor`, rounded down, and at most `Int.max`.
    ///
    /// - Parameter isWhole: Whether the number can have no fraction. Only then is the comma in `1,500`
    ///   certain to separate thousands.
    func value(in factor: Int, isWhole: Bool, _ advice: String) throws(UsageError) -> Int {
      let parts = number.filter { $0 != "_" }.split(separator: ".", omittingEmptySubsequences: false)
      let groups = parts[0].split(separator: ",", omittingEmptySubsequences: false)
      let decimals = parts.count > 1 ? parts[1] : ""
      let isGrouped =
        (1...3).contains(groups[0].count) && groups[0].first != "0"
        && groups.dropFirst().allSatisfy { $0.count == 3 } && (isWhole || groups.count > 2)
      guard parts.count <= 2, groups.count == 1 || isGrouped, !decimals.contains(",") else {
        throw UsageError("its separators are ambiguous; write decimals after a point, and no other separator")
      }
      // `10.000` is ten thousand in half of Europe.
      guard !isWhole || decimals.isEmpty else { throw UsageError("it is not a whole number; \(advice)") }
      guard let whole = Int("0" + groups.joined()) else { return .max }
      let billionths = Int((decimals + "000000000").prefix(9)) ?? 0
      return Int(
        clamping: Int128(whole) * Int128(factor) + Int128(billionths) * Int128(factor) / 1_000_000_000)
    }
  }
}
