import Dispatch
import RaftSystem
import Testing

@Suite("A lock for many threads")
struct ContendedMutexTests {
  @Test("no change is lost")
  func excludes() throws {
    let (numbers, ended) = (ContendedMutex([Int]()), DispatchSemaphore(value: 0))
    for _ in 0..<32 {
      let hasStarted = SystemThread.start {
        for _ in 0..<2_000 { numbers.withLock { $0.append($0.count) } }
        ended.signal()
      }
      try #require(hasStarted)
    }
    for _ in 0..<32 { ended.wait() }
    #expect(numbers.withLock { $0.elementsEqual(0..<64_000) })
  }
}
