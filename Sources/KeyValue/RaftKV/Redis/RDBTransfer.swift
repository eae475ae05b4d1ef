import Dispatch
import RaftCore
import RaftKVExport
import RaftServer
import RaftStore
import RaftTransport
import Synchronization

/// Answers SYNC, as `redis-cli --rdb` sends it, with all data as a file of Redis. No changes follow, so the connection
/// then closes. The file is made on another thread, from a copy of the state.
///
/// `@unchecked Sendable`: confined to the node's loop, except for ``convert(_:from:)``.
final class RDBTransfer: @unchecked Sendable {
  /// The number of transfers in this process. Each needs a thread, and temporary files as large as the data.
  private static let count = Atomic<Int>(0)
  private static let countMax = 2
  private static let chunkBytes = 256 << 10

  private weak var client: RESPHandler?
  private let loop: EventLoop
  private let isWithinLimit = count.add(1, ordering: .relaxed).newValue <= countMax
  private var file: ScratchFile?
  private var offset: UInt64 = 0

  init(for client: RESPHandler, as login: Login) {
    (self.client, loop) = (client, client.connection.loop)
    // The answer may come at once, and must not find the client in the middle of its work.
    loop.async { [self] in client.context.access.confirm { [self] _ in begin(as: login) } }
  }

  deinit { Self.count.subtract(1, ordering: .relaxed) }

  /// Sends as much of the file as the connection takes.
  func pump() {
    guard let file else { return }
    while let client, !client.isOver, client.connection.pendingBytes < Self.chunkBytes {
      guard let piece = try? file.read(Self.chunkBytes, at: offset), !piece.isEmpty else {
        return client.finish()
      }
      offset += UInt64(piece.count)
      client.connection.write(piece)
      // A fast client never makes the connection wait, and other clients need their turn.
      if client.connection.pendingBytes == 0 { return loop.async { [self] in pump() } }
    }
  }

  private func refuse(_ text: String) {
    guard let client, !client.isOver else { return }
    client.finish(RESPWriter.encoded(.error(text), version: 2))
  }

  private func refuse(_ failure: RequestFailure) {
    guard let client, !client.isOver else { return }
    guard let text = client.client.state.errorText(for: failure) else { return client.finish() }
    refuse(text)
  }

  private func begin(as login: Login) {
    guard let client, !client.isOver else { return }
    // A copy has the keys of all users, so it needs the same permissions as a snapshot.
    let access = client.context.access
    guard let users = access.source?.users() else {
      return refuse(.transient(.notExecuted("this node does not know the users yet")))
    }
    let isAdministrator = users.entry(for: login).map {
      $0.userPermissions.isAdministrator && !$0.user.hasNoPassword
    }
    guard !access.barsManagement(by: login, on: client.connection),
      isAdministrator == true || !users.isTouched && login.isAnonymous
    else {
      return refuse("NOPERM a copy of all data needs a user with the role admin, who has logged in")
    }
    guard isWithinLimit else {
      let reason = "this node is already sending \(Self.countMax) copies of its data; try again later"
      return refuse(.transient(.notExecuted(reason)))
    }
    let replica = client.replica
    replica.holdCurrentSnapshot { [self] result in
      switch result {
      case .failure(let error): refuse(RequestFailure(error))
      case .success(let copy):
        DispatchQueue(label: "raftnode.export").async { [self] in convert(copy, from: replica) }
      }
    }
  }

  /// Makes the file. This blocks.
  private func convert(_ copy: HeldSnapshot, from replica: KeyValueReplica) {
    do {
      let records = try download(copy, from: replica)
      nonisolated(unsafe) let file = try ScratchFile()
      let export = try RDBExport(records) { try file.append($0[...]) }
      // The client can't learn what a file lacks, and would keep it as a backup.
      guard export.omissions == 0 else {
        throw StoppedNodeDirectoryError.unfit(
          "an RDB file can't hold \(export.omittedKinds); raftnode snapshot save copies all data, "
            + "and raftnode export all that Redis can load")
      }
      loop.async { [self] in
        guard let client, !client.isOver else { return }
        client.connection.write(Bytes("$\(file.bytes)\r\n".utf8))
        self.file = file
        pump()
      }
    } catch {
      loop.async { [self, text = "ERR \(error)"] in refuse(text) }
    }
  }

  private func download(_ copy: HeldSnapshot, from replica: KeyValueReplica) throws -> IndexedSnapshotFile {
    defer { loop.async { replica.releaseSnapshot(copy.id) } }
    return try IndexedSnapshotFile { offset in
      let answer = BlockingReplyFuture<Bytes?>()
      loop.async { replica.readSnapshot(copy.id, from: offset) { answer.give($0) } }
      guard case .success(let piece?) = answer.wait() else {
        throw StoppedNodeDirectoryError.failed("the node has released its snapshot of the data; try again")
      }
      return piece
    }
  }
}
