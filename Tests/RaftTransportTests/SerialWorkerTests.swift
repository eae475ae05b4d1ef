import Dispatch
import RaftCore
import RaftSystem
import RaftTestSupport
import Synchronization
import Testing

@testable import RaftTransport

@Suite("Jobs that a loop gives to a worker", .realTime, .timeLimit(.minutes(1)))
struct SerialWorkerTests {
  private let loop = EventLoop()
  private let worker = SerialWorker(label: "test")

  @Test(
    "the loop's thread runs a job only if it is brief, and there is one caller", arguments: [true, false],
    [1, 2])
  func place(isBrief: Bool, requests: Int) {
    let place = Atomic<UInt>(0)
    let own = loop.run {
      loop.demand.requests = requests
      loop.offload(to: worker, isBrief: isBrief) { place.store(SystemThread.current, ordering: .relaxed) }
      #expect(loop.hasBriefJob == (isBrief && requests == 1))
      return SystemThread.current
    }
    let isOwn = worker.run { place.load(ordering: .relaxed) == own }
    #expect(isOwn == (isBrief && requests == 1))
  }

  @Test("timers run while a brief job hangs and a command is slow as well, and later jobs wait")
  func hanging() {
    let (jobMayEnd, workMayEnd) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
    let steps = Mutex<[String]>([])
    let hasFired = DispatchSemaphore(value: 0)
    let note: @Sendable (String) -> Void = { step in steps.withLock { $0.append(step) } }
    let meanwhile: @Sendable () -> Void = {
      loop.offload(to: worker, isBrief: true) { note("second job") }
      loop.schedule(after: 1) {
        note("timer")
        for semaphore in [workMayEnd, jobMayEnd, hasFired] { semaphore.signal() }
      }
      loop.stepAside { _ = workMayEnd.wait(timeout: .now() + 10) }
      note("late work")
    }
    loop.async {
      loop.offload(to: worker, isBrief: true) {
        loop.async(meanwhile)
        _ = jobMayEnd.wait(timeout: .now() + 20)
        note("first job")
      }
    }
    hasFired.wait()
    let seen = worker.run { steps.withLock { $0 } }
    #expect(seen.first == "timer")
    #expect(seen.filter { $0 != "late work" } == ["timer", "first job", "second job"])
  }

  @Test("the loop returns to its first thread after a job that was slow")
  func returning() throws {
    let (mayEnd, hasBegun) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
    let first = loop.run {
      loop.offload(to: worker, isBrief: true) {
        hasBegun.signal()
        mayEnd.wait()
      }
      return SystemThread.current
    }
    hasBegun.wait()
    #expect(loop.run { SystemThread.current } != first)
    mayEnd.signal()
    try eventually("it is back", within: 10, holds: { loop.run { SystemThread.current } == first })
  }

  @Test("a brief job doesn't wait for slow work in the same turn")
  func slowTurn() {
    let isDone = DispatchSemaphore(value: 0)
    var outcome = DispatchTimeoutResult.timedOut
    loop.run {
      loop.offload(to: worker, isBrief: true) { isDone.signal() }
      loop.stepAside { outcome = isDone.wait(timeout: .now() + 20) }
    }
    #expect(outcome == .success)
  }

  @Test("one thread runs the loop and one the jobs, however a job's end meets the takeover")
  func races() {
    final class Counts: @unchecked Sendable {
      var (posts, jobs) = (0, 0)
    }
    let (counts, isDone) = (Counts(), DispatchSemaphore(value: 0))
    var random = RandomSource(seed: 1)
    for round in 0..<60 {
      let microseconds = Int.random(in: 0...12_000, using: &random)
      loop.async {
        loop.demand = RecentLoopCallers()
        loop.offload(to: worker, isBrief: true) {
          for step in (100 * round)..<(100 * round + 100) {
            loop.async {
              if loop.isCurrent, counts.posts == step { counts.posts += 1 }
              loop.offload(to: worker) { if counts.jobs == step { counts.jobs += 1 } }
            }
          }
          _ = DispatchSemaphore(value: 0).wait(timeout: .now() + .microseconds(microseconds))
          loop.async { isDone.signal() }
        }
      }
      isDone.wait()
      #expect(worker.run { counts.jobs } == 100 * round + 100)
    }
    #expect(loop.run { counts.posts } == 6_000)
  }

  @Test("a leader is one caller, and a message that a read may wait for rules out waiting")
  func demand() throws {
    func isSingle(requests: Int, _ bodies: Message.Body...) throws -> Bool {
      var (demand, writer, decoder) = (RecentLoopCallers(), ByteWriter(), FrameDecoder(frameBytesMax: 1_000))
      demand.requests = requests
      for body in bodies {
        MessageCodec.writeFrame(
          Message(from: NodeID(1), to: NodeID(2), term: Term(1), body: body), boot: 1, into: &writer)
      }
      decoder.append(writer.bytes)
      while let frame = try decoder.next() { demand.note(frame) }
      return demand.isSingle
    }
    let append = Message.Body.appendEntries(
      AppendEntries(previous: .zero, entriesTerm: Term(1), count: 0, commitIndex: .zero))
    #expect(try isSingle(requests: 0, append, append, .commitNotice(.zero)))
    #expect(try !isSingle(requests: 1, append))
    #expect(try isSingle(requests: 1, .heartbeatReply(HeartbeatReply(round: 1))))
    #expect(try !isSingle(requests: 0, .heartbeat(Heartbeat(commitIndex: .zero, heldByAll: .zero, round: 1))))
    #expect(try !isSingle(requests: 0, .readIndex(ReadID(boot: 0xFEED, number: 12))))
  }
}
