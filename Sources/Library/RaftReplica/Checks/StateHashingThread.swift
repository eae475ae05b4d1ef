import RaftCore
import RaftStore
import RaftSystem
import RaftTransport
import Synchronization

/// The thread on which a node reads frozen states for checks, one at a time. It yields to all other threads.
final class StateHashingThread: Sendable {
  private let thread: EventLoop
  private let options: StateCheckOptions
  /// The number of the only digest that is still wanted.
  private let wanted = Atomic<UInt64>(0)

  init(_ options: StateCheckOptions, beside loop: EventLoop) {
    self.options = options
    thread = EventLoop.inBackground(label: "raftnode.check", beside: loop)
  }

  /// Computes a digest at the limited rate, and abandons any earlier one. Calls the handler on this thread,
  /// unless this digest is abandoned too.
  func digest(
    _ state: FrozenStateMachineView, then handler: @escaping @Sendable (Result<Bytes, StoreError>) -> Void
  ) {
    let number = wanted.add(1, ordering: .relaxed).newValue
    read(state) { [self] state in
      guard wanted.load(ordering: .relaxed) == number else { return }
      let start = thread.milliseconds
      let budget = thread.world == nil ? MemoryBudget.shared : nil
      let work = FrozenStateWork()
      let isInMemory = state.view == nil
      func hash() -> Result<Bytes, StoreError> {
        Result { () throws(StoreError) in
          try state.digest { [self] bytes throws(StoreError) in
            try wait(
              until: start + bytes * 1_000 / options.bytesPerSecond, number, work, isInMemory: isInMemory)
          }
        }
      }
      var result = budget?.scanning(work, bufferBytes: state.view?.bufferBytes, hash) ?? hash()
      // An error stops the node. Unless its disk has failed, a check that was cancelled or only reports has an empty digest
      // instead, and the leader repeats it.
      if case .failure = result, work.isCancelled || !options.isEnforced, state.view?.failure == nil {
        result = .success([])
      }
      if wanted.load(ordering: .relaxed) == number { handler(result) }
    }
  }

  private func wait(until instant: UInt64, _ number: UInt64, _ work: FrozenStateWork, isInMemory: Bool)
    throws(StoreError)
  {
    while wanted.load(ordering: .relaxed) == number, !work.isCancelled {
      let rest = (instant - min(thread.milliseconds, instant)) * 1_000_000
      guard FrozenStatePause.sleep(nanoseconds: rest, isInMemory: isInMemory, beside: thread) else { return }
    }
    throw .failed("the verification was cancelled")
  }

  /// Runs `body` on this thread, and releases the state right after it.
  func read(_ state: FrozenStateMachineView, _ body: @escaping @Sendable (FrozenStateMachineView) -> Void) {
    let box = NoncopyableBox(state)
    thread.async {
      if let state = box.open() { body(state) }
    }
  }

  /// Abandons the digest. Calls the handler on this thread once no state is in use, because a state keeps its
  /// database open.
  func finish(then handler: @escaping @Sendable () -> Void) {
    wanted.add(1, ordering: .relaxed)
    thread.async(handler)
  }
}
