import RaftChecksum
import RaftCore
import RaftSystem

/// The type of a frame's body. This module uses 1 to 15. The layers above define 16 to 255.
public struct FrameKind: RawRepresentable, Hashable, Sendable {
  /// The byte in the header.
  public var rawValue: UInt8

  /// Creates a kind from the byte in the header.
  public init(rawValue: UInt8) { self.rawValue = rawValue }

  /// A ``Hello``: the first frame of the dialer.
  public static let hello = FrameKind(rawValue: 1)
  /// A ``Welcome``: the answer to an accepted hello.
  public static let welcome = FrameKind(rawValue: 2)
  /// A ``Refusal``: the answer to a rejected hello.
  public static let refusal = FrameKind(rawValue: 3)
  /// A message of the Raft core with its entries (see ``MessageCodec``).
  public static let message = FrameKind(rawValue: 4)
  /// The first kind available to the layers above.
  public static let firstOfLayersAbove: UInt8 = 16
}

/// The class of a connection. Two nodes keep one connection per class and direction, so that a large chunk
/// never delays a heartbeat.
public enum TrafficClass: UInt8, Hashable, Sendable, CaseIterable {
  /// All traffic that elections and replication depend on.
  case consensus = 1
  /// Snapshots and large values.
  case bulk = 2
}

/// The versions of the peer protocol that this build supports.
///
/// Version 1 belongs to raftnode 0.2, which skips any part of the log that it cannot read. It must not take
/// part.
public enum WireVersion {
  /// The lowest supported version.
  public static let lowest: UInt8 = 2
  /// The highest supported version.
  public static let highest: UInt8 = 2
  /// The version of the frame layout. It has been the same for all versions so far, because they must
  /// understand each other's handshake.
  public static let frame: UInt8 = 1
  /// The feature bits that this build offers. None are defined.
  public static let features: UInt64 = 0
}

/// The 48-byte header of every frame. `Docs/internals/wire-format.md` lists its fields.
public struct FrameHeader: Hashable, Sendable {
  /// The protocol version of the frame.
  public var version: UInt8 = 1
  /// The type of the body.
  public var kind: FrameKind
  /// The class of the connection that carries the frame.
  public var trafficClass: TrafficClass
  /// Reserved bits, 0 in version 1.
  public var flags: UInt8 = 0
  /// The size of the body in bytes. It is filled in when the frame is written.
  public var bodyBytes: UInt32 = 0
  /// The Raft group. Always 0, because a node holds one group in version 1.
  public var group: UInt32 = 0
  /// The receiving node, or nil in a hello if the dialer accepts any node.
  public var target: NodeID?
  /// The sending node.
  public var sender: NodeID
  /// The random number that the sender drew when it started.
  public var boot: UInt64

  /// Creates a header for a frame to write.
  public init(
    kind: FrameKind, trafficClass: TrafficClass, target: NodeID?, sender: NodeID, boot: UInt64
  ) {
    self.kind = kind
    self.trafficClass = trafficClass
    self.target = target
    self.sender = sender
    self.boot = boot
  }

  /// The size of a header in bytes.
  public static let byteCount = 48
  /// The first four bytes of every frame. The first byte is above 0x7F, because no text begins with such a
  /// byte.
  public static let magic: Bytes = [0xF2, 0x52, 0x46, 0x54]

  static let bodyBytesOffset = 8
  static let checksumOffset = 12
  static let firstByteAfterChecksum = 16

  /// Returns the checksum of the frame at `start`. It covers everything after the checksum field, and then
  /// everything before it.
  static func checksum(of bytes: Bytes, from start: Int, through end: Int) -> UInt32 {
    let rest = FastChecksum.crc32c(bytes, in: (start + firstByteAfterChecksum)..<end)
    return FastChecksum.crc32c(bytes, in: start..<(start + checksumOffset), seed: rest)
  }
}

extension ByteWriter {
  /// Appends a frame. `body` writes the body in place, so that it is never copied. The length and checksum
  /// are filled in afterwards.
  ///
  /// - Precondition: The body is smaller than 4 GiB.
  public mutating func writeFrame(_ header: FrameHeader, body: (inout ByteWriter) -> Void) {
    let start = count
    bytes.append(upTo: FrameHeader.byteCount) {
      $0.append(FrameHeader.magic)
      $0.append(header.version)
      $0.append(header.kind.rawValue)
      $0.append(header.trafficClass.rawValue)
      $0.append(header.flags)
      $0.append(littleEndian: UInt64(0))
      $0.append(littleEndian: header.group)
      $0.append(littleEndian: UInt32(0))
      $0.append(littleEndian: header.target?.rawValue ?? 0)
      $0.append(littleEndian: header.sender.rawValue)
      $0.append(littleEndian: header.boot)
    }
    let bodyStart = count
    body(&self)
    guard let bodyBytes = UInt32(exactly: count - bodyStart) else {
      preconditionFailure("the body of a frame has less than 4 GiB")
    }
    overwrite(bodyBytes, at: start + FrameHeader.bodyBytesOffset)
    let checksum = FrameHeader.checksum(of: bytes, from: start, through: count)
    overwrite(checksum, at: start + FrameHeader.checksumOffset)
  }
}
