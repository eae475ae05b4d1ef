import RaftStateMachine

extension ReplicaOptions {
  /// The faults of the options that name feature levels.
  var faultsOfLevels: [String] {
    let own = "featureLevel is \(featureLevel) and must be at least \(FeatureLevel.lowestServed)"
    return [featureLevel < FeatureLevel.lowestServed ? own : nil, faultOfHeldLevel(named: "heldLevel")]
      .compactMap { $0 }
  }

  /// Returns why the cluster can't stay at ``heldLevel``; nil if it can.
  package func faultOfHeldLevel(named name: String) -> String? {
    guard let heldLevel, heldLevel < FeatureLevel.lowestServed else { return nil }
    return
      "\(name) is \(heldLevel), but this version serves only feature level \(FeatureLevel.lowestServed) or higher: "
      + "finalize the upgrade on version 0.10 first. Then hold level \(FeatureLevel.lowestServed), or none"
  }
}
