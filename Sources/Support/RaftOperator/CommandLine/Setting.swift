import ArgumentParser
import RaftProcess

/// A set of values that options change. A new instance has the defaults, which the help shows.
package protocol Settings: Sendable {
  init()
}

/// The change that a given option makes to the settings.
package struct Setting<Target: Settings>: Sendable {
  fileprivate let set: @Sendable (_ option: String, _ target: inout Target) throws(UsageError) -> Void
}

/// Other options that an option requires.
package struct OptionNeed<Target: Settings>: Sendable {
  private let options: String
  private let isMet: @Sendable (Target) -> Bool

  /// - Parameter options: The names of the required options, as an error shows them.
  package init(_ options: String, _ isMet: @escaping @Sendable (Target) -> Bool) {
    (self.options, self.isMet) = (options, isMet)
  }

  package func check(_ option: String, _ target: Target) throws(UsageError) {
    guard isMet(target) else { throw UsageError("\(option) requires \(options)") }
  }
}

// The declaration of an option consists of the setting that it changes, the allowed values, and its help. The
// parser derives the option's name from that of the property.
extension Option {
  /// Creates an option whose value is a number.
  ///
  /// - Parameter fallback: The default as the help describes it, if it depends on something.
  package init<Target: Settings, Number: FixedWidthInteger & Sendable>(
    _ path: any WritableKeyPath<Target, Number> & Sendable, name: NameSpecification = .long,
    _ range: OptionRange,
    needs need: OptionNeed<Target>? = nil, default fallback: String? = nil, _ help: String
  ) where Value == Setting<Target>? {
    let fallback = fallback ?? range.text(Int(clamping: Target()[keyPath: path]))
    self.init(name, range, need, fallback, help) { $0[keyPath: path] = Number(clamping: $1) }
  }

  /// Creates an option whose value is a number, and nil by default.
  package init<Target: Settings, Number: FixedWidthInteger & Sendable>(
    _ path: any WritableKeyPath<Target, Number?> & Sendable, _ range: OptionRange,
    needs need: OptionNeed<Target>? = nil, default fallback: String, _ help: String
  ) where Value == Setting<Target>? {
    self.init(.long, range, need, fallback, help) { $0[keyPath: path] = Number(clamping: $1) }
  }

  private init<Target: Settings>(
    _ name: NameSpecification, _ range: OptionRange, _ need: OptionNeed<Target>?, _ fallback: String,
    _ help: String, _ set: @escaping @Sendable (inout Target, Int) -> Void
  ) where Value == Setting<Target>? {
    let help = ArgumentHelp("\(help) (\(range); default: \(fallback))", valueName: range.valueName)
    self.init(name: name, help: help) { text in
      Setting { option, target throws(UsageError) in
        try need?.check(option, target)
        set(&target, try range.read(text, of: option))
      }
    }
  }

  /// Creates an option whose value is one of several words.
  package init<Target: Settings, Choice: RawRepresentable<String> & CaseIterable & Sendable>(
    _ path: any WritableKeyPath<Target, Choice> & Sendable, needs need: OptionNeed<Target>? = nil,
    default fallback: String? = nil, _ help: String
  ) where Value == Setting<Target>? {
    let words = Choice.allCases.map(\.rawValue)
    let list = words.dropLast().joined(separator: ", ") + " or " + (words.last ?? "")
    let fallback = fallback ?? Target()[keyPath: path].rawValue
    self.init(help: "\(help) (\(list); default: \(fallback))", completion: .list(words)) { text in
      Setting { option, target throws(UsageError) in
        try need?.check(option, target)
        guard let choice = Choice(rawValue: text) else {
          throw UsageError("\(option) is '\(text)'; it must be \(list)")
        }
        target[keyPath: path] = choice
      }
    }
  }
}

extension ParsableArguments {
  /// Applies all given options to the settings, in the order of their declaration.
  package func set<Target: Settings>(_ target: inout Target) throws(UsageError) {
    for case (let property?, let option as Option<Setting<Target>?>) in Mirror(reflecting: self).children {
      // `_logLevel` is `--log-level`.
      let name = property.dropFirst().map { $0.isUppercase ? "-\($0.lowercased())" : "\($0)" }.joined()
      try option.wrappedValue?.set("--\(name)", &target)
    }
  }
}

/// The allowed values of a numeric option, with their unit.
package struct OptionRange: CustomStringConvertible, Sendable {
  /// The smallest and the largest value. Times are in milliseconds.
  private let values: ClosedRange<Int>
  private let unit: String
  /// The placeholder for the value in the help.
  fileprivate let valueName: String

  /// Returns the range of a time. Users write it in seconds, with or without decimals, and the program stores
  /// milliseconds.
  package static func milliseconds(_ values: ClosedRange<Int>) -> Self {
    Self(values: values, unit: "seconds", valueName: "seconds")
  }

  package static func bytes(_ values: ClosedRange<Int>) -> Self {
    Self(values: values, unit: "bytes", valueName: "bytes")
  }

  package static func count(_ values: ClosedRange<Int>, of unit: String) -> Self {
    Self(values: values, unit: unit, valueName: "count")
  }

  /// The range of a feature level.
  package static let level = Self(values: 1...255, unit: "(a feature level)", valueName: "level")

  private var isTime: Bool { unit == "seconds" }

  /// `0.1 to 3600 seconds`.
  package var description: String { "\(text(values.lowerBound)) to \(text(values.upperBound)) \(unit)" }

  fileprivate func text(_ value: Int) -> String {
    guard isTime, value % 1000 != 0 else { return "\(isTime ? value / 1000 : value)" }
    var decimals = "\(1000 + value % 1000)".dropFirst()
    while decimals.last == "0" { decimals.removeLast() }
    return "\(value / 1000).\(decimals)"
  }

  /// Parses the value of an option.
  fileprivate func read(_ text: String, of option: String) throws(UsageError) -> Int {
    guard let value = isTime ? Self.milliseconds(text) : Self.count(text), values.contains(value)
    else {
      throw UsageError("\(option) is '\(text)'; it must be \(self)")
    }
    return value
  }

  private static func count(_ text: String) -> Int? {
    guard !text.isEmpty, text.utf8.allSatisfy({ (48...57).contains($0) }) else { return nil }
    return Int(text)
  }

  /// Parses `2`, `0.25`, `.5` or `1.`, and drops fractions of a millisecond. The standard library's parser
  /// would also accept `inf`, `nan`, `1e3` and `0x1p4`.
  private static func milliseconds(_ text: String) -> Int? {
    let parts = text.split(separator: ".", maxSplits: 1, omittingEmptySubsequences: false)
    guard let whole = parts.first else { return nil }
    let decimals = parts.count > 1 ? parts[1] : ""
    guard !(whole + decimals).isEmpty, (whole + decimals).utf8.allSatisfy({ (48...57).contains($0) }) else {
      return nil
    }
    guard whole.count <= 9, let seconds = Int("0" + whole), let rest = Int((decimals + "000").prefix(3))
    else {
      return nil
    }
    return seconds * 1000 + rest
  }
}
