import RaftCore
import RaftStore

/// The checks that a ``DurableStateMachine`` has opened the files of its own replica.
enum MachineFileIdentityCheck {
  /// The key of the record that names the cluster. No key of a state begins with its first byte, so version 0.5 ignores it.
  static let key: Bytes = [0xFF] + "cluster".utf8

  static let adviceOnPaths = "keep all its files in the directory that the closure of DurableMachine receives"
  static let adviceOnFiles =
    "Put this member's current files back, or start it with an empty directory and run raftnode member replace. "
    + "Without other members, restore a backup"

  /// Throws if the record is that of another cluster. Files of version 0.5 have none.
  static func expect(_ record: Bytes?, among clusters: VolumeClusterHistory, in path: String)
    throws(StoreError)
  {
    let name = String(decoding: record ?? [], as: UTF8.self)
    guard !name.isEmpty, !clusters.contains(name) else { return }
    throw .corrupt(
      "the files in \(path) belong to another cluster, \(name), and this replica is in \(clusters.current ?? "none yet"). \(adviceOnFiles)"
    )
  }

  /// Throws if a machine has the same data whichever directory it gets. To find out, it may close the machine and open it again.
  ///
  /// An empty directory is only a hint. Counter-example to refusing that: a machine has a schema on a server for each directory.
  static func expectOwnFiles<Machine: DurableStateMachine>(
    of machine: inout Machine?, in path: String, _ open: (String) throws -> Machine
  ) throws {
    let probe = "raft-probe"
    func isUnused() throws -> Bool { try VolumeDirectory.names(in: path).allSatisfy { $0 == probe } }
    func store(_ record: Bytes?) throws {
      try machine?.begin()
      try machine?.setRecord(record, for: key)
      try machine?.commit()
    }
    guard try isUnused() else { return }
    let isNew = try machine?.records().isEmpty == true
    if isNew { try store([]) }
    var sign: String?
    if try isUnused() {
      // Counter-example to leaving it open: the second machine waits forever for its lock on a fixed path.
      weak let former = machine
      machine = nil
      try VolumeDirectory.makeDirectory("\(path)/\(probe)")
      do {
        if try !open("\(path)/\(probe)").records().isEmpty { sign = "finds the same data in a new one" }
      } catch {
        sign = "fails in a second one (\(error))"
      }
      try DirectoryCrashImage.remove("\(path)/\(probe)")
      machine = try former ?? open(path)
    }
    if isNew { try store(nil) }
    if let sign { throw StoreError.failed("it leaves that directory empty, and \(sign); \(adviceOnPaths)") }
  }
}
