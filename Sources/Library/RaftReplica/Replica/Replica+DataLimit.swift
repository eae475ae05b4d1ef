import RaftTransport

// The limit on the size of the data.
//
// The node that receives a client's command enforces the limit, based on the size of its own data, before the
// command enters the log. A committed entry is always applied, whatever the size is by then. Counter-example:
// nodes A and B have different limits. If a full node rejected an entry while applying it, A would
// permanently lack a key that B has, and clients would see both states.

extension Replica {
  /// Whether the data is larger than ``ReplicaOptions/dataBytesMax``. Client protocols then reject commands
  /// that may make it grow. The replica itself rejects none because it can't tell which ones do.
  public var isDataFull: Bool {
    onLoop {
      guard let limit = host.dataSize.limit, let running = host.running else { return false }
      return running.driver.dataBytes > limit
    }
  }

  /// The size of the data, and its limit. The object stays the same for the life of the replica.
  package var dataSize: ReplicaDataUsage { host.dataSize }

  /// The state machine's own limit, for the status.
  package var dataPolicy: ReportedMaxmemorySettings {
    get { onLoop { host.dataPolicy } }
    set { onLoop { host.dataPolicy = newValue } }
  }

  /// The limit on the data that was chosen; nil if it's left to the disks.
  package var chosenDataBytesMax: Int? { host.options.dataBytesMax }

  /// The size from which a command travels in parts, so that later ones may overtake it.
  package var commandBytesMax: Int { host.options.commandBytesMax }

  /// The maximum number of client connections that the options and the system's open file limit allow.
  package var clientConnectionsMax: Int { onLoop { host.transport.clientConnectionsMax } }
}
