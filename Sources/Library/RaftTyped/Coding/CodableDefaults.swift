/// A type in a ``CodableStateMachine`` or its commands that says what old data gets for the fields that it lacks.
///
/// `Codable` doesn't reveal a declared default, such as that of `var isActive = true`. Without this protocol, a replica
/// refuses a stored state that lacks such a field, and gives it false in old commands.
public protocol CodableDefaults: Encodable {
  /// A value whose fields fill those that old data lacks, except optional ones. If a field of this type is missing, it
  /// gets the whole value. The value must be the same in every process.
  static var codableDefaults: Self { get }
}
