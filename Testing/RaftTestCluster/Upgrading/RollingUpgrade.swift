import RaftCore

/// Restarts the nodes of one run with the new code, one at a time, with a crash and a downgrade on the way.
///
/// `@unchecked Sendable` because it is confined to the scheduler's thread.
package final class RollingUpgrade: @unchecked Sendable {
  private typealias Step = (node: Int, isUpgrade: Bool)

  /// The nodes that start with the new code.
  private(set) var upgraded: [Int] = []
  private var random: RandomSource
  /// The longest time between two requests of a client, in milliseconds. Seeds differ in it, as tests do in length.
  private let thinkMilliseconds: Int
  private var task: Task<Void, Never>?
  private var isOver = false
  /// Whether the test waits for the end of the upgrade.
  private var isAwaited = false

  init(seed: UInt64) {
    random = RandomSource(seed: RandomSource.mix(seed ^ (1 << 61)))
    thinkMilliseconds = random.pick([100, 500, 2_000])
  }

  func begin<Node>(in cluster: TestCluster<Node>) {
    let steps = drawSteps(for: Array(cluster.indices))
    let crashing = random.pick(steps.indices.filter { steps[$0].isUpgrade })
    task = cluster.testRun.spawn { [self] in
      for (position, step) in steps.enumerated() {
        if !isAwaited { try await cluster.advance(by: .milliseconds(random.draw(100...1_000))) }
        try await perform(step, crashing: position == crashing || random.oneIn(4), in: cluster)
      }
      isOver = true
    }
  }

  /// Waits until all nodes have been started with the new code.
  func finish() async {
    isAwaited = true
    await task?.value
  }

  /// Returns the time for which a client waits before a request; nil once the upgrade is over. Without it, a short test
  /// would end before the first restart.
  func drawThinkTime() -> Duration? { isOver ? nil : .milliseconds(random.draw(0...thinkMilliseconds)) }

  /// The last node keeps the old code until the downgraded one has the new code again. Otherwise, the cluster could
  /// rightly begin to use what only the new code knows.
  private func drawSteps(for nodes: [Int]) -> [Step] {
    let order = nodes.shuffled(using: &random)
    var steps = order.map { (node: $0, isUpgrade: true) }
    guard order.count > 1 else { return steps }
    let count = random.draw(1...order.count - 1)
    let node = random.pick(Array(order.prefix(count)))
    steps.insert(contentsOf: [(node, false), (node, true)], at: count)
    return steps
  }

  private func perform<Node>(_ step: Step, crashing: Bool, in cluster: TestCluster<Node>) async throws {
    let (node, change) = (step.node, step.isUpgrade ? "upgrade" : "downgrade")
    cluster.testRun.record("node \(node) \(crashing ? "crashes" : "stops") for its \(change)")
    if !crashing { await cluster.shutDown(node) }
    cluster.crash(node)
    upgraded = upgraded.filter { $0 != node } + (step.isUpgrade ? [node] : [])
    try await cluster.advance(by: .milliseconds(random.draw(10...300)))
    try await cluster.revive(node)
    cluster.testRun.record("node \(node) runs the \(step.isUpgrade ? "new" : "old") code")
    // Other faults may keep it from getting ready, and an impatient operator goes on.
    for _ in 0..<50 {
      if cluster.isAwake(node), cluster.process(node).isReady() { return }
      try await cluster.advance(by: .milliseconds(100))
    }
  }
}
