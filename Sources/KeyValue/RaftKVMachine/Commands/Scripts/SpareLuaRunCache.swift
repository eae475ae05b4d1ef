import RaftScript
import Synchronization

/// A run that has ended, whose memory the next script reuses. Creating and freeing a run takes longer than running
/// a short script.
final class SpareLuaRunCache: Sendable {
  /// `@unchecked Sendable`: nobody uses a run while it's here.
  private struct Slot: @unchecked Sendable {
    var run: LuaRun?
  }

  private let slot = Mutex(Slot())

  /// Returns a run that is ready for a script. It's a new one if another thread has the spare one.
  func take(_ library: LuaLibrary, units: Int, seed: UInt64, host: AnyObject) -> LuaRun {
    guard let run = replace(with: Slot()).run, run.library === library else {
      return LuaRun(library, units: units, seed: seed, host: host)
    }
    run.restart(units: units, seed: seed, host: host)
    return run
  }

  /// Ends a run, and keeps it. The caller must not use it again.
  func keep(_ run: LuaRun) {
    run.clear()
    _ = replace(with: Slot(run: run))
  }

  private func replace(with new: Slot) -> Slot { slot.withLock { exchange(&$0, with: new) } }
}
