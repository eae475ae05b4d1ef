import RaftCore

/// The part of a node's load that only the server of its clients knows.
package struct DataMemoryPressure: Hashable, Sendable {
  /// Whether the data is far beyond its limit while keys are evicted, or beyond it while removed members are reclaimed.
  package var isEvicting = false
  package var isReclaiming = false
  /// The tenants for which the same holds of their own limits.
  package var fullTenants: [UInt64] = []
  /// Whether the state machine postpones the commands that may create much data.
  package var isPostponing = false
  /// Whether there is memory for any number of large requests.
  package var hasPlentyOfMemory = true

  package init() {}
}

/// A sample of a node's load.
struct NodeLoadSample: Hashable, Sendable {
  /// The number and the size of the writes that are on their way into the log, without large ones.
  var writeCount = 0
  var writeBytes = 0
  /// Whether a large write is being sent, and the size of all that the node holds.
  var isSendingLargeWrite = false
  var largeWriteBytes = 0
  /// Whether another large change would make all later entries wait seconds for a flush.
  var isFlushBehind = false
  /// The time that slow disks and long links add to each commit.
  var delayTicks = 0
  var server = DataMemoryPressure()
}

/// The limits of the ``AdmissionController``, which follow from a replica's options.
struct AdmissionLimits: Sendable {
  /// The number of requests and the size of the writes from which the node rejects further ones.
  let requestCountMax: Int
  let writeBytesMax: Int
  /// The size of the small writes, and that of the medium ones, from which further ones wait. Both together stay below
  /// ``writeBytesMax``, so that a write which has waited isn't rejected after all.
  let windowBytes: Int
  /// The same for the number of small writes.
  let windowCount: Int
  /// The size of the large writes beyond which the node rejects further ones.
  let largeWriteBytesMax: Int
  /// The size of all nodes' incomplete large writes beyond which they take turns.
  let chainBytesMax: Int
  /// The number of trials that may be under way, which bounds the memory that they take together.
  let trialCountMax = 64
  let tickMilliseconds: Int
  let workUnitsPerMillisecond: Int

  init(_ options: ReplicaOptions) {
    (requestCountMax, writeBytesMax) = (options.requestsMax, options.requestBytesMax)
    windowBytes = max(min(16 << 20, options.requestBytesMax / 8 * 3), 1)
    windowCount = max(options.requestsMax / 4, 1)
    largeWriteBytesMax = max(2 * min(options.largeCommandBytesMax, Int(UInt32.max)), options.requestBytesMax)
    (chainBytesMax, tickMilliseconds) = (options.chainBytesMax, options.tickMilliseconds)
    workUnitsPerMillisecond = options.workUnitsPerMillisecond
  }

  /// Returns the work of a tenant's writes in flight from which its further ones wait. Another tenant's write waits for about
  /// that much. Slow commits need more to keep the state machine busy.
  func workWindow(delayTicks: Int) -> Int {
    workUnitsPerMillisecond * (10 + 2 * min(delayTicks * tickMilliseconds, 2_000))
  }

  /// The time after which a write no longer waits for evictions, or for reclaiming or room in its tenant. The data limit then decides.
  var evictionTicks: Int { ticks(1_000) }
  var reclaimingTicks: Int { ticks(5_000) }
  /// The longest time for which flushes hold back all retries. Small writes alone can keep flushes behind.
  var flushTicks: Int { ticks(20_000) }
  /// The time after which another node's large write that doesn't grow counts as abandoned.
  var chainTicks: Int { ticks(2_000) }
  /// The wait from which operators are told, and the time for which they are.
  var longWaitTicks: Int { ticks(1_000) }
  var reportTicks: Int { ticks(2_000) }

  func ticks(_ milliseconds: Int) -> Int { milliseconds / tickMilliseconds }

  /// Returns whether there is room for one more request.
  @inline(__always)
  func hasRoom(besides requestCount: Int, writeBytes: Int) -> Bool {
    requestCount < requestCountMax && writeBytes < writeBytesMax
  }
}
