import RaftCore

// The operations about commands that have crashed nodes.

extension Applier {
  /// Applies a skipped command, or a decision.
  @inline(never)
  mutating func run(rescue operation: WriteBatchReader.DecodedWriteOperation, as next: Revision)
    throws(MalformedBytes) -> AppliedOperationResult<AnyOutcome?>
  {
    var body = operation.command
    guard level >= FeatureLevel.ofSkippedCommands, let origin else {
      throw MalformedBytes("no command can be skipped at feature level \(level)", offset: body.offset)
    }
    guard operation.kind == .skipped else {
      try skips.apply(CommandDecision(from: &body), of: position.entry, in: state)
      return .configured
    }
    // The command keeps its revision, by which operators know it.
    revision = next
    let record = SkippedCommands.Record(
      position: position, revision: next.number, time: time, stamp: operation.stamp)
    var table = skips
    let command = try table.add(record, body: body, in: state) { part throws(MalformedBytes) in
      guard var parts = try chains.add(part, from: origin, at: time, in: state) else { return nil }
      return LargeCommandAssembler.join(&parts)
    }
    skips = table
    if let command { hosted.didSkip(command, at: time) }
    return .skipped
  }

  package func commandName(at offset: UInt32, in entry: Entry<Bytes>) -> String? {
    guard case .payload(let payload) = entry.content, var batch = try? WriteBatchReader(payload) else {
      return nil
    }
    for _ in 0..<offset { _ = try? batch.next() }
    guard var operation = try? batch.next(), operation.kind == .command || operation.kind == .keyedCommand
    else { return nil }
    if operation.kind.isKeyed { _ = try? IdempotentCommandPrefix(from: &operation.command) }
    return try? hosted.decode(operation.command).name
  }
}
