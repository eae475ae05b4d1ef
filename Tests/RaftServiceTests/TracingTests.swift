import InMemoryTracing
import RaftService
import RaftTestSupport
import ServiceLifecycle
import Testing
import Tracing

@Suite("The spans of replicas and clients", .realTime, .timeLimit(.minutes(1)))
struct TracingTests {
  struct Counter: TypedStateMachine {
    static let commands: [any TypedCommand<Counter>.Type] = [Add.self]
    static let queries: [any TypedQuery<Counter>.Type] = [Total.self]
    var total = 0
  }

  struct Add: TypedCommand {
    static let name = "add"
    var amount = 1

    func apply(to counter: inout Counter, at context: ApplyContext) { counter.total += amount }
  }

  struct Total: TypedQuery {
    static let name = "total"

    func read(from counter: Counter) -> Int { counter.total }
  }

  /// Runs calls in a span, and returns each span that they have made, after the names of its ancestors.
  private func spans(_ body: (CodableReplica<Counter>, ReplicaClient<Counter>) async throws -> Void)
    async throws -> [String]
  {
    let tracer = InMemoryTracer()
    try await withTracer(tracer) {
      var options = ReplicaOptions()
      options.servesClients = true
      let replica = try await Replica.start(Counter(), at: "127.0.0.1:0", store: .memory(), options: options)
      try await replica.ready()
      let client = try await ReplicaClient<Counter>([replica.address])
      try await tracer.withSpan("request") { _ in try await body(replica, client) }
      await client.close()
      await replica.stop()
    }
    #expect(tracer.activeSpans.isEmpty)
    let spans = tracer.finishedSpans
    func path(to span: FinishedInMemorySpan) -> String {
      guard let parent = spans.first(where: { $0.spanID == span.parentSpanID && $0.traceID == span.traceID })
      else {
        return span.operationName
      }
      return "\(path(to: parent)) > \(span.kind) \(span.operationName)" + (span.errors.isEmpty ? "" : "!")
    }
    return spans.dropLast().map(path)
  }

  @Test("a replica's calls are children of the caller's span")
  func local() async throws {
    let spans = try await spans { replica, _ in
      try await replica.propose(Add())
      _ = try await replica.read(Total())
      _ = try await replica.read { $0.total }
      _ = await replica.propose(contentsOf: [Add(), Add()])
    }
    #expect(spans == ["propose add", "read total", "read", "propose"].map { "request > internal \($0)" })
  }

  @Test("a client's calls go on at the replica, and record their errors")
  func remote() async throws {
    let spans = try await spans { _, client in
      try await client.propose(Add(), idempotencyKey: "k")
      _ = try await client.read(Total())
      await #expect(throws: IdempotencyKeyError.reused) {
        try await client.propose(Add(amount: 2), idempotencyKey: "k")
      }
    }
    let expected = ["propose add", "read total", "propose add!"].flatMap {
      ["request > client \($0) > server \($0)", "request > client \($0)"]
    }
    #expect(spans == expected)
  }

  @Test("a client that runs as a service closes when that ends")
  func service() async throws {
    let spans = try await spans { _, client in
      let service: any Service = client
      let task = Task { try await service.run() }
      task.cancel()
      try await task.value
      await #expect(throws: ReplicaError.notExecuted(.stopping)) { try await client.read(Total()) }
    }
    #expect(spans == ["request > client read total!"])
  }
}
