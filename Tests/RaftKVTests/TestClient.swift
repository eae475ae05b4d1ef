import RaftCore

@testable import RaftClient
@testable import RaftKV
@testable import RaftKVMachine
@testable import RaftReplica

/// A client's connection to a node that consists only of a state machine. Operations run immediately, or are
/// held until the test releases them.
struct TestClient {
  var connection: JSONConnection
  var machine = KeyValueMachine()
  var status = TestClient.status(leader: "10.0.0.1:5000")
  /// The time in milliseconds.
  var now: UInt64 = 1_000
  /// The time in the log in milliseconds, and the index of its last entry.
  var time: UInt64 = 0
  var index: UInt64 = 0
  /// The index up to which watches were checked.
  private var lookedThrough: UInt64 = 0
  /// The maximum age of the node's data.
  var age: UInt64?
  /// Whether operations wait in ``held``.
  var isHolding = false
  /// Whether short reads may go through the log, and run in large numbers.
  var joinsReads = false
  /// The session stamps of all writes.
  private(set) var stamps: [SessionStamp] = []
  private(set) var held: [(number: UInt64, operation: ClientOperation)] = []
  private(set) var output: Bytes = []
  /// The number of output bytes that the client hasn't read.
  var unsentBytes = 0

  init(options: JSONProtocolOptions = JSONProtocolOptions()) {
    connection = JSONConnection(options: options)
  }

  static func status(leader: String?) -> NodeStatus {
    func member(_ number: UInt64) -> NodeStatus.MemberStatus {
      var member = NodeStatus.MemberStatus()
      (member.id, member.address) = (NodeID(number), "10.0.0.\(number):5000")
      (member.isVoter, member.isReachable) = (number < 3, number != 2)
      return member
    }
    var status = NodeStatus()
    (status.id, status.clusterID, status.address) = (NodeID(2), ClusterID(9), "10.0.0.2:5000")
    (status.role, status.term, status.leaderAddress) = (.follower, Term(7), leader)
    (status.commitIndex, status.appliedIndex) = (LogIndex(12), LogIndex(11))
    status.members = [member(1), member(2), member(3)]
    return status
  }

  mutating func send(_ bytes: Bytes) {
    connection.received(bytes, at: now)
    pump()
  }

  mutating func send(_ text: String) { send(Bytes(text.utf8)) }

  mutating func endInput() {
    connection.inputEnded()
    pump()
  }

  mutating func wait(_ milliseconds: UInt64) {
    now += milliseconds
    connection.advance(to: now)
    pump()
  }

  /// Executes a held operation.
  mutating func release(at position: Int = 0) {
    let (number, operation) = held.remove(at: position)
    carryOut(operation, number)
    pump()
  }

  /// Makes a held operation fail.
  mutating func fail(_ error: ReplicaError, at position: Int = 0) {
    let (number, operation) = held.remove(at: position)
    switch operation {
    case .write, .writeOnce: connection.answer(number, with: .written(.failure(error)))
    case .session: connection.answer(number, with: .session(.failure(error)))
    case .read: connection.answer(number, with: .read(.failure(error)))
    case .readStale: connection.answer(number, with: .readStale(.failure(error), age: nil))
    case .watch(let request): connection.answer(number, with: .watching(request, .failure(error)))
    case .unwatch(let id): connection.answer(number, with: .unwatched(id: id))
    case .leases: connection.answer(number, with: .leases(false))
    case .usage: connection.answer(number, with: .usage(.null))
    case .status, .ping: connection.answer(number, with: .status(status))
    case .logIn: connection.answer(number, with: .loggedIn)
    case .users: connection.answer(number, with: .users(.failure(error)))
    case .backup: connection.answer(number, with: .backup(.failure(error)))
    case .verify: connection.answer(number, with: .verify(.failure(.failed(error))))
    case .authenticated(_, let operation):
      held.insert((number, operation), at: position)
      return fail(error, at: position)
    case .snapshot: connection.answer(number, with: .snapshot(.failure(error)))
    case .administer: connection.answer(number, with: .administered(.failure(.failed(error))))
    }
    pump()
  }

