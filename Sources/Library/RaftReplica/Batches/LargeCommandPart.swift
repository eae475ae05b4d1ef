import RaftCore

/// A part of a command that is larger than an entry. The parts of one attempt form a *chain*.
package struct LargeCommandPart: Sendable {
  /// The number of the chain, which its node never uses again.
  let chain: UInt64
  /// The size of the whole command, and the place of this part in it, in bytes.
  package let total: Int
  let offset: Int
  /// A reader for the bytes of this part.
  package var content: ByteReader

  /// Whether the command ends with this part.
  package var isLast: Bool { offset + content.remaining == total }

  /// Reads the body of an operation.
  package init(_ body: ByteReader) throws(MalformedBytes) {
    content = body
    chain = try content.readUInt64()
    total = Int(try content.readUInt32())
    offset = Int(try content.readUInt32())
    guard content.remaining > 0, offset + content.remaining <= total else {
      throw MalformedBytes("a part of a large command is empty, or out of bounds", offset: body.offset)
    }
  }

  /// Writes the body of an operation up to the bytes of the part.
  static func writeHead(of chain: UInt64, total: Int, offset: Int, into writer: inout ByteWriter) {
    writer.write(chain)
    writer.write(UInt32(total))
    writer.write(UInt32(offset))
  }
}

/// A chain of this node, and the command that its parts decode to. The node applies that command instead of joining
/// the parts, so that it needs no more memory than the other nodes, although it still holds the request.
final class CachedLargeCommand: Sendable {
  let node: NodeID
  let chain: UInt64
  let command: any Sendable

  init(node: NodeID, chain: UInt64, command: any Sendable) {
    (self.node, self.chain, self.command) = (node, chain, command)
  }
}
