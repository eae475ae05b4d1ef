import Foundation
import RaftCore
import RaftDigest
import RaftKV
import RaftServer
import Synchronization

@testable import RaftKVMachine
@testable import RaftOperator
@testable import RaftProvisioning

/// Reads a provision file. In its text, `@secret` stands for the path of a file with that content.
func provisionFile(_ text: String) throws -> ProvisionFile {
  let directory = FileManager.default.temporaryDirectory.appending(path: "raftnode-\(UUID().uuidString)")
  try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
  defer { try? FileManager.default.removeItem(at: directory) }
  var text = text
  for (number, part) in text.components(separatedBy: "password-file @").dropFirst().enumerated() {
    let (content, url) = (part.prefix { !$0.isWhitespace }, directory.appending(path: "\(number)"))
    try Data(content.replacing("|", with: "\n").utf8).write(to: url)
    text = text.replacing(
      "password-file @\(content)", with: "password-file \(url.path)", maxReplacements: 1)
  }
  try Data(text.utf8).write(to: directory.appending(path: "file"))
  return try ProvisionFile.read(directory.appending(path: "file").path)
}

/// The real state machine and reconcilers of a cluster, without a log or a network.
final class ProvisionBench {
  fileprivate struct State {
    var machine = KeyValueMachine()
    var revision: UInt64 = 0
    var members: [String] = []
    var cluster = "c1"
    var hashCount = 0
  }

  fileprivate final class Shared: Sendable { let state = Mutex(State()) }

  private struct Node: ProvisioningReplicaAccess {
    let address: String
    let shared: Shared
    /// Another cluster that takes the history, so that this one gets only the changes.
    var history: Shared?

    func provisionedNode() -> ProvisioningNodeInfo {
      shared.state.withLock {
        ProvisioningNodeInfo(
          address: address, cluster: $0.cluster, members: $0.members)
      }
    }

    func answer(_ query: KeyValueQuery, _ consistency: ReadConsistency) -> KeyValueAnswer {
      let isOfHistory = query == .by(.keyHolder, .run([InternalOperationCall.provision.call]))
      return (isOfHistory ? history ?? shared : shared).state.withLock { $0.machine.read(query) }
    }

    func outcome(of command: KeyValueCommand) throws -> KeyValueOutcome {
      let decoded = try KeyValueCommand(decoding: command.encoded())
      var target = shared
      if case .by(_, .run(let calls, _)) = command,
        case .storeProvision? = calls.first.flatMap({ InternalOperationCall($0) })
      {
        target = history ?? shared
      }
      return target.state.withLock {
        $0.revision += 1
        return $0.machine.apply(
          decoded, at: ApplyContext(revision: $0.revision, time: 1_000, level: FeatureLevel.highest))
      }
    }
  }

  private let shared = Shared()
  private var reconcilers: [String: ProvisionReconciler] = [:]
  /// What each node with a file has found last.
  private(set) var outcomes: [String: ProvisionReconciler.Outcome] = [:]

  var historyBytesMax = ReplicatedProvisionState.contentBytesMax
  var revision: UInt64 { shared.state.withLock { $0.revision } }

  /// Returns the number of slow hashes since the last call.
  func takeHashCount() -> Int { shared.state.withLock { exchange(&$0.hashCount, with: 0) } }

  /// Counts its hashes, which are fast.
  private var hasher: DeclaredPasswordHasher {
    DeclaredPasswordHasher { [shared] secret, salt in
      shared.state.withLock { $0.hashCount += 1 }
      return SHA256Digest.of(salt + secret)
    }
  }

  /// Returns whether a stored user has a password.
  func accepts(_ name: String, _ password: String) -> Bool {
    let secret = SHA256Digest.of(Bytes(password.utf8))
    return user(name)?.passwords.contains { $0.digest == SHA256Digest.of($0.salt + secret) } ?? false
  }

  func read(_ query: KeyValueQuery) -> KeyValueAnswer { shared.state.withLock { $0.machine.read(query) } }

  func user(_ name: String) -> User? {
    if case .users(let users) = read(.users) { users[Bytes(name.utf8)]?.user } else { nil }
  }

  /// Starts a node, as a new member if it is none. It has no `--provision` if the text is nil.
  func start(_ address: String, _ text: String?) async throws {
    try await becomeReady(address, with: try text.map(provisionFile))
    while try await checkPasswords(at: address) {}
    try await settle()
  }

  /// Starts a node, but only as far as it gets before it is ready.
  func becomeReady(_ address: String, with file: ProvisionFile?) async throws {
    shared.state.withLock { if !$0.members.contains(address) { $0.members.append(address) } }
    let node = Node(address: address, shared: shared)
    reconcilers[address] = file.map {
      ProvisionReconciler($0, node, historyBytesMax: historyBytesMax, hasher: hasher)
    }
    outcomes[address] = try await reconcilers[address]?.run()
    if file == nil { _ = try await node.withdrawProvisionCopy() }
  }

  /// Runs one step of the checks after a start. Returns false if none was left.
  @discardableResult
  func checkPasswords(at address: String, first awaited: [String] = []) async throws -> Bool {
    guard let reconciler = reconcilers[address],
      try await reconciler.checkPasswords(first: awaited.map { Bytes($0.utf8) })
    else { return false }
    outcomes[address] = try await reconciler.run()
    return true
  }

  func edit(_ address: String, _ text: String) async throws {
    await reconcilers[address]?.replaceFile(with: try provisionFile(text))
    outcomes[address] = try await reconcilers[address]?.run()
    try await settle()
  }

  /// Stops a node, which stays a member.
  func stop(_ address: String) { (reconcilers[address], outcomes[address]) = (nil, nil) }

  func remove(_ address: String) async throws {
    shared.state.withLock { $0.members.removeAll { $0 == address } }
    stop(address)
    try await settle()
  }

  /// Stops all nodes, and gives the data to a new cluster with the same addresses.
  func restore() {
    shared.state.withLock { $0.cluster += "1" }
    (reconcilers, outcomes) = ([:], [:])
  }

  /// Makes changes as commands do, which leave no trace in the history.
  func command(_ text: String) async throws {
    let node = Node(address: "", shared: shared, history: Shared())
    let reconciler = ProvisionReconciler(try provisionFile(text), node, hasher: hasher)
    repeat { _ = try await reconciler.run() } while try await reconciler.checkPasswords(first: [])
    try await settle()
  }

  /// Lets each node run, up to a few times, until none has anything to write.
  func settle() async throws {
    for _ in 0..<4 {
      let before = revision
      for (address, reconciler) in reconcilers.sorted(by: { $0.key < $1.key }) {
        outcomes[address] = try await reconciler.run()
      }
      if revision == before { return }
    }
    throw Refusal(line: "the nodes keep overwriting each other")
  }
}