  mutating func pump() {
    var isWorking = true
    while isWorking {
      while let (number, operation) = nextOperation() {
        if isHolding { held.append((number, operation)) } else { carryOut(operation, number) }
      }
      let bytes = connection.takeOutput(unsentBytes: unsentBytes, at: now)
      output += bytes
      isWorking = !bytes.isEmpty
    }
    if index > lookedThrough { connection.wake(nil, from: lookedThrough + 1) }
    lookedThrough = index
    while unsentBytes < connection.options.outputBytesMax, let query = connection.nextChanges() {
      output += connection.takeChanges(machine.read(.changes(query)))
    }
  }

  private mutating func nextOperation() -> (UInt64, ClientOperation)? {
    connection.nextOperation { query, _ in joinsReads && machine.expectsShortAnswer(to: query) }
  }

  /// Answers a query. In the log, it gets no revision of its own, so that versions are the same either way.
  private func read(_ query: KeyValueQuery, _ number: UInt64) -> KeyValueAnswer {
    guard connection.pipeline.isLogged(number), let read = LoggedReadQuery(query) else {
      return machine.read(query)
    }
    var copy = machine
    return read.answer(in: copy.apply(read.command, at: ApplyContext(revision: index, time: time)))
      ?? .notText
  }

  /// Runs a command at the next index of the log.
  mutating func apply(_ command: KeyValueCommand) -> KeyValueOutcome {
    index += 1
    return machine.apply(command, at: ApplyContext(revision: index, time: time))
  }

  private mutating func carryOut(_ operation: ClientOperation, _ number: UInt64) {
    switch operation {
    case .write(let command):
      let outcome = apply(command)
      connection.answer(number, with: .written(.success(outcome)))
    case .writeOnce(let command, let stamp):
      stamps.append(stamp)
      let outcome = apply(command)
      connection.answer(number, with: .written(.success(outcome)))
    case .session(let id):
      connection.answer(number, with: .session(.success(id == nil ? 17 : nil)))
    case .read(let query):
      connection.answer(number, with: .read(.success(read(query, number))))
    case .readStale(let query):
      connection.answer(number, with: .readStale(.success(read(query, number)), age: age))
    case .watch(let request):
      connection.answer(number, with: .watching(request, .success(request.from ?? index + 1)))
    case .unwatch(let id): connection.answer(number, with: .unwatched(id: id))
    case .leases: connection.answer(number, with: .leases(true))
    case .usage: connection.answer(number, with: .usage(.null))
    case .status, .ping:
      connection.answer(number, with: .status(status))
    case .logIn: connection.answer(number, with: .loggedIn)
    case .users: connection.answer(number, with: .users(.success(nil)))
    case .backup: connection.answer(number, with: .backup(.success(.done)))
    case .verify: connection.answer(number, with: .verify(.success(.bool(true))))
    case .authenticated(_, let operation): carryOut(operation, number)
    case .snapshot(.read(let id, let offset)):
      // A snapshot of seven bytes.
      let piece = Bytes("foobar!".utf8.dropFirst(Int(min(offset, 7))))
      connection.answer(
        number, with: .snapshot(.success(id == 0xAB ? .piece(id: id, offset: offset, piece) : .unknown)))
    case .snapshot: connection.answer(number, with: .snapshot(.failure(.notExecuted(.busy))))
    case .administer:
      connection.answer(number, with: .administered(.failure(.notLeader(address: "127.0.0.1:7002"))))
    }
  }

  /// Returns the responses so far, one line each, and clears them.
  mutating func takeLines() -> [String] {
    defer { output = [] }
    let text = String(decoding: output, as: UTF8.self)
    guard text.isEmpty || text.hasSuffix("\n") else { return ["an answer without its newline: \(text)"] }
    return text.utf8.split(separator: 0x0A).map { String(Substring($0)) }
  }

  /// Sends one request and returns the response.
  mutating func ask(_ text: String) -> String {
    send(text)
    return takeLines().joined(separator: "|")
  }
}
