/// The state of a ``LoopThread``. Only the thread that has the loop, or has just acquired it, uses the state.
enum LoopState {
  /// No thread has the loop: it hasn't started, returns to its first thread, or waits for a simulated turn.
  case unowned
  /// The loop's own thread is about to begin a turn or an inline job.
  case betweenTurns
  /// The own thread waits for sockets, or handles their events. No other thread could continue this part of a turn.
  case polling
  /// The own thread runs timers and posted work, and may step aside.
  case working
  /// The own thread has interrupted its turn for work that may take long. The stand-in may borrow the loop.
  case steppedAside
  /// The stand-in runs turns until that work has ended. It neither steps aside nor runs inline jobs.
  case standingIn
  /// The own thread runs a worker's job between two turns. If that takes long, the stand-in becomes the own thread.
  case inlineJob
  case ended

  /// Returns whether `next` may follow this state.
  func allows(_ next: LoopState) -> Bool {
    switch next {
    case .unowned, .polling, .inlineJob, .ended: self == .betweenTurns
    case .betweenTurns: self == .unowned || self == .working || self == .inlineJob
    case .working: self == .polling || self == .steppedAside
    case .steppedAside: self == .working || self == .standingIn
    case .standingIn: self == .steppedAside
    }
  }

  /// Changes to `next`. Traps unless that transition is allowed, because two threads might then run the loop.
  mutating func move(to next: LoopState) {
    precondition(allows(next), "an event loop can't go from \(self) to \(next)")
    self = next
  }
}
