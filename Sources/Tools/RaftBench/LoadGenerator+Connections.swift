import RaftSystem

extension LoadGenerator {
  private static let retryNanoseconds: UInt64 = 20_000_000
  private static let unreachableNanoseconds: UInt64 = 30_000_000_000
  /// The maximum time for a node's first answer, in seconds.
  private static let probeSecondsMax = 5.0

  /// Sends every node a test request, so that errors surface at once and with a clear message. Then connects
  /// all clients.
  func connectAll() throws(BenchError) {
    try allowDescriptors()
    for node in plan.nodes { addresses.append(try BenchAddress(node)) }
    let patience = min(plan.patienceSeconds, Self.probeSecondsMax)
    for node in addresses.indices { try probe(node, patience) }
    for number in 0..<plan.clients {
      let node = number % addresses.count
      let connection = BenchConnection(node: node, depth: plan.pipeline)
      connections.append(connection)
      do throws(BenchError) { try open(connection, patience) } catch {
        throw BenchError("\(error), after \(number) connections of \(plan.clients)")
      }
      SystemSocket.setBlocking(connection.descriptor, false)
      connection.state = .ready
      beginWatching(number, .reading)
    }
  }

  /// Connects a client to its node, and waits until it can send requests.
  private func open(_ connection: BenchConnection, _ patience: Double) throws(BenchError) {
    let address = addresses[connection.node]
    connection.use(try addresses[connection.node].connect(patience: patience))
    let isOpen: Bool
    do throws(BenchError) {
      let isReady = try connection.begin(plan, host: address.host)
      isOpen = isReady ? true : try connection.goOn()
    } catch {
      throw BenchError("\(address.name) rejects clients: \(error)")
    }
    guard isOpen else { throw silence(address, patience) }
  }

  private func silence(_ address: BenchAddress, _ patience: Double) -> BenchError {
    BenchError(
      "\(address.name) does not answer: it accepted the connection, but was silent for \(patience) seconds")
  }

  /// Reads one key, and expects an answer without an error.
  private func probe(_ node: Int, _ patience: Double) throws(BenchError) {
    let address = addresses[node]
    let connection = BenchConnection(node: node, depth: 1)
    try open(connection, patience)
    let error = encoder.probe.withUnsafeBytes { connection.send($0) }
    guard error == 0 else {
      throw BenchError("sending a request to \(address.name) failed: \(systemReason(error))")
    }
    var answer: [UInt8] = []
    while true {
      let count: Int?
      do throws(BenchError) { count = try connection.receive(into: incoming) } catch {
        throw BenchError("\(address.name) does not answer: \(error)")
      }
      guard let count else { throw silence(address, patience) }
      answer.append(contentsOf: incoming[..<count])
      let finding = answer.withUnsafeBytes { bytes in
        let finding = scanner.next(in: bytes, from: 0)
        guard case .answer(_, true) = finding else { return (finding, "") }
        return (finding, scanner.failure(in: bytes).text)
      }
      switch finding {
      case (.incomplete, _): continue
      case (.foreign, _):
        throw BenchError(
          "\(address.name) does not speak \(plan.wireProtocol == .json ? "JSON" : "RESP"); another --protocol may help"
        )
      case (.answer(_, let isError), let text):
        if isError { throw BenchError("\(address.name) refuses a read: \(text)") }
        return
      }
    }
  }

  private func allowDescriptors() throws(BenchError) {
    let needed = UInt64(plan.clients + 64)
    guard let limit = OpenFileLimit.current, limit.now < needed else { return }
    guard limit.most >= needed else {
      throw BenchError(
        "\(plan.clients) clients need \(needed) open files; the system allows \(limit.most) (ulimit -n)")
    }
    guard OpenFileLimit.raise(to: needed) else {
      throw BenchError("the open file limit cannot be raised to \(needed): \(systemReason())")
    }
  }

  private func mark(of number: Int) -> UInt64 {
    UInt64(connections[number].generation) << 32 | UInt64(number)
  }

