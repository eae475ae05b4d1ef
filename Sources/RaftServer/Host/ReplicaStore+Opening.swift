import Dispatch
import RaftCore
import RaftStore

extension ReplicaStore {
  private var kind: StoreKind {
    switch self {
    case .memory: .memory
    case .durable: .durable
    case .custom(let kind, _): kind
    }
  }

  private static func openVolume<Machine: StateMachine>(
    _ options: VolumeOptions, for machine: Machine.Type
  ) throws(StoreError) -> DurableStore<RocksBackend> {
    let store = try Volume.open(options, keepsState: machine is any StoredStateMachine.Type)
    try store.expectState(in: options.path) { state throws(StoreError) in
      try Applier<Machine>.progress(of: state)
    }
    return store
  }

  /// Opens the store on a separate thread, so that nothing else has to wait.
  func open<Machine>(
    blank: Applier<Machine>, address: String, newNode: NodeID, options replica: ReplicaOptions
  ) async throws -> OpenedStore<Machine> {
    try await withCheckedThrowingContinuation {
      (done: CheckedContinuation<OpenedStore<Machine>, any Error>) in
      DispatchQueue(label: "raftnode.start").async {
        do {
          let store: any LogStore & SnapshotStore =
            switch self {
            case .memory: MemoryLogStore()
            case .durable(let options): try Self.openVolume(options.adapted(to: replica), for: Machine.self)
            case .custom(_, let open): try open()
            }
          done.resume(
            returning: try OpenedStore(store, kind, blank: blank, address: address, newNode: newNode))
        } catch {
          done.resume(throwing: error)
        }
      }
    }
  }
}

extension FeatureLevel {
  /// The level from which a volume keeps its log in segment files.
  static let ofSegments: UInt8 = 6
}

extension VolumeOptions {
  /// Returns options that let the volume change its format, unless the operator wants to keep a way back.
  fileprivate func adapted(to replica: ReplicaOptions) -> VolumeOptions {
    var options = self
    let mayMove = replica.heldLevel == nil && replica.featureLevel >= FeatureLevel.ofSegments
    options.segmentsLevel = mayMove ? FeatureLevel.ofSegments : nil
    return options
  }
}
