import Dispatch
import RaftCore
import RaftTransport

extension ReplicaHost {
  /// Starts measuring the space in the node's directory every two seconds. The measurement runs on a separate
  /// thread, so a file system that hangs blocks nothing else.
  func watchSpace(of path: String) {
    DispatchQueue(label: "raftnode.space").async { [weak self, loop] in
      let usage = FolderUsage(at: path)
      let (used, space) = (usage.bytes, usage.space)
      loop.async { [weak self] in
        guard let self, !isStopped else { return }
        if let space, space.isLow, self.space?.isLow != true {
          report(.diskAlmostFull(freeBytes: space.freeBytes))
        }
        self.space = space
        room.measure(space, folderBytes: used, options, at: loop.milliseconds)
        note(room: room.own, of: identity.node)
        running?.driver.core.space = space
        measurements.metrics.databaseBytes = used
        spaceTimer = loop.schedule(after: 2_000) { [weak self] in self?.watchSpace(of: path) }
      }
    }
  }
}

extension ReplicaHost {
  func note(room bytes: Int?, of member: NodeID) {
    if let running { room.note(bytes, of: member, in: running.driver.configuration) }
  }

  /// The size beyond which clients can't make the data grow.
  var dataBytesMax: Int? { options.dataBytesMax ?? room.limit }

  var isDataFull: Bool {
    loop.preconditionOnLoop()
    guard let limit = dataBytesMax, let running else { return false }
    return running.driver.dataBytes > limit
  }
}
