import Dispatch
import RaftCore
import RaftSystem
import RaftTransport

extension ReplicaHost {
  /// Returns the total size of the files in a folder and its subfolders. Ignores files that are deleted in
  /// the meantime.
  private static func bytes(in path: String, depth: Int) -> UInt64 {
    guard let folder = opendir(path) else { return 0 }
    defer { closedir(folder) }
    var sum: UInt64 = 0
    while let entry = readdir(folder) {
      let name = withUnsafeBytes(of: &entry.pointee.d_name) {
        String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self)
      }
      var file = stat()
      guard name != ".", name != "..", lstat("\(path)/\(name)", &file) == 0 else { continue }
      switch file.st_mode & S_IFMT {
      case S_IFREG: sum &+= UInt64(max(file.st_size, 0))
      case S_IFDIR where depth > 0: sum &+= bytes(in: "\(path)/\(name)", depth: depth - 1)
      default: break
      }
    }
    return sum
  }

  /// Starts measuring the space in the node's directory every two seconds. The measurement runs on a separate
  /// thread, so a file system that hangs blocks nothing else.
  func watchSpace(of path: String) {
    DispatchQueue(label: "raftnode.space").async { [weak self, loop] in
      let used = Self.bytes(in: path, depth: 4)
      let space = VolumeSpace(at: path)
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
