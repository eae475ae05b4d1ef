import RaftSystem
import Testing

@Suite("When a command says what it waits for")
struct PendingWaitsTests {
  @Test("a wait of many short steps is mentioned in time, and once")
  func steps() {
    var waits = PendingWaits()
    _ = waits.begin("the cluster", since: 0)
    var told: [String] = []
    for time in stride(from: 0, to: 10_000, by: 100) {
      let step = waits.begin("a node", since: time)
      if let subject = waits.takeNotice(at: time) { told.append("\(time) \(subject)") }
      waits.end(step)
    }
    #expect(told == ["1500 the cluster"])
  }

  @Test("a command that makes progress stays silent")
  func progress() {
    var waits = PendingWaits()
    for time in stride(from: 0, to: 10_000, by: 1_000) {
      let request = waits.begin("a node", since: time)
      let notice = waits.takeNotice(at: time + 1_000)
      #expect(notice == nil)
      waits.end(request)
    }
  }

  @Test("a diagnosis runs once, and before the notice")
  func diagnosis() {
    var waits = PendingWaits()
    _ = waits.begin("a node", since: 0) { "a leader" }
    let taken = [999, 1_000, 1_100].map { waits.takeDiagnosis(at: $0) }
    #expect(taken.map { $0 != nil } == [false, true, false])
    let due = taken.compactMap { $0 }[0]
    waits.rename(due.wait, to: due.diagnosis() ?? "")
    let notice = waits.takeNotice(at: 1_500)
    #expect(notice == "a leader")
  }
}
