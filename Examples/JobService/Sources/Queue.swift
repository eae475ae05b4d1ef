import RaftService

struct Queue: TypedStateMachine {
  static let commands: [any TypedCommand<Queue>.Type] = [Submit.self, Start.self]
  static let queries: [any TypedQuery<Queue>.Type] = [Waiting.self]
  var waiting = Table<UInt64, String>()
  var timers = Timers<Queue>()
  var started = Outbox<String>()
}

struct Submit: TypedCommand {
  static let name = "submit"
  var text: String
  var delay: UInt32

  func apply(to queue: inout Queue, at context: ApplyContext) -> UInt64 {
    queue.waiting[context.revision] = text
    queue.timers.schedule(Start(job: context.revision), at: context.time + UInt64(delay))
    return context.revision
  }
}

struct Start: TypedCommand {
  static let name = "start"
  var job: UInt64

  func apply(to queue: inout Queue, at context: ApplyContext) {
    if let text = queue.waiting.removeValue(forKey: job) { queue.started.append(text) }
  }
}

struct Waiting: TypedQuery {
  static let name = "waiting"

  func read(from queue: Queue) -> [String] { Array(queue.waiting.values.prefix(100)) }
}
