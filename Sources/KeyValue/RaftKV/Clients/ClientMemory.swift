import RaftServer
import RaftTransport

/// An object that holds memory for a client.
protocol ClientMemoryHolder: AnyObject {
  /// The memory that it holds, in bytes.
  var heldBytes: Int { get }
  /// Whether the client has paused for long, in the middle of a request or with unread replies.
  var isStalled: Bool { get }
  /// The namespace that its memory counts toward; nil if that isn't known yet.
  var tenant: UInt64? { get }
  /// Releases all of the memory, and closes the connection.
  func letGo()
}

extension ClientMemoryHolder {
  var tenant: UInt64? { nil }
}

/// The memory used by all clients of a node. Beyond the limit, the node closes connections in the `ConnectionSheddingOrder`.
///
/// Counter-example to rejecting new requests at the limit: twenty clients that request a lot of data and
/// never read it would lock out all others for as long as they like.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class ClientMemory: @unchecked Sendable {
  /// The memory account of a connection.
  final class Account {
    fileprivate(set) var bytes = 0
    fileprivate let origin: AddressUsage
    fileprivate var position: Int
    /// Nil once the account is closed. A weak reference would make every other one to the holder slower.
    var holder: (any ClientMemoryHolder)?

    fileprivate init(_ holder: (any ClientMemoryHolder)?, of origin: AddressUsage) {
      self.holder = holder
      self.origin = origin
      position = origin.accounts.count
    }
  }

  fileprivate final class AddressUsage {
    let id: UInt64
    var accounts: [Account] = []

    init(_ id: UInt64) { self.id = id }
  }

  let bytesMax: Int
  private(set) var bytes = 0
  /// The link to the memory budget; nil if the replica has none.
  var link: BudgetLink?
  var sockets: SocketMemoryShedder? { didSet { nextSocketLook = 0 } }
  /// The traffic of the loop at which ``lookAtSockets(on:)`` is due, in bytes.
  private(set) var nextSocketLook = 0
  private var origins: [UInt64: AddressUsage] = [:]

  /// The memory that one connection may hold beside the limit, for a request or a reply of the largest size.
  private let extraBytesMax: Int
  /// That connection, which is the one that has held the most.
  private weak var largest: Account?

  init(bytesMax: Int, extraBytesMax: Int = 0) {
    (self.bytesMax, self.extraBytesMax) = (bytesMax, extraBytesMax)
  }

  private var isOverLimit: Bool {
    bytes > bytesMax && excessBytes > 0
  }

  private var excessBytes: Int { bytes - min(largest?.bytes ?? 0, extraBytesMax) - bytesMax }

  /// The holders of all open accounts.
  var holders: [any ClientMemoryHolder] { origins.values.flatMap { $0.accounts.compactMap(\.holder) } }

  /// Opens an account for a connection. A holder that is still being created sets ``Account/holder`` afterwards.
  func open(for holder: (any ClientMemoryHolder)? = nil, from id: UInt64) -> Account {
    let origin = origins[id] ?? AddressUsage(id)
    origins[id] = origin
    let account = Account(holder, of: origin)
    origin.accounts.append(account)
    return account
  }

  /// Closes the account of a connection.
  func close(_ account: Account) {
    change(account, to: 0)
    account.holder = nil
    let origin = account.origin
    guard account.position < origin.accounts.count, origin.accounts[account.position] === account else {
      return
    }
    // The last account takes its place.
    let last = origin.accounts.removeLast()
    if last !== account {
      origin.accounts[account.position] = last
      last.position = account.position
    }
    if origin.accounts.isEmpty { origins[origin.id] = nil }
  }

  /// Updates the memory that a connection holds. This may close this connection or another one.
  func note(_ bytes: Int, for account: Account) {
    guard bytes != account.bytes else { return }
    change(account, to: bytes)
    if bytes > bytesMax / 16, bytes > largest?.bytes ?? 0 { largest = account }
    if isOverLimit { relieve() }
  }

  /// Checks the memory that the kernel holds for the connections. This may close some.
  func lookAtSockets(on loop: EventLoop) {
    nextSocketLook = sockets.map { loop.movedBytes &+ $0.stepBytes } ?? .max
    sockets?.look()
  }

  private func change(_ account: Account, to bytes: Int) {
    self.bytes += bytes - account.bytes
    account.bytes = bytes
  }

  /// Closes connections until the rest are within the limit.
  private func relieve() {
    // Clients that have read their answers since the last update hold less than recorded.
    for origin in origins.values {
      for account in origin.accounts where account.bytes > 0 {
        change(account, to: account.holder?.heldBytes ?? 0)
      }
    }
    guard isOverLimit else { return }
    var order = order(in: .beyondLimit(bytes: excessBytes))
    while isOverLimit, let account = order.next() { evict(account) }
  }

  /// Closes connections that hold less than `heldBytes` each, until they have released some memory.
  func shrink(by wanted: Int, below heldBytes: Int) {
    let target = bytes - wanted
    var order = order(in: .exhausted)
    while bytes > target, let account = order.next() {
      if account.bytes < heldBytes { evict(account) }
    }
  }

  private func order(in shortage: ConnectionSheddingOrder<Account>.MemoryPressure) -> ConnectionSheddingOrder<
    Account
  > {
    let accounts = origins.values.sorted { $0.id < $1.id }.flatMap(\.accounts).filter { $0.bytes > 0 }
    let candidates = accounts.map {
      ConnectionSheddingOrder.Candidate(
        $0, tenant: $0.holder?.tenant ?? 0, address: $0.origin.id, bytes: $0.bytes,
        isStalled: $0.holder?.isStalled == true,
        canReceiveReason: false)
    }
    return ConnectionSheddingOrder(candidates, in: shortage)
  }

  /// Notes that a connection is closing. Its account closes only in the next turn, and others must not go for its memory meanwhile.
  func writeOff(_ account: Account) { change(account, to: 0) }

  private func evict(_ account: Account) {
    writeOff(account)
    account.holder?.letGo()
  }
}
