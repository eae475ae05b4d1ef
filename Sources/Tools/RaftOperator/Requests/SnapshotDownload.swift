import RaftCore
import RaftJSON
import RaftKVClient
import RaftText

/// A copy of all data that a node holds for this command. Call ``release()`` afterwards, because a node holds only two.
struct SnapshotDownload {
  /// The node that has the copy.
  let address: String
  /// The `data` of the node's answer.
  let fields: JSONValue
  let bytes: UInt64
  private let id: String

  /// Has the first node that can do so make a copy.
  ///
  /// - Parameter seconds: The time limit for making the copy, which takes as long as the data is large.
  init(from addresses: [String], seconds: Int, isStale: Bool = false, on line: ProgressLine) throws(NodeError)
  {
    let request = NodeRequest("snapshot", [("consistency", isStale ? "stale" : nil)])
    var failover = RequestFailoverState(isRepeatable: true)
    let (address, reply) = try NodeRequestClient.withNode(of: addresses, &failover) {
      (address: String) throws(NodeError) -> (String, NodeReply) in
      line.tell("\(address) is taking a snapshot")
      do throws(NodeError) {
        return (address, try NodeRequestClient.askOnce(request, at: address, seconds: seconds))
      } catch {
        guard case .refused(var failure) = error, failure.code == "busy" else { throw error }
        failure.message = "\(address) is busy, and serves at most two snapshots at a time; try again later"
        throw .refused(failure)
      }
    }
    guard let fields = reply.fields["data"], let id = fields["id"]?.string,
      let bytes: UInt64 = fields["bytes"]?.integer()
    else { throw .unreadable(address) }
    (self.address, self.fields, self.bytes, self.id) = (address, fields, bytes, id)
  }

  /// Returns the bytes that follow an offset: at least one, or none at the end.
  func chunk(from offset: UInt64, seconds: Int) throws(NodeError) -> Bytes {
    guard offset < bytes else { return [] }
    var request = NodeRequest("snapshot", [("id", id)])
    request.add("offset", offset)
    let reply = try NodeRequestClient.askOnce(request, at: address, seconds: seconds)
    guard let text = reply.fields["data"]?["piece"]?.string, let chunk = Bytes(base64: text.utf8),
      !chunk.isEmpty, UInt64(chunk.count) <= bytes - offset
    else { throw .unreadable(address) }
    return chunk
  }

  /// Lets the node drop the copy. If that fails, the copy expires after a minute.
  func release() {
    var request = NodeRequest("snapshot", [("id", id)])
    request.add("release", true)
    _ = try? NodeRequestClient.askOnce(request, at: address, seconds: 3)
  }
}
