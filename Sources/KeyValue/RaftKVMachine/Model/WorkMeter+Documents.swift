import RaftJSON
import RaftStateMachine

extension WorkMeter {
  /// Runs work on documents within the rest of the budget, and charges for it even if it fails.
  ///
  /// - Parameter isForReply: Whether the texts that it writes are replies. Otherwise, they are values.
  mutating func withJSONWork<Value>(isForReply: Bool = false, _ body: (inout JSONWork) throws -> Value)
    throws(CommandError) -> Value
  {
    var work = JSONWork(
      unitsMax: unitsLeft, heldBytesMax: memoryLimit.bytesMax,
      textBytesMax: isForReply ? replyLimit.bytesMax : limits.valueBytes, otherBytes: takenBytes,
      draw: Self.draw(isQuery: isQuery))
    let value: Value
    do { value = try body(&work) } catch {
      try charge(work.units)
      switch error as? JSONFailure {
      case .tooMuchWork: try charge(.max)
      case .tooMuchMemory: try memoryLimit.check(.max)
      case .tooLong: if isForReply { try replyLimit.check(.max) } else { try checkLength(.max) }
      case .tooDeep: throw .documentTooDeep
      case .invalid(let reason): throw CommandError("ERR \(reason)")
      case nil: if error as? CommandError == .noFreeMemory { throw refuse(with: .noFreeMemory) }
      }
      throw error as? CommandError ?? .tooMuchWork
    }
    try charge(work.units)
    try gather(work.heldBytes)
    return value
  }

  /// Returns the way to the budget of the process. Counter-example to drawing after the work: two reads of a huge array
  /// fill the memory side by side, and neither gives way.
  private static func draw(isQuery: Bool) -> JSONWork.Draw {
    guard isQuery else { return { StateMachineMemoryBudget.draw(forCommand: $0, valueBytes: $1) } }
    return {
      guard StateMachineMemoryBudget.draw(forRead: $0, valueBytes: $1) else {
        throw CommandError.noFreeMemory
      }
    }
  }
}

extension CommandError {
  package static var documentTooDeep: Self {
    Self("ERR recursion limit exceeded: a document has at most \(JSONText.depthMax) levels")
  }
}
