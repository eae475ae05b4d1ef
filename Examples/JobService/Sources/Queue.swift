import RaftService

struct Queue: TypedStateMachine {
  static let commands: [any TypedCommand<Queue>.Type] = [Submit.self, Finish.self]
  var jobs: [String] = []
  var results: [String] = []
}

struct Submit: TypedCommand {
  static let name = "submit"
  var text: String

  func apply(to queue: inout Queue, at context: ApplyContext) -> Int {
    queue.jobs.append(text)
    return queue.jobs.count - 1
  }
}

struct Finish: TypedCommand {
  static let name = "finish"
  var number: Int
  var result: String

  func apply(to queue: inout Queue, at context: ApplyContext) {
    // A replaced leader may still be at work, so only the first result counts.
    if number == queue.results.count { queue.results.append(result) }
  }
}

func makeWorker(on replica: CodableReplica<Queue>) -> LeaderWorker {
  replica.whileLeader { _ in
    while !Task.isCancelled {
      // The open jobs, and every change after that moment.
      let (open, changes) = try await replica.follow { $0.jobs.dropFirst($0.results.count) }
      for number in open.indices {
        try await replica.propose(Finish(number: number, result: open[number].uppercased()))
      }
      for try await _ in changes { break }
    }
  }
}
