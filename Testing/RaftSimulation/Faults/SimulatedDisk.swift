import RaftCore
import RaftStore

/// A ``SimulatedDevice`` for the simulation of whole nodes.
package final class SimulatedDisk {
  private let device: SimulatedDevice
  private let seed: UInt64

  /// - Parameter folder: The place for the real files of a `DurableMachine`.
  package init(seed: UInt64, keepsState: Bool = true, folder: String? = nil) {
    (device, self.seed) = (SimulatedDevice(keepsState: keepsState, seed: seed), seed)
    if let folder { device.folders = SimulatedDirectories(in: folder, on: device, seed: seed) }
  }

  /// Removes the real files, once no machine has them open.
  package func removeDirectories() { device.folders?.erase() }

  /// The number of syncs that have begun.
  package var syncCount: Int { device.syncCount }

  /// Returns a disk with the data of this moment, like the snapshot of a virtual machine's volume.
  package func copy() -> SimulatedDisk {
    let copy = SimulatedDisk(seed: seed, keepsState: device.keepsState)
    copy.device.fill(from: device)
    return copy
  }

  /// Opens the shipped store, with a log that is synced.
  package func open() throws(StoreError) -> any LogStore & SnapshotStore {
    try device.openStore(isSynced: true, segmentsLevel: 1)
  }

  /// Lets all further operations fail, until ``recover(_:)``.
  package func cutPower() { device.fuse = 0 }

  /// Loses a part of the unsynced data, and works again.
  package func recover(_ random: inout RandomSource) { device.crash(&random) }
}
