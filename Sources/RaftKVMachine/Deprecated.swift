import RaftCore

// The declarations of version 0.2 that have changed since. The overloads are disfavored, so that a call that
// fits today's declaration gets that one, without a warning.

@_documentation(visibility: package)
extension KeyValueCall {
  /// Creates a call.
  @available(*, deprecated, message: "pass `Words(arguments)`")
  @_disfavoredOverload
  public init(namespace: Bytes, arguments: [Bytes]) {
    self.init(namespace: namespace, arguments: Words(arguments))
  }
}

@_documentation(visibility: package)
extension CommandInfo {
  /// The position of the first key; 0 if there is none.
  @available(*, deprecated, message: "use the Redis command `COMMAND INFO`")
  public var firstKey: Int { keys.first }

  /// The position of the last key. A negative value counts from the end.
  @available(*, deprecated, message: "use the Redis command `COMMAND INFO`")
  public var lastKey: Int { keys.last }

  /// The distance between two keys.
  @available(*, deprecated, message: "use the Redis command `COMMAND INFO`")
  public var step: Int { keys.step }

  /// Returns the positions of the keys for a number of arguments.
  @available(*, deprecated, message: "use the Redis command `COMMAND GETKEYS`")
  @_disfavoredOverload
  public func keyIndices(argumentCount: Int) -> StrideThrough<Int> {
    let indices = Array(keyIndices(argumentCount: argumentCount) as KeyIndices)
    return stride(from: indices.first ?? 1, through: indices.last ?? 0, by: max(keys.step, 1))
  }
}

@_documentation(visibility: package)
extension CommandTable {
  /// The number of numbered databases.
  @available(*, deprecated, message: "use the Redis command `CONFIG GET databases`")
  public static var databases: Int { NumberedDatabases.count }

  /// The size of the longest string that a command of version 0.2 can create, in bytes.
  @available(*, deprecated, message: "use `RESPOptions.valueBytesMax`")
  public static var longestString: Int { 32 << 20 }

  /// Returns the namespace of a numbered database, or nil if the number is invalid.
  @available(
    *, deprecated, message: "database 0 is the namespace \"default\", and the others have their number"
  )
  public static func namespace(ofDatabase number: Int) -> Bytes? { NumberedDatabases.namespace(of: number) }

  /// Returns the error for an unknown command.
  @available(*, deprecated, message: "run the command, and take its reply")
  @_disfavoredOverload
  public static func unknownCommand(_ arguments: [Bytes]) -> String { unknownCommand(Words(arguments)) }
}
