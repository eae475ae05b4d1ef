import RaftCore
import RaftJSON

extension KeyValueMachine {
  /// Makes all changes atomically, or none. Conditions and additions refer to the values before any of the
  /// changes.
  mutating func make(_ changes: [KeyChange]) -> KeyValueOutcome {
    keyspace.command = ""
    if keyspace.namespaces.hasSettings || keyspace.hasClaims, let refusal = refusalOfData(by: changes) {
      return refusal
    }
    var results: [KeyChangeResult] = []
    results.reserveCapacity(changes.count)
    for (position, change) in changes.enumerated() {
      var refusal = KeyChangeRefusal(position: position, reason: .tooMuchWork, version: 0)
      guard let result = try? prepare(change, &refusal) else {
        keyspace.rollBack()
        return .refused(refusal)
      }
      results.append(result)
    }
    if keyspace.namespaces.hasSettings, let refusal = refusalOfGrowth() { return refusal }
    keyspace.commit()
    if changes.contains(where: { $0.isRenewable }) { noteRenewableKeys(of: changes) }
    return .made(version: keyspace.revision, results)
  }

  private mutating func noteRenewableKeys(of changes: [KeyChange]) {
    // The rest of the command's budget limits this work, but can't fail changes that are made.
    var meter = keyspace.meter
    for change in changes where change.isRenewable {
      renewable.add(change.key, in: change.namespace, to: &keyspace, &meter)
    }
  }

  /// Makes a change without a condition, which only a limit can refuse.
  mutating func make(_ change: KeyChange) -> KeyValueOutcome {
    keyspace.command = ""
    if keyspace.namespaces.hasSettings || keyspace.hasClaims, let refusal = refusalOfData(by: [change]) {
      return refusal
    }
    var refusal = KeyChangeRefusal(position: 0, reason: .tooMuchWork, version: 0)
    guard (try? prepare(change, &refusal)) != nil else {
      keyspace.rollBack()
      // A session stores its outcomes, so below level 9 they must be those of version 0.6, which reported success.
      return keyspace.rules.completesReplies || isOutcomePrivate ? .refused(refusal) : .done
    }
    if keyspace.namespaces.hasSettings, let refusal = refusalOfGrowth() { return refusal }
    keyspace.commit()
    return .done
  }

  /// Undoes the pending changes, and returns the outcome, if they would take a namespace too far beyond its limit.
  private mutating func refusalOfGrowth() -> KeyValueOutcome? {
    do throws(CommandError) {
      try keyspace.checkGrowth()
      return nil
    } catch {
      keyspace.rollBack()
      return .replies([.error(error.text)])
    }
  }

  /// Takes the limits of the changes' namespaces, and returns the outcome if one of them is closed, or is full and would grow.
  @inline(never)
  private mutating func refusalOfData(by changes: [KeyChange]) -> KeyValueOutcome? {
    for change in changes {
      if let error = keyspace.claims.refusal(of: change.namespace) { return .replies([.error(error.text)]) }
      guard keyspace.namespaces.hasSettings else { continue }
      keyspace.enter(change.namespace)
      guard change.mayGrowData else { continue }
      do throws(CommandError) { try keyspace.checkRoom(in: change.namespace) } catch {
        return .replies([.error(error.text)])
      }
    }
    return nil
  }

