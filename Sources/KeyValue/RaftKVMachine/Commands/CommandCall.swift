import RaftCore

/// A command with its arguments and namespace.
struct CommandCall {
  /// The command's name and arguments.
  var arguments: Words
  /// The namespace of the keys.
  var namespace: Bytes
  /// The definition of the command.
  var info: CommandInfo
  /// The permissions and caches.
  var context = CommandContext.standalone
  /// The rules of the log entry that contains the command.
  var rules = Rules.latest
  /// Whether the reply goes from a query to a connection, so that it may be a ``PackedStringListReply``, or use ``ReplyBufferPool``.
  var takesFlatReply = false
  /// Whether the reply goes from the log to a connection, and to nobody else.
  var takesFlatLists = false
  /// Whether a list in the reply may be a ``PackedStringListReply``.
  var mayReplyFlat: Bool { takesFlatReply || takesFlatLists }

  /// The number of arguments, including the name.
  var count: Int { arguments.count }
  /// The first argument, which is the key for most commands.
  var key: ArraySlice<UInt8> { arguments.slice(1) }

  subscript(index: Int) -> Bytes { arguments[index] }

  /// Returns an argument as an option name in uppercase.
  func option(_ index: Int) -> String {
    guard !rules.limitsOptions, arguments.length(of: index) <= 64 else { return arguments.option(index) }
    return arguments.withWord(index) { BorrowedBytes($0).capitals }
  }

  /// Lends an argument to `body`. Unlike a slice, that counts no reference.
  @inline(__always)
  func lend<Value>(_ index: Int, to body: (BorrowedBytes) throws(CommandError) -> Value) throws(CommandError)
    -> Value
  {
    try arguments.withWord(index) { word in
      Result<Value, CommandError> { () throws(CommandError) in try body(BorrowedBytes(word)) }
    }.get()
  }

  /// Lends the arguments from an index on to `body`, two at a time.
  @inline(__always)
  func visitPairs(from index: Int, _ body: (BorrowedBytes, BorrowedBytes) throws(CommandError) -> Void)
    throws(CommandError)
  {
    let (start, pairs) = (arguments.place(of: index), (count - index) / 2)
    try arguments.bytes.lend { bytes in
      Result { () throws(CommandError) in
        var rest = bytes.part(from: start)
        for _ in 0..<pairs { try body(rest.takeWord(), rest.takeWord()) }
      }
    }.get()
  }

  /// Returns an argument as an integer.
  func integer(_ index: Int) throws(CommandError) -> Int64 {
    guard let value = arguments.integer(index) else { throw .notInteger }
    return value
  }

  /// The error for a wrong number of arguments that the arity alone doesn't exclude.
  var wrongArity: CommandError { .arity(info.name) }
}
