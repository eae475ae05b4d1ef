import ArgumentParser
import RaftKVMachine
import RaftProcess
import RaftTransport

/// A set of values that options change. A new instance has the defaults, which the help shows.
package protocol CommandLineOptionValues: Sendable {
  init()
}

/// The change that a given option makes to the settings.
package struct ParsedOptionSetter<Target: CommandLineOptionValues>: Sendable {
  /// The value as it is understood, in the unit of the help.
  fileprivate let value: String?
  package let set: @Sendable (_ option: String, _ target: inout Target) throws(UsageError) -> Void
}

/// Other options that an option requires.
package struct OptionDependency<Target: CommandLineOptionValues>: Sendable {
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
  package init<Target: CommandLineOptionValues, Number: FixedWidthInteger & Sendable>(
    _ path: any WritableKeyPath<Target, Number> & Sendable, name: NameSpecification = .long,
    _ range: OptionRange,
    needs need: OptionDependency<Target>? = nil, default fallback: String? = nil, _ help: String
  ) where Value == ParsedOptionSetter<Target>? {
    let fallback = fallback ?? range.text(Int(clamping: Target()[keyPath: path]))
    self.init(name, range, need, fallback, help) { $0[keyPath: path] = Number(clamping: $1) }
  }

  /// Creates an option whose value is a number, and nil by default.
  package init<Target: CommandLineOptionValues, Number: FixedWidthInteger & Sendable>(
    _ path: any WritableKeyPath<Target, Number?> & Sendable, _ range: OptionRange,
    needs need: OptionDependency<Target>? = nil, default fallback: String, _ help: String
  ) where Value == ParsedOptionSetter<Target>? {
    self.init(.long, range, need, fallback, help) { $0[keyPath: path] = Number(clamping: $1) }
  }

  private init<Target: CommandLineOptionValues>(
    _ name: NameSpecification, _ range: OptionRange, _ need: OptionDependency<Target>?, _ fallback: String,
    _ help: String, _ set: @escaping @Sendable (inout Target, Int) -> Void
  ) where Value == ParsedOptionSetter<Target>? {
    let help = ArgumentHelp("\(help) (\(range); default: \(fallback))", valueName: range.valueName)
    self.init(name: name, help: help) { text in
      ParsedOptionSetter(value: (try? range.read(text, of: "")).map(range.text)) {
        option, target throws(UsageError) in
        try need?.check(option, target)
        set(&target, try range.read(text, of: option))
      }
    }
  }

  /// Creates an option whose value is one of several words.
  package init<Target: CommandLineOptionValues, Choice: RawRepresentable<String> & CaseIterable & Sendable>(
    _ path: any WritableKeyPath<Target, Choice> & Sendable, needs need: OptionDependency<Target>? = nil,
    default fallback: String? = nil, _ help: String
  ) where Value == ParsedOptionSetter<Target>? {
    let words = Choice.allCases.map(\.rawValue)
    let list = words.dropLast().joined(separator: ", ") + " or " + (words.last ?? "")
    let fallback = fallback ?? Target()[keyPath: path].rawValue
    self.init(help: "\(help) (\(list); default: \(fallback))", completion: .list(words)) { text in
      // Templates write a switch as true or false.
      let word =
        (words == ["on", "off"] ? ArgumentParsing.isOn(text) : nil).map { $0 ? "on" : "off" }
        ?? ArgumentParsing.word(text)
      return ParsedOptionSetter(value: word) { option, target throws(UsageError) in
        try need?.check(option, target)
        guard let choice = Choice(rawValue: word) else {
          throw UsageError("\(option) is '\(text)'; it must be \(list)")
        }
        target[keyPath: path] = choice
      }
    }
  }

  /// Creates an option whose value is a list of networks.
  package init<Target: CommandLineOptionValues>(
    networks path: any WritableKeyPath<Target, [String]> & Sendable, _ help: String
  ) where Value == ParsedOptionSetter<Target>? {
    self.init(help: ArgumentHelp("\(help) (default: none)", valueName: "network,...")) { text in
      ParsedOptionSetter(value: text) { option, target throws(UsageError) in
        var networks: [String] = []
        for word in ArgumentParsing.list(text) {
          do throws(IPNetwork.ParsingError) { networks.append(try IPNetwork(word).description) } catch {
            throw UsageError("\(option): \(error)")
          }
        }
        target[keyPath: path] = networks
      }
    }
  }

  /// Creates the option that gives a setting of the cluster its first value.
  package init<Target: CommandLineOptionValues>(
    _ path: any WritableKeyPath<Target, InitialClusterSettings> & Sendable, _ setting: ClusterSetting,
    _ what: String
  ) where Value == ParsedOptionSetter<Target>? {
    let standard = ConfigCommand.words(setting.text(of: setting.standard), of: setting)
    let help =
      "The initial value of the cluster's setting for \(what). (default: \(standard.isEmpty ? "none" : standard))"
    self.init(help: ArgumentHelp(help, valueName: "value")) { text in
      ParsedOptionSetter(value: (try? setting.number(typed: text)).map(setting.text)) {
        option, target throws(UsageError) in
        do throws(UsageError) {
          target[keyPath: path].changes.append(SettingChange(setting, to: try setting.number(typed: text)))
        } catch {
          throw UsageError("\(option) is '\(text)'; \(error)")
        }
      }
    }
  }
}

