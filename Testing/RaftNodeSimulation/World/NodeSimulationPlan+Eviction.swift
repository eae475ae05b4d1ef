import RaftKVMachine

extension NodeSimulationPlan {
  /// The policy that an operator switches on and off; nil if the data has no limit.
  package var policy: EvictionPolicy? {
    policyIndex.map { [.volatileLRU, .volatileRandom, .volatileTTL, .allKeysLRU, .allKeysRandom][$0] }
  }

  /// Whether keys without an expiry may be evicted.
  package var evictsAnyKey: Bool { policy == .allKeysLRU || policy == .allKeysRandom }
}
