import RaftCore

/// The budget for the work of one log entry or one batch of reads.
///
/// Every replica applies every entry, both immediately and again after a restart, and does nothing else in
/// the meantime. Counter-example to unlimited work: ten thousand BITCOUNTs of a long value in one transaction
/// would block all replicas for minutes.
///
/// Work is charged in units before it's done. One unit is about the time to copy a byte, which is half a
/// nanosecond. The charge depends only on the command and the replicated state, so all replicas reject the
/// same commands with the same error.
package struct WorkMeter: Hashable, Sendable {
  /// The budget of one entry in units, about 50 ms on a slow processor.
  static let unitsMax = 128 << 20

  /// Starting a command, or reading one of its words.
  static let commandUnits = 512
  static let wordUnits = 128
  /// Looking up a key, whether or not it exists.
  static let lookupUnits = 4 << 10
  /// Storing or removing a key, including its entries in other tables.
  static let changeUnits = 7 << 10
  /// Setting or removing a member of a collection.
  static let memberUnits = 5 << 10
  /// Adding a new member, which needs no lookup.
  static let newMemberUnits = 2 << 10
  /// Updating the record of a collection that was just read.
  static let updateUnits = 4 << 10
  /// Visiting the next key in a scan.
  static let visitUnits = 1 << 10
  /// Removing a range of keys, however many there are.
  static let clearUnits = 512 << 10

  /// A meter that counts and rejects nothing, for entries that were written without this limit.
  static var unlimited: WorkMeter {
    var meter = WorkMeter(answerBytesMax: .max)
    meter.isCounting = false
    return meter
  }

  private(set) var units = 0
  private var isCounting = true
  private var answerBytesLeft: Int
  private var longValues = LongValueReads()
  /// The texts of the scripts that this budget has most recently paid to compile.
  var compiledScripts: [Bytes] = []
  /// The error that caused the first rejection. All later commands get the same one.
  package private(set) var refusal: CommandError?

  /// Creates a meter with the full budget.
  ///
  /// - Parameter answerBytesMax: The maximum size of all answers together. The default is the limit for a log
  ///   entry.
  package init(answerBytesMax: Int = AnswerLimit.entryBytes) { answerBytesLeft = answerBytesMax }

  /// Charges work before it's done.
  ///
  /// - Throws: The error for the command if the budget isn't sufficient, or if an earlier command was
  ///   rejected.
  package mutating func charge(_ count: Int) throws(CommandError) {
    guard isCounting else { return }
    if let refusal { throw refusal }
    guard count <= Self.unitsMax - units else { throw refuse(.tooMuchWork) }
    units += max(count, 0)
  }

  /// Accounts for reading a stored value, of which the command may use only a part.
  mutating func note(loaded bytes: Int, at stored: Bytes) throws(CommandError) {
    guard !isCounting || longValues.admit(stored, bytes: bytes) else { throw refuse(.tooMuchWork) }
  }

  /// The remaining budget.
  var unitsLeft: Int { refusal == nil ? Self.unitsMax - units : 0 }

  /// Sets the remaining budget after a script has used a part of it.
  mutating func leave(_ count: Int) { units = Self.unitsMax - count }

  /// Charges for an answer before the command's changes take effect. Counter-example to charging afterwards:
  /// GETDEL removes a value, and then its answer doesn't fit.
  mutating func admit(_ answer: Reply) throws(CommandError) {
    let bytes = answer.bytes
    guard bytes <= answerBytesLeft else { throw refuse(.answersTooLong) }
    answerBytesLeft -= bytes
  }

  /// Returns the answer, or the error if it doesn't fit.
  package mutating func admitted(_ answer: Reply) -> Reply {
    do throws(CommandError) {
      try admit(answer)
      return answer
    } catch {
      return .error(error.text)
    }
  }

  private mutating func refuse(_ error: CommandError) -> CommandError {
    refusal = error
    return error
  }
}
