import RaftCore

extension DriverCore {
  /// The state of the checks; nil if they are off.
  var checkStatus: StateCheckStatus? {
    guard let settings = options.checks else { return nil }
    let ledger = checks.record.ledger
    var status = StateCheckStatus()
    status.latest = ledger.latest.map(check(of:))
    status.isRunning = isCheckRunning
    status.complete = ledger.complete.map(check(of:))
    status.difference = ledger.differing.map(check(of:))
    status.isOutvoted = checks.record.isOutvoted && enforcesChecks
    status.intervalMilliseconds = settings.intervalMilliseconds
    status.repair = lastRepair
    return status
  }

  private func check(of round: CheckRound) -> StateCheckStatus.Check {
    var check = StateCheckStatus.Check()
    (check.index, check.time, check.ageMilliseconds) = (round.entry.index, round.time, age(of: round))
    check.members = round.answers.map { answer in
      var member = StateCheckStatus.Digest()
      (member.id, member.address) = (answer.node, name(of: answer.node))
      member.digest = answer.digest.isEmpty ? nil : answer.digest.hexadecimalText
      member.isOutvoted = round.outvotes(answer.node) ?? false
      return member
    }
    return check
  }
}
