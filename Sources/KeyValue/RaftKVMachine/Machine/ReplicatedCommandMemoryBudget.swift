import RaftCore

/// The replicated state that keeps committed commands within the memory of every member. It needs feature level 9.
///
/// A node checks the size of its data before it proposes a write. A short request can create much data, so a hundred of them
/// could pass that check together. Once such requests have created ``createdBytesMax``, further ones are *postponed*. Each
/// node then proposes them one at a time as ``CallListFlags/retry``, and so checks each against the data that the last one has left.
///
/// A retry also names a *ceiling* for ``grownBytes``, up to which its node's check holds. Otherwise, every node could add a
/// command of the largest size to data that is just below its limit.
struct ReplicatedCommandMemoryBudget: Hashable, Sendable {
  /// A new value for either constant needs a new feature level.
  static var createdBytesMax: Int { 32 << 20 }
  /// The memory below which a command isn't counted.
  static var countedBytesMin: Int { 16 << 10 }

  /// The most that one command may hold, read and answer together, which is what the smallest member can afford.
  private(set) var commandBytesMax = Int.max
  /// The data that commands have created beyond twice their requests, since the last retry.
  private var createdBytes = 0
  /// The same since the cluster began, for the commands that may add data.
  private(set) var grownBytes: UInt64 = 0

  var isPostponing: Bool { createdBytes >= Self.createdBytesMax }

  init(in backend: NodeBackend) {
    let limit = Int(clamping: backend.number(at: StoredSettings.commandMemoryKey))
    commandBytesMax = limit == 0 ? .max : limit
    createdBytes = Int(min(backend.number(at: StoredSettings.createdKey), UInt64(Self.createdBytesMax)))
    grownBytes = backend.number(at: StoredSettings.grownKey)
  }

  /// Sets ``commandBytesMax``; 0 removes the limit.
  mutating func limitCommands(to bytes: Int, in backend: inout NodeBackend) {
    commandBytesMax = bytes == 0 ? .max : bytes
    backend.put(number: UInt64(bytes), for: StoredSettings.commandMemoryKey)
  }

  /// Returns whether resumable calls may run now.
  mutating func admits(_ calls: [KeyValueCall], isRetry: Bool, in backend: inout NodeBackend) -> Bool {
    guard isRetry else { return !isPostponing || !calls.mayAmplify }
    if let ceiling = calls.first?.ceiling, grownBytes > ceiling { return false }
    store(created: 0, in: &backend)
    return true
  }

  /// Counts the data that resumable calls have created.
  mutating func note(_ bytes: Int, of calls: [KeyValueCall], in backend: inout NodeBackend) {
    let excess = bytes - 2 * calls.bytes
    guard excess > 0, calls.mayAmplify else { return }
    store(created: min(createdBytes + excess, Self.createdBytesMax), in: &backend)
    guard KeyValueCommand.run(calls).mayGrowData else { return }
    grownBytes &+= UInt64(excess)
    backend.put(number: grownBytes, for: StoredSettings.grownKey)
  }

  private mutating func store(created bytes: Int, in backend: inout NodeBackend) {
    createdBytes = bytes
    backend.put(number: UInt64(bytes), for: StoredSettings.createdKey)
  }
}

extension [KeyValueCall] {
  /// Whether one of them may take far more memory than its request.
  package var mayAmplify: Bool { contains { $0.info?.mayAmplify ?? $0.isBundle } }
}
