import RaftCore

extension RaftOptions {
  /// Options for snapshot chunks of ten bytes.
  static var smallChunks: RaftOptions {
    var options = RaftOptions()
    options.snapshotChunkBytes = 10
    return options
  }
}

extension Network {
  /// Three nodes, of which node 3 lacks `entries` entries that the others have.
  static func thirdMisses(_ entries: Int = 5, options: RaftOptions = RaftOptions()) throws -> Network {
    var network = try Network(3, options: options)
    network.elect(0)
    for number in 0..<entries {
      try network.propose("e\(number)", at: 0)
      network.deliver { $0.to != NodeID(3) }
    }
    return network
  }

  /// The snapshot chunks in transit.
  var pieces: [InstallSnapshot] {
    packets.compactMap { packet in
      if case .installSnapshot(let piece) = packet.message.body { piece } else { nil }
    }
  }

  /// Advances the time while every snapshot chunk is lost. Returns the lost chunks.
  mutating func loseChunks(ticks: Int) -> [InstallSnapshot] {
    var lost: [InstallSnapshot] = []
    run(ticks: ticks) { message in
      guard case .installSnapshot(let piece) = message.body else { return true }
      lost.append(piece)
      return false
    }
    return lost
  }
}
