import RaftSystem
import RaftTransport

/// Lets a committed command that would run out of memory ask its replica for some. While the command waits, a second thread
/// runs the loop.
///
/// `@unchecked Sendable`: the driver is used only on that loop.
final class LowMemoryHandler: ReclaimableMemoryOwner, @unchecked Sendable {
  private let context: HostComponentContext

  init(_ context: HostComponentContext, budget: MemoryBudget?) {
    self.context = context
    budget?.offer(asLastResort: self)
  }

  func giveUp() { context.loop.async { [self] in _ = context.withDriver { $0.shedMemory() } } }
}
