import RaftJSON

/// The results of a load test.
package struct BenchReport: Sendable {
  /// A group of requests that failed with the same error.
  package struct Failure: Sendable {
    /// The error code. It's the first word of an error in the Redis protocol, and `code` in JSON. The load
    /// generator itself adds `connection_lost` and `timeout`.
    package var code: String
    /// The number of requests that failed this way.
    package var count: UInt64
    /// The first error of this kind.
    package var example: String
  }

  /// The latencies of successful reads, in nanoseconds.
  package internal(set) var reads = LatencyHistogram()
  /// The latencies of successful writes, in nanoseconds.
  package internal(set) var writes = LatencyHistogram()
  /// The failures, in order of decreasing frequency.
  package internal(set) var failures: [Failure] = []
  /// The duration of the measurement, in seconds.
  package internal(set) var seconds = 0.0
  /// The longest period without a successful request, in nanoseconds.
  package internal(set) var longestGap: UInt64 = 0
  /// The longest time that any client was still waiting for an answer at the end, in nanoseconds.
  package internal(set) var longestUnanswered: UInt64 = 0
  /// The number of reconnections, including the warm-up.
  package internal(set) var reconnections = 0
  /// The processor time of the load generator during the measurement, in seconds.
  package internal(set) var generatorSeconds = 0.0

  /// The number of successful requests.
  package var succeeded: UInt64 { reads.count + writes.count }
  /// The number of requests that ended with an error or without an answer.
  package var failed: UInt64 { failures.reduce(0) { $0 + $1.count } }
  /// The number of successful requests per second.
  package var throughput: Double { Double(succeeded) / max(seconds, 1e-9) }
  /// The latencies of all successful requests, in nanoseconds.
  package var latencies: LatencyHistogram {
    var all = reads
    all.add(writes)
    return all
  }

  mutating func fail(_ code: String, _ example: @autoclosure () -> String, count: UInt64 = 1) {
    if let position = failures.firstIndex(where: { $0.code == code }) {
      failures[position].count += count
    } else if failures.count < 100 {
      failures.append(Failure(code: code, count: count, example: example()))
    }
  }

  mutating func sortFailures() { failures.sort { ($0.count, $1.code) > ($1.count, $0.code) } }
}

extension BenchReport {
  private static let percentiles: [(name: String, percent: Double)] = [
    ("p50", 50), ("p90", 90), ("p99", 99), ("p99.9", 99.9), ("max", 100),
  ]

  /// A human-readable report.
  package var text: String {
    var lines = [
      "throughput   \(Int(throughput.rounded())) requests/s: \(succeeded) in \(Self.decimal(seconds, 2)) s",
      "",
      row("latency, ms", Self.percentiles.map(\.name) + ["mean", "count"]),
    ]
    if reads.count > 0 { lines.append(row("reads", columns(reads))) }
    if writes.count > 0 { lines.append(row("writes", columns(writes))) }
    if reads.count > 0, writes.count > 0 { lines.append(row("all", columns(latencies))) }
    lines += [
      "",
      "longest time without a success: \(Self.milliseconds(longestGap)) ms",
      "CPU time of the generator: \(Self.decimal(generatorSeconds, 2)) s, "
        + "\(Self.decimal(100 * generatorSeconds / max(seconds, 1e-9), 0)) % of one core",
    ]
    if reconnections > 0 { lines.append("reconnections: \(reconnections)") }
    lines += failures.map { "failed: \($0.count) with \($0.code): \($0.example)" }
    return lines.joined(separator: "\n")
  }

  private func columns(_ latencies: LatencyHistogram) -> [String] {
    Self.percentiles.map { Self.milliseconds(latencies.percentile($0.percent)) }
      + [Self.milliseconds(latencies.mean), "\(latencies.count)"]
  }

  private func row(_ name: String, _ cells: [String]) -> String {
    Self.padded(name, 12, isLeft: true) + cells.map { Self.padded($0, 11, isLeft: false) }.joined()
  }

  private static func padded(_ text: String, _ width: Int, isLeft: Bool) -> String {
    let blanks = String(repeating: " ", count: max(0, width - text.count))
    return isLeft ? text + blanks : blanks + text
  }

  private static func milliseconds(_ nanoseconds: UInt64) -> String { decimal(Double(nanoseconds) / 1e6, 3) }

  /// Formats a non-negative number with the given number of decimals.
  static func decimal(_ number: Double, _ digits: Int) -> String {
    var scale = 1.0
    for _ in 0..<digits { scale *= 10 }
    let scaled = (number * scale).rounded()
    guard scaled < 1e18 else { return "\(number)" }
    let whole = UInt64(max(0, scaled))
    guard digits > 0 else { return "\(whole)" }
    let text = "\(whole)"
    let padded = String(repeating: "0", count: max(0, digits + 1 - text.count)) + text
    return padded.dropLast(digits) + "." + padded.suffix(digits)
  }
}

extension BenchReport {
  /// Returns the report and its plan as one JSON object. Latencies are in microseconds.
  package func json(of plan: BenchPlan) -> String {
    let report = JSONValue(inOrder: [
      "nodes": plan.nodes.map { "\($0.host):\($0.port)" }, "protocol": "\(plan.wireProtocol)",
      "clients": plan.clients, "pipeline": plan.pipeline, "value_bytes": plan.valueBytes, "keys": plan.keys,
      "distribution": "\(plan.distribution)", "read_share": JSONValue.number("\(plan.readShare)"),
      "order": "\(plan.order)", "encrypted": plan.security != nil,
      "rate": plan.rate.map { JSONValue.number("\($0)") }, "seconds": Self.json(seconds, 6),
      "succeeded": succeeded, "failed": failed, "throughput": Self.json(throughput, 1),
      "latency_us": Self.json(latencies), "reads_us": Self.json(reads), "writes_us": Self.json(writes),
      "errors": JSONValue.object(failures.map { .init($0.code, $0.count.json) }),
      "error_examples": JSONValue.object(failures.map { .init($0.code, $0.example.json) }),
      "longest_gap_ms": JSONValue.number(Self.milliseconds(longestGap)),
      "longest_wait_ms": JSONValue.number(
        Self.milliseconds(max(longestUnanswered, latencies.percentile(100)))),
      "reconnections": reconnections, "generator_cpu_seconds": Self.json(generatorSeconds, 3),
    ])
    return String(decoding: report.text, as: UTF8.self)
  }

  private static func json(_ number: Double, _ digits: Int) -> JSONValue { .number(decimal(number, digits)) }

  private static func json(_ latencies: LatencyHistogram) -> JSONValue {
    let times = percentiles.map { ($0.name, latencies.percentile($0.percent)) } + [("mean", latencies.mean)]
    let members = times.map { JSONValue.Member($0, json(Double($1) / 1e3, 1)) }
    return .object(members + [.init("count", latencies.count.json)])
  }
}
