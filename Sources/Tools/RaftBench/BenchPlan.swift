import RaftTransport

/// The parameters of a load test.
package struct BenchPlan: Sendable {
  /// The protocol between clients and nodes.
  package enum WireProtocol: String, Sendable, CaseIterable {
    /// One JSON object per line.
    case json
    /// Version 2 of the Redis protocol.
    case resp
  }

  /// The distribution of requests over the keys.
  package enum Distribution: String, Sendable, CaseIterable {
    /// All keys are equally frequent.
    case uniform
    /// A few keys receive most requests. The key of rank r is about 1/r as frequent as the first one, as in
    /// YCSB.
    case zipfian
    /// The keys are used one after another.
    case sequential
  }

  /// The order of reads and writes.
  package enum ReadWriteOrder: String, Sendable, CaseIterable {
    /// Each request is randomly a read or a write.
    case random
    /// Reads are spread evenly. With a share of one half, every other request is a read.
    case alternating
    /// In each pipeline, all writes come before the reads.
    case grouped
  }

  /// The nodes. Clients are spread evenly over them, and a client that loses its node switches to the next
  /// one.
  package var nodes: [(host: String, port: UInt16)] = []
  /// The protocol.
  package var wireProtocol = WireProtocol.json
  /// The commands in the Redis protocol. Each `{n}` stands for the number of a key, and `{value}` for a value.
  package var writeCommand = "SET key:{n} {value}"
  package var readCommand = "GET key:{n}"
  /// The number of connections.
  package var clients = 64
  /// The number of requests that each connection sends at once. The next ones follow after all of these are
  /// answered.
  package var pipeline = 1
  /// The total number of requests per second; nil to send each request as soon as the previous one is
  /// answered. At a fixed rate, latency counts from the time a request was due, not from the time it could be
  /// sent. So a server that pauses can't hide the requests it has held up.
  package var rate: Double?
  /// The duration of the measurement, in seconds.
  package var seconds = 10.0
  /// The duration of the warm-up before the measurement, in seconds.
  package var warmUpSeconds = 1.0
  /// The size of a value, in bytes.
  package var valueBytes = 100
  /// The number of different keys.
  package var keys = 100_000
  /// The distribution of requests over the keys.
  package var distribution = Distribution.uniform
  /// The share of requests that are reads, from 0 to 1.
  package var readShare = 0.0
  /// The order of reads and writes.
  package var order = ReadWriteOrder.random
  /// The total number of requests, after which the test ends; nil to end it after ``seconds``. With
  /// ``Distribution/sequential``, each key is then written once, in order.
  package var requests: Int?
  /// The time after which an unanswered request counts as failed and the client switches to the next node, in
  /// seconds.
  package var patienceSeconds = 10.0
  /// The seed for the choice of keys.
  package var seed: UInt64 = 1

  /// The encryption of the connections; nil for plain text.
  package var security: TLSContext?
  /// The user and password with which each connection logs in; nil for no login.
  package var login: (user: String, password: String)?

  /// Creates a plan with default values.
  package init() {}

  /// A description of the first invalid value and its allowed range; nil if the plan is valid.
  package var fault: String? {
    if nodes.isEmpty { return "no node is named" }
    if !(1...50_000).contains(clients) { return "\(clients) clients; allowed are 1 to 50000" }
    if !(1...10_000).contains(pipeline) {
      return "a pipeline of \(pipeline) requests; allowed are 1 to 10000"
    }
    if !(0...16_777_216).contains(valueBytes) {
      return "values of \(valueBytes) bytes; allowed are 0 to 16777216"
    }
    if !(1...BenchKeyPicker.keysMax).contains(keys) {
      return "\(keys) keys; allowed are 1 to \(BenchKeyPicker.keysMax)"
    }
    if !(0...1).contains(readShare) { return "a share of reads of \(readShare); allowed is 0 to 1" }
    if !(0...86_400).contains(seconds) || seconds == 0 {
      return "a duration of \(seconds) seconds; allowed is more than 0, up to 86400"
    }
    if !(0...86_400).contains(warmUpSeconds) {
      return "a warm-up of \(warmUpSeconds) seconds; allowed are 0 to 86400"
    }
    if !(0.01...3_600).contains(patienceSeconds) {
      return "a timeout of \(patienceSeconds) seconds; allowed are 0.01 to 3600"
    }
    if let rate, !(0.1...10_000_000).contains(rate) {
      return "a rate of \(rate) requests a second; allowed are 0.1 to 10000000"
    }
    if order == .grouped, pipeline < 2 {
      return "grouped requests in a pipeline of \(pipeline); allowed are pipelines of 2 and more"
    }
    if [writeCommand, readCommand].contains(where: { $0.allSatisfy(\.isWhitespace) }) {
      return "an empty command; it needs a name at least"
    }
    if wireProtocol == .json, (writeCommand, readCommand) != (Self().writeCommand, Self().readCommand) {
      return "--write-command and --read-command need --protocol resp"
    }
    if let requests, requests < 1 { return "\(requests) requests; it must be 1 at least" }
    return nil
  }
}

/// An error that prevented the load test.
package struct BenchError: Error, Sendable, CustomStringConvertible {
  /// A description of the cause.
  package let description: String

  init(_ description: String) { self.description = description }
}
