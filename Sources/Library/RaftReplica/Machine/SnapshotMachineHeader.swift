import RaftCore

/// The first bytes of a saved snapshot of a program's own machine. They hold what a restore must know without that machine's
/// code. Snapshots of the key-value machine, and those that nodes send each other, have no label.
package struct SnapshotMachineHeader: ByteCodable, Sendable {
  /// The first byte. Every other snapshot has its feature level there.
  package static var mark: UInt8 { 0 }

  /// Whether the machine keeps its state in the node's directory, and not in snapshots.
  package let keepsState: Bool
  /// The version of the cluster's state machine, which otherwise only the configuration records.
  package let version: UInt32

  init<Machine>(of applier: Applier<Machine>) {
    (keepsState, version) = (applier.traits.isStored, applier.version)
  }

  package func encode(into writer: inout ByteWriter) {
    writer.write(Self.mark)
    writer.write(keepsState)
    writer.write(version)
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    guard try reader.readUInt8() == Self.mark else {
      throw MalformedBytes("the snapshot's label is invalid", offset: 0)
    }
    keepsState = try reader.readBool()
    version = try reader.readUInt32()
  }
}