  private func beginWatching(_ number: Int, _ interest: SocketInterest) {
    _ = sockets.add(connections[number].descriptor, interest, mark: mark(of: number))
  }

  func watch(_ number: Int, _ interest: SocketInterest) {
    sockets.change(connections[number].descriptor, to: interest, mark: mark(of: number))
  }

  private func disconnect(_ connection: BenchConnection) {
    if connection.descriptor >= 0 { sockets.remove(connection.descriptor) }
    connection.disconnect()
  }

  /// Handles a lost connection. All of its pending requests have failed.
  func lose(_ number: Int, _ reason: String, code: String = "connection_lost", at time: UInt64) {
    let connection = connections[number]
    let name = addresses[connection.node].name
    while let request = connection.pop() {
      if isMeasured(request, at: time) { report.fail(code, "\(name): \(reason)") }
    }
    if connection.state == .ready { idlers += 1 }
    report.reconnections += 1
    disconnect(connection)
    connection.node = (connection.node + 1) % addresses.count
    connection.state = .unconnected(retryAt: time)
  }

  func pause(_ number: Int, at time: UInt64) {
    connections[number].state = .pausing(until: time + Self.pauseNanoseconds)
    idlers += 1
  }

  func finishConnecting(_ number: Int, at time: UInt64) throws(BenchError) {
    let connection = connections[number]
    guard SystemSocket.pendingError(connection.descriptor) == 0 else { return fallBack(number, at: time) }
    watch(number, .reading)
    let isOpen: Bool
    do throws(BenchError) {
      isOpen = try connection.begin(plan, host: addresses[connection.node].host)
    } catch {
      return fallBack(number, at: time)
    }
    connection.state = .opening
    if isOpen { try finishOpening(number, at: time) }
  }

  /// Continues with the handshake and the login.
  func goOn(_ number: Int, at time: UInt64) throws(BenchError) {
    let isOpen: Bool
    do throws(BenchError) { isOpen = try connections[number].goOn() } catch {
      return fallBack(number, at: time)
    }
    if isOpen { try finishOpening(number, at: time) }
  }

  private func finishOpening(_ number: Int, at time: UInt64) throws(BenchError) {
    connections[number].attempts = 0
    idlers -= 1
    try resume(number, at: time)
  }

  /// Handles clients that are paused, have no connection, or have waited too long.
  func care(at time: UInt64) throws(BenchError) {
    let patience = UInt64(plan.patienceSeconds * 1e9)
    var isAnyReady = false
    for (number, connection) in connections.enumerated() {
      switch connection.state {
      case .ready:
        isAnyReady = true
        if connection.pending > 0, time > connection.waitingSince + patience {
          lose(number, "no answer in time", code: "timeout", at: time)
        }
      case .pausing(let until):
        isAnyReady = true
        guard time >= until else { continue }
        idlers -= 1
        try resume(number, at: time)
      case .unconnected(let retryAt):
        if time >= retryAt { reconnect(number, at: time) }
      case .connecting:
        if time > connection.connectingSince + min(patience, 1_000_000_000) { fallBack(number, at: time) }
      case .opening:
        if time > connection.connectingSince + patience { fallBack(number, at: time) }
      }
    }
    if isAnyReady { reachedAt = time }
    if time - min(time, reachedAt) > Self.unreachableNanoseconds {
      throw BenchError("no node could be reached for 30 seconds")
    }
  }

  private func reconnect(_ number: Int, at time: UInt64) {
    let connection = connections[number]
    let round = connection.attempts / addresses.count
    guard let socket = addresses[connection.node].beginConnecting(attempt: round) else {
      return fallBack(number, at: time)
    }
    connection.use(socket)
    connection.connectingSince = time
    connection.state = .connecting
    beginWatching(number, .writing)
  }

  /// Schedules a connection to the next node, because this one can't be reached.
  private func fallBack(_ number: Int, at time: UInt64) {
    let connection = connections[number]
    connection.attempts += 1
    disconnect(connection)
    connection.node = (connection.node + 1) % addresses.count
    connection.state = .unconnected(retryAt: time + Self.retryNanoseconds)
  }
}
