import RaftCore
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("The driver's decisions about reads")
struct ReadQueueTests {
  private var network: DriverNetwork
  private var driver: Driver {
    get { network.drivers[0] }
    set { network.drivers[0] = newValue }
  }

  init() throws {
    network = try DriverNetwork(1)
    _ = try network.elect()
    try network.run(ticks: 5)
  }

  @Test("a sole voter needs a read index only while it has entries to apply")
  mutating func soleVoter() throws {
    _ = driver.submitRead(deadline: Ticks(.max))
    #expect(driver.core.reads.count == 0 && driver.currentAsOf == Ticks(network.now))
    #expect(driver.takeReadActions().count == 2)
    driver.beginQuery()
    _ = network.add(1, at: 0)
    try network.run(ticks: 1)
    let read = driver.submitRead(deadline: Ticks(.max))
    driver.endUse()
    #expect(driver.takeReadActions() == [])
    try network.run(ticks: 1)
    #expect(driver.applier.machine.value == 1)
    #expect(driver.takeReadActions() == [.answer(read), .answerOnView(read)])
  }

  @Test("the leader of several voters confirms every read")
  func severalVoters() throws {
    var network = try DriverNetwork(3)
    let leader = try network.elect()
    try network.run(ticks: 5)
    _ = network.drivers[leader].submitRead(deadline: Ticks(.max))
    try network.serve(leader)
    #expect(network.drivers[leader].takeReadActions() == [])
  }

  @Test("two reads have views, and a view outlasts the deadline of its read")
  mutating func views() throws {
    let hasty = driver.submitRead(deadline: Ticks(network.now + 10))
    let (second, third) = (driver.submitRead(deadline: Ticks(.max)), driver.submitRead(deadline: Ticks(.max)))
    let shared = driver.submitRead(deadline: Ticks(.max), isShared: true)
    let expected: [ReadAction] = [
      .answer(hasty), .answerOnView(hasty), .answer(second), .answerOnView(second), .answer(third),
      .answer(shared), .fail(shared, .notExecuted(.tooLarge)),
    ]
    #expect(driver.takeReadActions() == expected)
    try network.run(ticks: 20)
    #expect(driver.takeReadActions() == [.fail(hasty, .notExecuted(.deadline))])
    #expect([driver.didReadOnView(hasty), driver.didReadOnView(second)] == [false, true])
    #expect(driver.takeReadActions() == [.answerOnView(third)])
  }

  @Test(
    "tenants get views by the time that their reads have had, and a full queue refuses the tenant with the most"
  )
  func tenants() {
    var queue = ReadyReadQueue()
    func submit(_ ticket: UInt64, of tenant: UInt64) {
      queue.add(
        WaitingRead(ticket: ticket, arrival: .zero, deadline: Deadline(ticks: Ticks(.max)), isShared: false))
      while case .answerOnView? = queue.start(at: .zero, isWithdrawn: false) {}
      _ = queue.endQuery(hasAnswer: false, isSound: true, tenant: tenant)
    }
    let last = UInt64(ReadyReadQueue.viewsMax + ReadyReadQueue.longMax)
    for ticket in 1...last { submit(ticket, of: 1) }
    submit(2_000, of: 2)
    submit(3_000, of: 3)
    submit(3_001, of: 3)
    #expect(queue.takeFailure() == .fail(last, .notExecuted(.busy)))
    let started = [(1, 50), (2_000, 51), (3_000, 52), (3_001, 53)].map { ticket, now in
      _ = queue.endView(of: UInt64(ticket), at: Ticks(UInt64(now)))
      return queue.start(at: Ticks(UInt64(now)), isWithdrawn: false)
    }
    #expect(started == [.answerOnView(2_000), .answerOnView(3_000), .answerOnView(3_001), .answerOnView(3)])
  }

  @Test("no read starts after the time slice, and too many long ones are refused")
  mutating func limits() {
    let reads = (0...ReadyReadQueue.viewsMax + ReadyReadQueue.longMax).map { _ in
      driver.submitRead(deadline: Ticks(.max))
    }
    #expect(driver.takeReadAction(after: StateMachineActivity.sliceMilliseconds) == nil)
    #expect(
      driver.takeReadActions().suffix(2) == [.answer(reads[1_026]), .fail(reads[1_026], .notExecuted(.busy))])
  }

  @Test("the default timeout runs only once a busy machine has stalled")
  mutating func stall() throws {
    driver.beginQuery()
    let read = driver.core.submitRead(deadline: Deadline(ticks: driver.deadline(in: nil), pauses: true))
    let options = network.options[0]
    try network.run(
      ticks: (StateMachineActivity.stallMilliseconds + Int(options.requestMilliseconds))
        / options.tickMilliseconds
    )
    #expect(driver.takeReadActions() == [])
    try network.run(ticks: 2 * DriverCore.deadlineCheckTicks)
    #expect(driver.takeReadActions() == [.fail(read, .notExecuted(.deadline))])
  }

  @Test("with the default timeout, a read waits at most a minute longer for a view")
  mutating func queued() throws {
    let deadline = Deadline(ticks: driver.deadline(in: nil), pauses: true)
    let reads = (0...ReadyReadQueue.viewsMax).map { _ in driver.core.submitRead(deadline: deadline) }
    #expect(driver.takeReadActions().last == .answer(reads[2]))
    let options = network.options[0]
    try network.run(ticks: (60_000 + Int(options.requestMilliseconds)) / options.tickMilliseconds)
    #expect(driver.takeReadActions() == [])
    try network.run(ticks: 2 * DriverCore.deadlineCheckTicks)
    #expect(driver.takeReadActions() == [.fail(reads[2], .notExecuted(.deadline))])
  }
}
