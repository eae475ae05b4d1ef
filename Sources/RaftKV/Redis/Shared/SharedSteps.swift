import RaftCore
import RaftServer
import RaftTransport

/// Runs the short requests that arrive in one turn of the loop as one write and one read, whichever clients sent them.
///
/// A request goes from the socket's buffer into a ``SharedStep``, and its reply from there to the socket. Only the ordinary
/// case takes this way: whole requests of one kind, from an idle connection, that succeed. Anything else, before or after
/// the step, is left to the client's ``RESPConnection``, so errors and limits are handled in one place.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class SharedSteps: @unchecked Sendable {
  /// The size in bytes, and the number of calls, from which a step takes no more clients.
  private static var stepBytesMax: Int { 32 << 10 }
  private static var stepCallsMax: Int { 512 }
  /// The maximum size of all steps in progress, in bytes. Further requests count towards the limits of their clients.
  private static var underwayBytesMax: Int { 4 << 20 }
  private static var spareMax: Int { 64 }
  /// The maximum size of reads other than `GET` that may be answered at once, in bytes.
  private static var quickBytesMax: Int { 256 }

  private unowned let replica: KeyValueReplica
  private let loop: EventLoop
  private let context: ClientContext
  private let settings: RedisSettings
  private let channels: Channels
  private let options: RESPOptions
  @exclusivity(unchecked) private var finder = SharedCommand.Finder()
  @exclusivity(unchecked) private var claims = KeyClaims()
  /// The steps that take clients in this turn. An empty one isn't submitted.
  @exclusivity(unchecked) private var reads = SharedStep()
  @exclusivity(unchecked) private var writes = SharedStep()
  @exclusivity(unchecked) private var spare: [SharedStep] = []
  @exclusivity(unchecked) private var underwayBytes = 0

  init(of replica: KeyValueReplica, in context: ClientContext, among clients: RedisClients) {
    (self.replica, loop, self.context) = (replica, replica.loop, context)
    (settings, channels, options) = (clients.settings, clients.channels, clients.options)
    replica.whenTurnEnds { [weak self] in
      self?.submit(isWrite: true)
      self?.submit(isWrite: false)
    }
  }

  // MARK: - Gathering

  /// Takes all requests in `bytes`, or none of them. Returns whether it did.
  func take(_ bytes: UnsafeRawBufferPointer, from handler: RESPHandler) -> Bool {
    var scanner = WordScanner(bytes)
    let (seat, now) = (handler.seat, loop.nanoseconds)
    guard scanner.number(after: "*") != nil, let name = scanner.bulk(),
      let isWrite = finder.find(name)?.isWrite,
      mayJoin(seat, at: now / 1_000_000), let step = join(bytes, of: seat, isWrite: isWrite)
    else { return false }
    step.handlers.append(handler)
    (seat.isTaken, seat.lastCommand, seat.lastArrival) = (true, step.commands.last, now / 1_000_000)
    context.statistics.byCommand.receivedBytes &+= UInt64(bytes.count)
    guard step.members.count == 1 else { return true }
    (step.isWrite, step.arrival, step.login) = (isWrite, now, seat.login)
    // Counter-example to answering any read at once: 500 clients send long MGETs, and the turn takes a second.
    let isQuick = !isWrite && (step.members[0].hasOnlyGets || step.calls.count <= Self.quickBytesMax)
    guard isQuick, replica.visitMachineAtOnce({ step.read($0) }) else {
      replica.didGather()
      return true
    }
    noteUse(by: step)
    finish(step)
    step.reset()
    return true
  }

  private func mayJoin(_ seat: SharedSeat, at now: UInt64) -> Bool {
    guard underwayBytes < Self.underwayBytesMax, channels.monitors.clients.isEmpty, !seat.sitsOut(),
      !context.outage.isOn
    else {
      return false
    }
    guard !seat.login.isAnonymous else { return context.access.users(for: seat.login, at: now) == nil }
    var isUnrestricted = false
    return replica.glanceAtMachine { isUnrestricted = $0.isUnrestricted(seat.login) } && isUnrestricted
  }

  /// Adds a member to the open step, or to a new one. Returns nil if its requests can't share a step.
  private func join(_ bytes: UnsafeRawBufferPointer, of seat: SharedSeat, isWrite: Bool) -> SharedStep? {
    let open = isWrite ? writes : reads
    if !open.members.isEmpty {
      if open.calls.count < Self.stepBytesMax, open.commands.count < Self.stepCallsMax,
        open.login == seat.login
      {
        if add(bytes, of: seat, to: open, isWrite: isWrite) { return open }
        guard isWrite, claims.hasConflict else { return nil }
      }
      submit(isWrite: isWrite)
    }
    let step = isWrite ? writes : reads
    return (!isWrite || context.limiter.admitsAllWrites) && add(bytes, of: seat, to: step, isWrite: isWrite)
      ? step : nil
  }

  /// Adds a member with all requests in `bytes`. Returns false, and adds nothing, if any of them can't share the step.
  private func add(_ bytes: UnsafeRawBufferPointer, of seat: SharedSeat, to step: SharedStep, isWrite: Bool)
    -> Bool
  {
    let (start, first) = (step.calls.count, step.commands.count)
    var (scanner, hasOnlyGets, level) = (WordScanner(bytes), true, step.level)
    if isWrite { claims.beginClient(isFirst: first == 0) }
    while !scanner.isAtEnd {
      guard step.commands.count - first < options.groupCountMax,
        let command = addCall(from: &scanner, in: seat.namespace, to: step, isWrite: isWrite),
        step.calls.count - start <= options.groupBytesMax, !isWrite || !claims.hasConflict
      else {
        step.calls.keepFirst(start)
        step.commands.removeLast(step.commands.count - first)
        return false
      }
      step.commands.append(command.number)
      (hasOnlyGets, level) = (hasOnlyGets && command.isGet, max(level, command.level))
    }
    step.level = level
    step.members.append(
      .init(
        bytes: start..<step.calls.count, numbers: first..<step.commands.count, version: seat.version,
        hasOnlyGets: hasOnlyGets))
    return true
  }

  /// Copies a request as a ``KeyValueCall``. Returns nil if it is incomplete, or not a valid ``SharedCommand``.
  @inline(__always)
  private func addCall(
    from scanner: inout WordScanner, in namespace: Bytes, to step: SharedStep, isWrite: Bool
  )
    -> SharedCommand?
  {
    guard let count = scanner.number(after: "*"), let name = scanner.bulk(), let command = finder.find(name),
      command.isWrite == isWrite, command.accepts(wordCount: count), name.count <= options.valueBytesMax
    else { return nil }
    step.calls.append(littleEndian: UInt32(namespace.count))
    namespace.withUnsafeBytes { step.calls.append($0) }
    step.calls.append(littleEndian: UInt32(count))
    step.calls.append(littleEndian: UInt32(name.count))
    step.calls.append(name)
    for position in 1..<count {
      guard let word = scanner.bulk(), word.count <= options.valueBytesMax else { return nil }
      if position == 1 || !command.hasOneKey {
        guard word.count <= options.keyBytesMax else { return nil }
        if isWrite { claims.claim(word) }
      }
      step.calls.append(littleEndian: UInt32(word.count))
      step.calls.append(word)
    }
    return command
  }

  // MARK: - Running

  /// Starts the step that has taken clients, if there are any, and replaces it with an empty one.
  private func submit(isWrite: Bool) {
    let step = isWrite ? writes : reads
    guard !step.members.isEmpty else { return }
    if isWrite { writes = spare.popLast() ?? SharedStep() } else { reads = spare.popLast() ?? SharedStep() }
    underwayBytes += step.calls.count
    guard isWrite else {
      noteUse(by: step)
      return replica.visitMachine(
        for: step.members.count, { step.read($0) }, then: { [self] in end(step, failure: $0) })
    }
    let level = max(step.level, KeyValueMachine.level(of: step.login.marking(.run([]))))
    step.committedLevel = replica.committedLevel
    replica.propose(for: step.members.count, level: level, encoding: step.encode) { [self] result in
      switch result {
      case .success(.outcome(.replies(let replies))) where replies.count == step.commands.count:
        step.divide(replies)
        end(step, failure: nil)
      case .success: end(step, failure: .unknown(.unreadable))
      // The reason may be the command of another client.
      case .failure(.notExecuted(.notSupportedYet)), .failure(.notExecuted(.tooLarge)):
        step.answers.each = step.members.map { _ in .again }
        end(step, failure: nil)
      case .failure(let error): end(step, failure: error)
      }
    }
  }

  private func noteUse(by reads: SharedStep) {
    context.limiter.noteUse(by: reads.decoded(0..<reads.calls.count))
  }

  private func end(_ step: SharedStep, failure: ReplicaError?) {
    underwayBytes -= step.calls.count
    if let failure {
      // The machine may still be reading the step, so its answers aren't touched, and it isn't used again.
      context.statistics.count(commands: step.commands.count, hits: 0, misses: 0)
      for (member, handler) in zip(step.members, step.handlers) {
        handler.resume(step.decoded(member.bytes), of: step, with: .failure(failure))
      }
      return
    }
    finish(step)
    guard spare.count < Self.spareMax else { return }
    step.reset()
    spare.append(step)
  }

  /// Counts the requests, and then passes the answers to the clients, whose next command may ask for the counts.
  private func finish(_ step: SharedStep) {
    let now = loop.nanoseconds
    let nanoseconds = now &- step.arrival
    count(step, nanoseconds: nanoseconds)
    context.statistics.note(now / 1_000_000)
    let isSlow = settings.isSlow(microseconds: nanoseconds / 1_000)
    for position in step.members.indices {
      let (member, handler) = (step.members[position], step.handlers[position])
      switch step.answers.each[position] {
      case .output(let range):
        if isSlow { handler.noteSlow(step.decoded(member.bytes), microseconds: nanoseconds / 1_000) }
        handler.resume(sending: step.answers.output[range])
      case .replies(let range):
        let replies = Array(step.answers.replies[range])
        handler.resume(step.decoded(member.bytes), of: step, with: .success(.replies(replies)))
      case .again: handler.resume(step.decoded(member.bytes), of: step, with: nil)
      case .unsuitable:
        handler.seat.pause()
        handler.resume(step.decoded(member.bytes), of: step, with: nil)
      }
    }
  }

  /// Counts the requests that are answered here. Connections count the others.
  private func count(_ step: SharedStep, nanoseconds: UInt64) {
    let (statistics, counts) = (context.statistics, context.statistics.byCommand)
    var (total, command, calls) = (0, UInt16(0), UInt64(0))
    for position in step.members.indices {
      guard case .output = step.answers.each[position] else { continue }
      for place in step.members[position].numbers {
        if step.commands[place] != command, calls > 0 {
          counts.note(
            SharedCommand.infos[Int(command)], calls: exchange(&calls, with: 0), nanoseconds: nanoseconds)
        }
        (total, command, calls) = (total + 1, step.commands[place], calls + 1)
      }
    }
    if calls > 0 { counts.note(SharedCommand.infos[Int(command)], calls: calls, nanoseconds: nanoseconds) }
    counts.sentBytes &+= UInt64(step.answers.output.count)
    statistics.count(commands: step.commands.count, hits: step.answers.hits, misses: step.answers.misses)
    statistics.requests.note(.resp, step.isWrite ? .write : .read, times: total, nanoseconds: nanoseconds)
  }
}
