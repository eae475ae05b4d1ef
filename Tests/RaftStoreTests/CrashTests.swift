import RaftCore
import RaftStore
import Testing

@testable import enum RaftStore.ReplicaRecordKeys

@Suite("The durable store: state after a crash or failure at any operation")
struct CrashTests {
  @Test(
    "a restart in good order after any step changes nothing (scenario 62)", arguments: StepSequence.all)
  func restarts(_ sequence: StepSequence) throws {
    let states = try sequence.expected()
    var device = FaultyDevice()
    for (number, step) in sequence.steps.enumerated() {
      var node = try WritingNode(device.store(chunkBytesMax: 16))
      try node.perform(step)
      device = device.restarted()
      #expect(try opened(device) == states[number + 1], "after step \(number), \(step)")
      try expectNoStrayChunks(device)
    }
  }

  @Test(
    "a crash at any instant leaves the old state or the new one, with everything that was proved (scenarios 60, 62, 65, 66, 72)",
    arguments: StepSequence.all, FaultyDevice.Fault.allCases)
  func faults(_ sequence: StepSequence, _ fault: FaultyDevice.Fault) throws {
    let states = try sequence.expected()
    let operations = try run(sequence, on: FaultyDevice())
    for operation in 0..<operations.count {
      let device = FaultyDevice()
      device.plan = (operation, fault)
      let ran = try run(sequence, on: device)
      // On a full device, operations that only remove data still succeed.
      guard let interrupted = ran.failed else {
        #expect(fault == .full, "operation \(operation) failed, and nobody was told")
        continue
      }
      let possible = sequence.possible(states, interruptedIn: interrupted)
      for left in device.crashes() {
        let found = try opened(left)
        #expect(
          possible.contains(found),
          "\(fault) at operation \(operation), in step \(interrupted): found \(String(describing: found))")
        try expectNoStrayChunks(left)
        try goOn(on: left)
      }
    }
  }

  // MARK: - Running

  /// Runs steps until one of them fails.
  ///
  /// - Returns: The number of operations, and the failed step.
  private func run(
    _ sequence: StepSequence, on device: FaultyDevice
  ) throws -> (count: Int, failed: Int?) {
    var number = 0
    do {
      var node = try WritingNode(device.store(chunkBytesMax: 16))
      while number < sequence.steps.count {
        try node.perform(sequence.steps[number])
        number += 1
      }
    } catch is StoreError {
      return (device.operations, number)
    }
    return (device.operations, nil)
  }

  private func opened(_ device: FaultyDevice) throws -> StoredState? {
    var store: any LogStore & SnapshotStore = device.store(chunkBytesMax: 16)
    return try StoredState(&store)
  }

  /// Checks that a node can start from the device, and that its writes survive another restart.
  private func goOn(on device: FaultyDevice) throws {
    var node = try WritingNode(device.store(chunkBytesMax: 16))
    if node.node == nil { try node.perform(.found) }
    let last = try #require(node.node?.lastEntry)
    try node.perform(.append(1, after: last, term: 9))
    let left = try #require(device.crashes().first)
    let found = try #require(try opened(left))
    #expect(found.entries.last?.id == entryID(9, last.index.rawValue + 1))
    #expect(found.hardState.term == Term(9))
  }

  private func expectNoStrayChunks(_ device: FaultyDevice) throws {
    let generations = Set(device.data.pairs.compactMap { ReplicaRecordKeys.place(of: $0.key)?.generation })
    #expect(generations.count <= 1, "pieces of generations \(generations)")
  }
}
