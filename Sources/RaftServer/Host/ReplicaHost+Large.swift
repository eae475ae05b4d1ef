import RaftCore
import RaftSystem
import RaftTransport

extension ReplicaHost {
  /// The number of pieces from which freeing a command would hold up the loop.
  private static var manyPieces: Int { 100_000 }

  /// Accepts a command that is larger than an entry.
  func write(
    _ pieces: CommandPieces, session: SessionStamp, level: UInt8, version: Int, within milliseconds: UInt64?,
    then handler: @escaping WriteHandler
  ) {
    loop.preconditionOnLoop()
    guard refusal == nil, let running else {
      measurements.metrics.refusedWrites &+= 1
      return handler(.failure(.notExecuted(refusal ?? reasonNotRunning)))
    }
    beginInput(running)
    let ticket = running.driver.submit(
      pieces, session: session, level: level, version: version, within: milliseconds)
    let many = pieces.count >= Self.manyPieces ? pieces : nil
    let waiter = WriteWaiter(begunAt: latestTime) { result in
      if let many { SystemMemory.releaseLater(many) }
      handler(result)
    }
    writers.add(waiter, under: ticket)
    measurements.metrics.pendingWrites += 1
  }
}
