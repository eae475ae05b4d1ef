import Dispatch
import RaftCore
import RaftTransport
import Synchronization

/// The space on this node's disk, and the limit on the data that follows from the disks of all members.
///
/// `@unchecked Sendable`: confined to the replica's loop.
final class DiskSpaceMonitor: @unchecked Sendable {
  let dataSize = ReplicaDataUsage()
  /// The space on the file system of the node's directory.
  private(set) var volume: VolumeSpace?
  private(set) var room = DiskDataCapacity()
  private let options: ReplicaOptions
  private let loop: EventLoop
  private let report: (ReplicaEvent) -> Void
  private var timer: LoopTimer?
  private var isStopped = false
  /// Whether the node has a directory. The thread that starts the node sets it.
  private let isWatching = Atomic(false)

  /// Whether a measurement is still to come. A program's own store never gets one.
  var isAwaited: Bool { volume == nil && isWatching.load(ordering: .relaxed) }

  init(_ options: ReplicaOptions, loop: EventLoop, report: @escaping (ReplicaEvent) -> Void) {
    (self.options, self.loop, self.report) = (options, loop, report)
    (dataSize.limit, dataSize.lastingLimit) = (options.dataBytesMax, options.dataBytesMax)
  }

  /// Starts measuring a directory every two seconds, and passes its size to the handler on the loop. The measurement
  /// runs on a separate thread, so a file system that hangs blocks nothing else.
  func watch(_ path: String, then handler: @escaping @Sendable (UInt64) -> Void) {
    isWatching.store(true, ordering: .relaxed)
    DispatchQueue(label: "raftnode.space").async { [weak self, loop] in
      let usage = DirectoryUsage(at: path)
      let (used, space) = (usage.bytes, usage.space)
      loop.async { [weak self] in
        guard let self, !isStopped else { return }
        if let space, space.isLow, volume?.isLow != true {
          report(.diskAlmostFull(freeBytes: space.freeBytes))
        }
        volume = space
        room.measure(space, directoryBytes: used, options, at: loop.milliseconds)
        handler(used)
        // At round times, the timers of an idle node share their wake-ups.
        timer = loop.schedule(at: (loop.milliseconds / 1_000 + 2) * 1_000) { [weak self] in
          self?.watch(path, then: handler)
        }
      }
    }
  }

  /// Records a member's room; nil if it has no disk.
  func note(
    room size: DiskDataCapacity.RejectAndEvictLimits?, of member: NodeID, in configuration: Configuration
  ) {
    room.note(size, of: member, in: configuration)
    dataSize.limit = limit(within: room.limit?.current)
    dataSize.lastingLimit = limit(within: room.limit?.lasting)
  }

  /// With the store `log`, the option bounds the memory, and the data must fit on the disks too.
  private func limit(within room: Int?) -> Int? {
    guard let chosen = options.dataBytesMax else { return room }
    return options.isLogStore ? min(chosen, room ?? .max) : chosen
  }

  func stop() {
    isStopped = true
    timer?.cancel()
  }
}
