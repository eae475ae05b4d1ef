import Dispatch
import RaftCore
import RaftTestSupport
import RaftTransport
import Synchronization
import Testing

@Suite("A loop whose thread steps aside", .realTime, .timeLimit(.minutes(1)))
struct StandbyLoopThreadTests {
  @Test("the rest of the turn, new work and timers run in order while the work lasts")
  func takeover() {
    let loop = EventLoop()
    let mayEnd = DispatchSemaphore(value: 0)
    let steps = Mutex<[String]>([])
    let note: @Sendable (String) -> Void = { step in steps.withLock { $0.append("\(step) \(loop.isCurrent)") }
    }
    let isDone = DispatchSemaphore(value: 0)
    loop.run {
      loop.whenStandingIn { [unowned loop] in loop.preconditionOnLoop() }
      loop.async {
        loop.stepAside {
          _ = mayEnd.wait(timeout: .now() + 20)
          note("work")
        }
        note("back")
        isDone.signal()
      }
      loop.async {
        note("same turn")
        loop.schedule(after: 1) {
          note("timer")
          mayEnd.signal()
          loop.awaitWorkAside()
          note("awaited")
        }
      }
    }
    isDone.wait()
    #expect(
      steps.withLock { $0 } == ["same turn true", "timer true", "work false", "awaited true", "back true"])
  }

  @Test("only one thread runs the loop, however the work's end meets the takeover")
  func races() {
    final class Count: @unchecked Sendable {
      var value = 0
    }
    let (loop, count, isDone) = (EventLoop(), Count(), DispatchSemaphore(value: 0))
    var random = RandomSource(seed: 1)
    for round in 0..<60 {
      let microseconds = Int.random(in: 0...12_000, using: &random)
      loop.async {
        loop.stepAside { _ = DispatchSemaphore(value: 0).wait(timeout: .now() + .microseconds(microseconds)) }
        isDone.signal()
      }
      for step in 0..<500 {
        loop.async { if loop.isCurrent, count.value == 500 * round + step { count.value += 1 } }
      }
      isDone.wait()
    }
    #expect(loop.run { count.value } == 30_000)
  }
}
