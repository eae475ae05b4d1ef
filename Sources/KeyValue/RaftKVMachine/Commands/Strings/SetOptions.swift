import RaftCore
import RaftStateMachine

/// The unit of a duration.
enum TimeUnit {
  case seconds, milliseconds
}

/// The options of SET after the key and value, and of GETEX after the key.
struct SetOptions {
  enum Command {
    case set, get
    /// MSETEX, whose options follow its last value.
    case setMany
  }

  /// One of the options EX, PX, EXAT and PXAT.
  struct Deadline: Equatable {
    let unit: TimeUnit
    let isRelative: Bool

    init?(_ word: BorrowedBytes) {
      isRelative = word.spells("EX") || word.spells("PX")
      guard isRelative || word.spells("EXAT") || word.spells("PXAT") else { return nil }
      unit = word.part(upTo: 2).spells("EX") ? .seconds : .milliseconds
    }

    /// Returns the expiry for the amount in an argument.
    func expiry(wordAt index: Int, of call: CommandCall, at time: UInt64, _ offset: LogToWallClockOffset)
      throws(CommandError) -> UInt64
    {
      let expiry = try SetOptions.expiry(wordAt: index, unit, isRelative: isRelative, for: call, at: time)
      return isRelative ? expiry : offset.logTime(of: expiry)
    }
  }

  private(set) var onlyIfAbsent = false
  private(set) var onlyIfPresent = false
  private(set) var returnsOld = false
  private(set) var keepsExpiry = false
  private(set) var persists = false
  /// The condition on the old value, and the position of its argument.
  private(set) var comparison: (condition: ValueCondition, index: Int)?
  /// The form of the expiry, and the position of its amount.
  private var deadline: (form: Deadline, index: Int)?

  /// Whether the options depend on the old value.
  var asksForPresence: Bool { onlyIfAbsent || onlyIfPresent || keepsExpiry }

  /// Reads the options, starting at `first`.
  @inline(__always)
  init(_ call: CommandCall, from first: Int, allowing command: Command) throws(CommandError) {
    if first < call.count { try read(call, from: first, allowing: command) }
  }

  private mutating func read(_ call: CommandCall, from first: Int, allowing command: Command)
    throws(CommandError)
  {
    var index = first
    while index < call.count {
      if let form = call.arguments.withWord(index, { Deadline(BorrowedBytes($0)) }) {
        guard !keepsExpiry, !persists, deadline.map({ $0.form == form }) ?? true, index + 1 < call.count
        else {
          throw .syntax
        }
        deadline = (form, index + 1)
        index += 2
        continue
      }
      let word = call.option(index)
      if !take(word, command) {
        guard command == .set, call.rules.comparesValues, let condition = ValueCondition(rawValue: word),
          comparison?.condition ?? condition == condition, index + 1 < call.count
        else { throw .syntax }
        index += 1
        comparison = (condition, index)
      }
      index += 1
    }
    if comparison != nil, onlyIfAbsent || onlyIfPresent { throw .syntax }
  }

  /// Takes an option without an argument. Returns false if the word isn't one that is allowed here.
  private mutating func take(_ word: String, _ command: Command) -> Bool {
    switch (word, command) {
    case ("NX", _) where command != .get && !onlyIfPresent: onlyIfAbsent = true
    case ("XX", _) where command != .get && !onlyIfAbsent: onlyIfPresent = true
    case ("GET", .set): returnsOld = true
    case ("KEEPTTL", _) where command != .get && deadline == nil: keepsExpiry = true
    case ("PERSIST", .get) where deadline == nil: persists = true
    default: return false
    }
    return true
  }

  /// Returns the expiry of the value if the options set one.
  @inline(__always)
  func expiry(for call: CommandCall, at time: UInt64, _ offset: LogToWallClockOffset) throws(CommandError)
    -> UInt64?
  {
    guard let (form, index) = deadline else { return nil }
    return try form.expiry(wordAt: index, of: call, at: time, offset)
  }

  /// Returns the expiry for a relative duration or an absolute time.
  static func expiry(
    wordAt index: Int, _ unit: TimeUnit, isRelative: Bool, for call: CommandCall, at time: UInt64
  ) throws(CommandError) -> UInt64 {
    let number = try call.integer(index)
    guard number > 0 else { throw .invalidExpiry(call.info.name) }
    let (scaled, overflow) = number.multipliedReportingOverflow(by: unit == .seconds ? 1000 : 1)
    let (sum, overflowed) = scaled.addingReportingOverflow(isRelative ? Int64(clamping: time) : 0)
    guard !overflow, !overflowed else { throw .invalidExpiry(call.info.name) }
    return UInt64(sum)
  }
}
