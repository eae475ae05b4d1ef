import RaftService

struct Job: Codable {
  var text: String
  var result: String?
}

struct Queue: CodableStateMachine {
  enum Command: Codable {
    case submit(text: String)
    case finish(Int, result: String, token: UInt64)
  }

  var jobs: [Job] = []
  var highestToken: UInt64 = 0

  /// Returns the number of the job, or nil if the command is refused.
  mutating func apply(_ command: Command, at context: ApplyContext) -> Int? {
    switch command {
    case .submit(let text):
      jobs.append(Job(text: text))
      return jobs.count - 1
    case .finish(let number, let result, let token):
      // A replaced leader may still be at work. Its token is lower than its successor's.
      guard token >= highestToken, jobs.indices.contains(number) else { return nil }
      (jobs[number].result, highestToken) = (result, token)
      return number
    }
  }
}

/// Returns the worker that finishes the open jobs, in their order.
func makeWorker(on replica: CodableReplica<Queue>) -> LeaderWorker {
  replica.whileLeader { token in
    while !Task.isCancelled {
      // The first open job, and every change after that moment.
      let (open, changes) = try await replica.follow { $0.jobs.enumerated().first { $1.result == nil } }
      if let (number, job) = open {
        try await replica.propose(.finish(number, result: job.text.uppercased(), token: token))
      } else {
        for try await _ in changes { break }
      }
    }
  }
}
