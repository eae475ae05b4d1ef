import RaftSimulation

/// Something that takes part in runs of whole nodes. It counts when it has happened, not when it is attempted.
package enum NodeSimulationFeature: String, CaseIterable, Sendable {
  case redisReply = "replies to Redis clients"
  case jsonReply = "replies to JSON clients"
  case notExecuted = "requests that were not executed"
  case unknown = "requests with an unknown outcome"
  case transaction = "transactions"
  case watchedKeyChanged = "transactions that WATCH has stopped"
  case readingTransaction = "transactions that only read"
  case ownCount = "counts in the order of a pipeline"
  case streamRead = "reads of a stream"
  case script = "scripts"
  case eviction = "evicted keys"
  case dataFull = "writes rejected for the size of the data"
  case expiry = "expiries that a watch has reported"
  case overdueRead = "reads that began after a key's deadline"
  case remainingLifetime = "checked remaining lifetimes"
  case blocking = "blocked clients that got an element"
  case blockingTimeout = "blocked clients that timed out"
  case message = "messages to subscribers"
  case watchEvent = "events of JSON watches"
  case invalidation = "invalidations of cached keys"
  case cachedValue = "cached values that were compared with the data"
  case login = "logins"
  case password = "checked passwords"
  case denial = "requests that a user had no right to"
  case setting = "changes of settings"
  case largeCommand = "commands in parts"
  case largeJSON = "JSON requests read on another thread"
  case longRead = "reads on a frozen view"
  case longReply = "pieces of replies encoded on another thread"
  case fetch = "fetches on another thread"
  case checkThread = "turns of the thread that hashes states"
  case passedCheck = "passed checks of the states"
  case standIn = "turns of the stand-in"
  case inlineWrite = "disk writes on the loop's thread"
  case slowInlineWrite = "such writes during which the stand-in took over"
  case postponedApplying = "such writes that postponed applying"
  case backPressure = "writes to a full socket"
  case reset = "resets of connections"
  case partition = "partitions"
  case outage = "outages of the majority"
  case crash = "crashes"
  case stop = "orderly stops"
  case election = "elected leaders"
  case snapshot = "installed snapshots"
}

/// The result of one run of whole nodes.
package struct NodeSimulationReport: Sendable {
  /// The rules that were broken. The run ends soon after the first.
  package var violations: [String] = []
  /// The hash of all that clients have received, and of the time and size of all that nodes have.
  package var traceHash = TraceHash()
  package var counts: [NodeSimulationFeature: Int] = [:]
}