  /// Prepares one change. If it cannot be made, returns nil and sets `refusal` to the reason.
  private mutating func prepare(
    _ change: KeyChange, _ refusal: inout KeyChangeRefusal
  ) throws(CommandError) -> KeyChangeResult? {
    // Enough bytes to distinguish a longer value from the expected one, and from a number.
    let length = max(change.condition.value?.count ?? 0, NumberText.longest) + 1
    let isFree = change.action.isBlind && change.condition.isNone
    let found =
      isFree ? nil : try keyspace.value(namespace: change.namespace, key: change.key, upTo: length)?.value
    func refuse(_ reason: KeyChangeRefusal.Reason) -> KeyChangeResult? {
      (refusal.reason, refusal.version) = (reason, found?.version ?? 0)
      return nil
    }
    guard change.condition.holds(for: found, rules: keyspace.rules) else { return refuse(.condition) }
    switch change.action {
    case .put(let text, let milliseconds):
      let (kind, payload) = StoredValue.form(ofJSON: text, rules: keyspace.rules)
      let expiry = milliseconds.map { keyspace.time.addingReportingOverflow($0) }
        .map { $0.overflow ? .max : $0.partialValue }
      if change.isRenewable, keyspace.namespaces.keepsVersions {
        keyspace.recorder.renewedKeys.insert(
          KeyLayout.storedKey(namespace: change.namespace, key: change.key))
      }
      try keyspace.set(kind, payload, expiry: expiry, namespace: change.namespace, key: change.key)
      return .put
    case .delete:
      try keyspace.remove(namespace: change.namespace, key: change.key)
      return .deleted
    case .add(let addend):
      let old = found.isNullOrAbsent ? nil : found
      guard let number = old.map(\.number) ?? 0 else { return refuse(.notANumber) }
      let (sum, isTooMuch) = number.addingReportingOverflow(addend)
      guard !isTooMuch else { return refuse(.overflow) }
      let value = StoredValue(kind: old?.kind ?? .json, payload: NumberText.text(sum), expiry: found?.expiry)
      try keyspace.set(value, namespace: change.namespace, key: change.key)
      return .number(sum)
    case .edit(let path, let value, let merges):
      return try edit(change, at: path, with: value, merges: merges).map(refuse) ?? .put
    }
  }

  /// Prepares an edit of a document, or returns why it can't be made.
  @inline(never)
  private mutating func edit(_ change: KeyChange, at path: Bytes, with value: Bytes, merges: Bool)
    throws(CommandError)
    -> KeyChangeRefusal.Reason?
  {
    do throws(CommandError) {
      let old = try StoredDocument.find(change.key, in: change.namespace, &keyspace)
      let rules = keyspace.rules
      var reason = KeyChangeRefusal.Reason.noSuchPath
      let text = try keyspace.meter.withJSONWork { work -> JSONText? in
        let (path, value) = (try JSONPath(path, &work), try JSONText(parsing: value, &work))
        if merges || !path.isRoot { try old?.checkHasParts(rules) }
        if rules.guardsMerges, merges, path.isRoot, old?.text.losesContents(to: value) == true {
          reason = .replacesDocument
          return nil
        }
        // Unlike JSON.MERGE, a new value gets none of the patch's nulls, as in RFC 7386.
        if let old, try !merges || !old.text.select(path, &work).isEmpty {
          return try old.text.writing(value, at: path, merges: merges, &work)
        }
        let new = merges ? try value.applied(to: nil, &work) : value
        return path.isRoot ? new : try old?.text.adding(new, at: path, &work)
      }
      guard let text else { return reason }
      try StoredDocument(text: text, expiry: old?.expiry).save(change.key, in: change.namespace, &keyspace)
      return nil
    } catch {
      if error == .documentTooDeep { return .tooDeep }
      if error == .stringHasNoParts { return .isString }
      guard Reply.error(error.text).signal == .wrongType else { throw error }
      return .notADocument
    }
  }
}

extension JSONText {
  /// Whether this is an array or an object of which a merge patch would keep nothing, whatever the patch names.
  fileprivate func losesContents(to patch: JSONText) -> Bool {
    self[root].kind == .array || self[root].kind == .object && patch[patch.root].kind != .object
  }
}

extension KeyChange.Action {
  /// Whether the result doesn't depend on the previous value.
  fileprivate var isBlind: Bool {
    switch self {
    case .put, .delete: true
    case .add, .edit: false
    }
  }
}

extension StoredValue {
  /// The value as an integer; nil if it isn't one.
  fileprivate var number: Int64? { kind.isString ? NumberText.integer(payload) : nil }
}
