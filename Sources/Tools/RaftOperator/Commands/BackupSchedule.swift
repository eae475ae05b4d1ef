import ArgumentParser
import RaftBackup
import RaftCore
import RaftKVClient
import RaftProcess
import RaftServer
import RaftSystem

extension BackupCommand {
  struct Schedule: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Make backups on a schedule, starting now; off stops them.",
      usage: """
        raftnode backup schedule s3://BUCKET/PREFIX [--every 1h] [--keep 48]
        raftnode backup schedule file:///DIRECTORY [--every 1h] [--keep 48]
        raftnode backup schedule off
        """,
      discussion: "An omitted option keeps its value. The defaults are those of a cluster's first schedule.")

    @OptionGroup var node: NodeConnectionOptions
    @OptionGroup var timetable: BackupScheduleArguments

    private var place: String { timetable.place }

    func perform() throws {
      guard ArgumentParsing.word(place) != "off" else {
        let reply = try node.ask(NodeRequest("backup", [("action", "off")]))
        return node.show(reply, "backups are no longer scheduled; existing ones are kept")
      }
      guard let view = BackupStatus(try node.ask(NodeRequest("backup"))) else {
        throw NodeError.unreadable(node.ip)
      }
      let seconds =
        timetable.every.flatMap(BackupScheduleArguments.seconds) ?? view.options["every"]?.integer(
          UInt64.self)
        ?? 3_600
      let count = timetable.keep.map { UInt64($0) } ?? countThatDeletesNothing(view)
      // This comes second, because a node that still tests a slow destination refuses to count the backups there.
      // While the present destination fails, the operator must still be able to raise --keep.
      let isMoving = view.place != (try? BackupLocation(place))?.description
      if isMoving { try testDestination(orSay: "the schedule is unchanged, because") }
      var request = NodeRequest("backup", [("action", "schedule"), ("to", place)])
      request.add("every", seconds)
      request.add("copies", count)
      let lag = try timetable.lagSeconds() ?? (view.options["lag"] ?? view.log["lag"])?.integer(UInt64.self)
      if let lag { request.add("lag", lag) }
      let interval = timetable.every ?? (seconds % 3_600 == 0 ? "\(seconds / 3_600)h" : "\(seconds)s")
      let reply = try node.ask(request)
      if !isMoving { try testDestination(orSay: "the schedule is set, but") }
      node.show(
        reply,
        "backing up to \(place) now, and every \(interval), keeping the last \(count); see raftnode backup")
    }

    /// Returns the number of the last schedule, or more if an earlier one has left more backups in this place.
    private func countThatDeletesNothing(_ view: BackupStatus) -> UInt64 {
      let former = view.options["copies"]?.integer(UInt64.self)
      let count = former ?? 48
      guard view.last != nil, view.options["to"]?.string != (try? BackupLocation(place))?.description else {
        return count
      }
      var request = NodeRequest("backup", [("action", "test"), ("to", place)])
      request.add("token", 0 as UInt64)
      request.add("clear", true)
      let reply = try? NodeRequestClient.ask(request, anyOf: node.addresses, seconds: node.patience)
      let most = BackupState.Schedule.keepAllowed.upperBound
      guard let found = reply?.fields["backups"]?.integer(UInt64.self) else { return former ?? most }
      // The new schedule adds one at once.
      return max(count, min(found, most - 1) + 1)
    }

    /// Tests the destination from one node, and throws unless that can store a backup there.
    private func testDestination(orSay outcome: String) throws {
      do throws(NodeError) {
        var request = NodeRequest("backup", [("action", "test"), ("to", place)])
        request.add("quick", true)
        _ = try NodeRequestClient.ask(request, anyOf: node.addresses, seconds: node.patience)
      } catch {
        guard case .refused(let failure) = error, failure.code == "bad_backup" else { throw error }
        throw NodeError.senseless("\(outcome) the test of the destination failed: \(failure.message)")
      }
    }
  }
}
