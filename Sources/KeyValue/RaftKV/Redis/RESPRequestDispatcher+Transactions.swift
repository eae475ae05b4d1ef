import RaftCore
import RaftServer

// MULTI, the commands after it, EXEC, DISCARD and WATCH.

extension RESPRequestDispatcher {
  func beginTransaction() {
    guard !transaction.isOpen else { return respond(.error("ERR MULTI calls can not be nested")) }
    transaction.open()
    respond(.ok)
  }

  func enqueue(_ request: Words, _ info: CommandInfo, _ part: CommandInfo) {
    if let fault = transaction.fault(adding: request) { return refuse(fault) }
    guard part.accepts(argumentCount: request.count) else {
      return refuse("ERR wrong number of arguments for '\(part.name)' command")
    }
    if info.isConnection,
      ["namespaces", "acl", "monitor", "save", "bgsave", "lastsave"].contains(info.name)
        || gate.needsPassword(request, info.name, session)
    {
      return refuse("ERR \(info.name.uppercased()) is not allowed in transactions")
    }
    // The settings of a namespace can't be rolled back with the other commands.
    if owned != nil, part.touchedState == .management {
      return refuse("ERR an owner's CONFIG SET is not allowed in transactions")
    }
    transaction.append(request, info, CommandDispatchKind(part), in: session.namespace)
    respond(.status("QUEUED"))
  }

  /// Ends the transaction and the watches without running anything.
  func cancelTransaction(with reply: Reply) {
    transaction.close()
    pipeline.unwatch()
    useCachingMark()
    respond(reply)
  }

  func endTransaction(_ facts: () -> NodeInfoFields) {
    guard transaction.isOpen else { return respond(.error("ERR EXEC without MULTI")) }
    guard !transaction.isAborted else {
      return cancelTransaction(with: .error("EXECABORT Transaction discarded because of previous errors."))
    }
    transaction.finish()
    var (calls, work) = (transaction.calls, transaction.work)
    let details = transaction.isPlain ? nil : answerLocally(&calls, &work, facts)
    (work.callCount, work.isCached) = (calls.count + 1, useCachingMark())
    pipeline.append(transaction: consume calls, work, details)
    transaction.close()
  }

  /// Answers the queued commands that need no data, and leaves the calls of the others.
  private func answerLocally(
    _ calls: inout [KeyValueCall], _ work: inout RESPPipeline.CallProperties, _ facts: () -> NodeInfoFields
  )
    -> MultiTransaction.ReplyAssemblyPlan
  {
    // Settings changed in the transaction apply to its later commands. They persist only if the transaction
    // runs.
    var before = session
    var (items, bundleCounts, meter) = (
      [MultiTransaction.ReplyPart](), transaction.bundleCounts[...], WorkMeter()
    )
    for var call in exchange(&calls, with: []) {
      guard let info = call.info, info.isConnection else {
        call.namespace = session.namespace
        calls.append(call)
        items.append(
          call.info == nil
            ? .bundle(count: bundleCounts.removeFirst()) : .call(channel: call.publishedChannel))
        continue
      }
      if let change = ConfigChange(call.arguments, server, facts) {
        if let rest = change.rest { _ = server.reply(to: rest, info.name, facts) }
        calls.append(change.call(selecting: session.namespace))
        items.append(.call(channel: nil))
        (work.isWrite, work.isAlone) = (true, true)
      } else {
        let reply = queuedReply(to: call.arguments, info, facts, &meter)
        items.append(.answered(RESPWriter.encoded(reply, version: session.version), version: session.version))
      }
    }
    var after = exchange(&session, with: before)
    // CLIENT CACHING YES counts for the whole transaction, wherever it stands.
    if after.tracking.isMarked, before.tracking.mode == .optIn { session.tracking.isMarked = true }
    (before.tracking.isMarked, after.tracking.isMarked) = (false, false)
    // It may switch NOLOOP on, which needs a revision of the client's own.
    if after != before { work.mayShare = false }
    return MultiTransaction.ReplyAssemblyPlan(items, ending: after == before ? nil : after)
  }

  /// The commands that describe the node, and so take far longer than others without data.
  private static let describing: Set<String> = [
    "client", "cluster", "command", "config", "info", "pubsub", "sentinel", "slowlog",
  ]
  private static let describingUnits = 256 << 10

  /// Answers a command of a transaction. Other clients can't run in between, so the work is limited.
  private func queuedReply(
    to request: Words, _ info: CommandInfo, _ facts: () -> NodeInfoFields, _ meter: inout WorkMeter
  ) -> Reply {
    do throws(CommandError) {
      if Self.describing.contains(info.name) { try meter.charge(Self.describingUnits) }
    } catch {
      return .error(error.text)
    }
    return meter.admitted(reply(to: request, info, CommandDispatchKind(info.part(for: request)), facts))
  }

  /// Whether the limit allows the keys of a WATCH, even if no earlier watch ends before it.
  func hasRoom(toWatch request: Words) -> Bool {
    pipeline.watched.count + pipeline.watchingCount + request.count - 1 <= server.options.watchedMax
  }

  func watch(_ request: Words) {
    guard !transaction.isOpen else { return respond(.error("ERR WATCH inside MULTI is not allowed")) }
    guard hasRoom(toWatch: request) else {
      return refuse("ERR too many keys are watched; the limit is \(server.options.watchedMax)")
    }
    pipeline.append(
      watching: request.dropFirst().map { WatchedKey(namespace: session.namespace, key: $0, version: 0) })
  }

  // MARK: - The reply to EXEC

  /// Answers a transaction that has run.
  func conclude(_ details: MultiTransaction.ReplyAssemblyPlan?, with replies: ArraySlice<Reply>) {
    guard let details else { return writer.write(transaction: replies) }
    writer.write(details.items, counted(Array(replies), to: details.items))
    guard let after = details.session else { return }
    session = after
    if let mode = session.replyMode.take() { writer.set(mode) }
    if after.isKilled { close() }
  }

  /// Puts the number of subscribers into the replies to PUBLISH.
  private func counted(_ replies: [Reply], to queued: [MultiTransaction.ReplyPart]) -> [Reply] {
    guard channels.hasSubscribers else { return replies }
    var (replies, position) = (replies, 0)
    for item in queued where position < replies.count {
      if case .answered = item { continue }
      if case .call(let channel?) = item, case .integer = replies[position] {
        replies[position] = .integer(Int64(channels.receiverCount(of: channel)))
      }
      position += 1
    }
    return replies
  }
}
