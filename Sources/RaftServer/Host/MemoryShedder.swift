import RaftSystem
import RaftTransport

/// Lets a committed command that would run out of memory ask its replica for some. While the command waits, a second thread
/// runs the loop.
///
/// `@unchecked Sendable`: the context is used only on that loop.
final class MemoryShedder: SpareMemory, @unchecked Sendable {
  private let loop: EventLoop
  private weak let context: HostContext?

  init(_ context: HostContext, budget: MemoryBudget?) {
    loop = context.loop
    self.context = context
    budget?.offer(asLastResort: self)
  }

  func giveUp() { loop.async { [self] in _ = context?.withDriver { $0.shedMemory() } } }
}