extension Option where Value == Int {
  /// Creates an option of a command whose value is a count, a size, or a time in whole seconds or days.
  package init(
    wrappedValue: Int, name: NameSpecification = .long, _ help: String, valueName: String? = nil,
    read: @escaping @Sendable (String) throws -> Int
  ) {
    self.init(
      wrappedValue: wrappedValue, name: name,
      help: ArgumentHelp("\(help) (default: \(wrappedValue))", valueName: valueName), transform: read)
  }
}

extension QuantityParser {
  /// Parses a time, and rounds it up to whole seconds.
  package static func seconds(_ text: String) throws(UsageError) -> Int {
    let (seconds, rest) = try milliseconds(text).quotientAndRemainder(dividingBy: 1_000)
    return seconds + rest.signum()
  }

  /// Parses a time whose plain number counts days, and rounds it up to whole days.
  static func days(_ text: String) throws(UsageError) -> Int {
    let (days, rest) = try milliseconds(text, plain: day).quotientAndRemainder(dividingBy: day)
    return days + rest.signum()
  }

  /// Parses a time in seconds. A plain number may have any form and precision that `Double` has.
  static func fractionalSeconds(_ text: String) throws(UsageError) -> Double {
    if let seconds = Double(text) { return seconds }
    return Double(try milliseconds(text)) / 1_000
  }
}

/// Returns the name of the option that a property declares: `log-level` for `_logLevel`.
func optionName(ofProperty property: String) -> String {
  property.dropFirst().map { $0.isUppercase ? "-\($0.lowercased())" : "\($0)" }.joined()
}

extension ParsableArguments {
  /// Applies all given options to the settings, in the order of their declaration.
  package func set<Target: CommandLineOptionValues>(_ target: inout Target) throws(UsageError) {
    for (name, setting) in given(Target.self) { try setting.set("--\(name)", &target) }
  }

  /// Returns the values of the given options as they are understood, by name.
  package func values<Target: CommandLineOptionValues>(_ type: Target.Type) -> [String: String] {
    Dictionary(given(type).compactMap { name, setting in setting.value.map { (name, $0) } }) { $1 }
  }

  private func given<Target: CommandLineOptionValues>(_ type: Target.Type) -> [(
    String, ParsedOptionSetter<Target>
  )] {
    Mirror(reflecting: self).children.compactMap { property, option in
      (option as? Option<ParsedOptionSetter<Target>?>)?.wrappedValue.map {
        (optionName(ofProperty: property ?? ""), $0)
      }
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

  /// Returns the range of a time. A plain number counts seconds, and the program stores milliseconds.
  package static func milliseconds(_ values: ClosedRange<Int>) -> Self {
    Self(values: values, unit: "seconds", valueName: "seconds")
  }

  package static func bytes(_ values: ClosedRange<Int>) -> Self {
    Self(values: values, unit: "bytes", valueName: "bytes")
  }

  package static func count(_ values: ClosedRange<Int>, of unit: String) -> Self {
    Self(values: values, unit: unit, valueName: "count")
  }

  /// The range of a priority.
  package static let rank = Self(values: 0...255, unit: "(a priority)", valueName: "number")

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
    let value: Int
    do {
      value =
        try isTime
        ? QuantityParser.milliseconds(text)
        : unit == "bytes" ? QuantityParser.bytes(text) : QuantityParser.count(text)
    } catch {
      throw UsageError("\(option) is '\(text)'; it must be \(self): \(error)")
    }
    guard values.contains(value) else {
      let understood =
        text.contains(where: \.isLetter) && value < .max ? ", which is \(self.text(value))" : ""
      throw UsageError("\(option) is '\(text)'\(understood); it must be \(self)")
    }
    return value
  }
}
