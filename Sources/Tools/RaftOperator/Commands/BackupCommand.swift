import ArgumentParser
import RaftBackup
import RaftCore
import RaftKVClient
import RaftProcess
import RaftServer
import RaftSystem

/// Shows and changes the schedule of the cluster's backups.
struct BackupCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "backup", abstract: "Back up all data to a bucket or a directory, on a schedule.",
    discussion: """
      The cluster stores the schedule. A member that is not the leader makes each backup. If it fails, another one takes over. \
      To start a new cluster from a backup, use raftnode snapshot restore DESTINATION.

      The nodes read credentials for buckets from their environment: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_PROFILE, \
      AWS_REGION. To use a server other than Amazon's, set AWS_ENDPOINT_URL_S3.
      """,
    subcommands: [Show.self, Schedule.self, Now.self, List.self, Dismiss.self, Test.self, Verify.self],
    defaultSubcommand: Show.self)

  struct Show: OperatorCommand {
    static let configuration = CommandConfiguration(abstract: "Show the schedule and its results.")

    @OptionGroup var node: NodeConnectionOptions

    func perform() throws {
      let reply = try node.ask(NodeRequest("backup"))
      guard let view = BackupStatus(reply) else { throw NodeError.unreadable(node.ip) }
      node.show(reply, view.text)
    }
  }

  struct Now: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Make a backup now, in addition to the scheduled ones.",
      discussion: """
        Waits until the backup is complete or has failed. Exits with status 75 if it has failed. It also resumes the paused \
        schedule of a restored cluster.
        """)

    @OptionGroup var node: NodeConnectionOptions
    @Flag(help: "Do not wait for the backup to finish.") var noWait = false

    func perform() throws {
      var before = BackupStatus(try node.ask(NodeRequest("backup")))
      // A cluster makes one backup at a time, and one that has begun lacks the latest writes.
      if before?.running != nil {
        guard !noWait else {
          throw NodeError.notInTime(
            "an earlier backup is still running; without --no-wait, a new one follows it")
        }
        StandardError.write("raftnode: waiting for an earlier backup, which is still running")
        before = BackupStatus(try awaitBackup(after: before).reply)
      }
      let reply = try node.ask(NodeRequest("backup", [("action", "now")]))
      guard !noWait else { return node.show(reply, "the backup is starting; see raftnode backup") }
      let made = try awaitBackup(after: before)
      node.show(made.reply, made.words)
    }

    private func awaitBackup(after before: BackupStatus?) throws -> (reply: NodeReply, words: String) {
      let line = ProgressLine()
      defer { line.end() }
      while true {
        let reply = try node.ask(NodeRequest("backup"))
        guard let view = BackupStatus(reply) else { throw NodeError.unreadable(node.ip) }
        if let last = view.last, last.name != before?.last?.name {
          return (reply, "\(last.name) is complete, with \(last.bytes) bytes")
        }
        if let failure = view.failure, view.failures > before?.failures ?? 0 {
          throw NodeError.notInTime("the backup failed at \(failure.node): \(failure.reason)")
        }
        guard view.place != nil else {
          throw NodeError.notInTime("the schedule was turned off in the meantime")
        }
        line.tell(view.running.map { "\($0.node) has read \($0.bytes) bytes" } ?? "waiting for a member")
        WaitNotice.pause(
          milliseconds: 200,
          for: view.running == nil ? "a member to start the backup" : "the backup to finish")
      }
    }
  }

  struct Dismiss: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Stop keeping the backups from before the data shrank, and forget a schedule that is off.")

    @OptionGroup var node: NodeConnectionOptions

    func perform() throws {
      let state = try node.ask(NodeRequest("backup"))
      let view = BackupStatus(state)
      let isOff = view?.place == nil && view?.options["to"]?.string != nil
      guard view?.kept.isEmpty == false || isOff else {
        return node.show(state, "no backup is being kept")
      }
      node.show(
        try node.ask(NodeRequest("backup", [("action", "dismiss")])),
        isOff ? "the former schedule is forgotten" : "the kept backups now rotate like the others")
    }
  }

  struct List: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "List the backups in a bucket or directory, newest last.",
      discussion: """
        Uses the credentials of this shell, so it works without the cluster. You can pass the printed addresses to raftnode snapshot \
        restore.
        """)

    @Argument(help: "s3://BUCKET/PREFIX, or file:///DIRECTORY. (default: the backups of the cluster at --ip)")
    var place: String?
    @OptionGroup var node: NodeConnectionOptions
    @Flag(help: "Print the time of each backup before its address.") var times = false
    @Flag(help: "Print the size of each backup before its address. On a terminal, this is the default.")
    var sizes = false

    func perform() throws {
      let own = place == nil ? try ClusterBackupDestination(of: node) : nil
      let (place, json) = (self.place ?? own?.view.place ?? "", node.json)
      do throws(BackupError) {
        let address = try BackupLocation(place)
        let store = try address.open()
        let found = try address.backups().filter {
          own == nil || own?.address == "\(address)/\($0.backup.cluster)"
        }
        if own == nil, let dispute = try? BackedUpClusterCatalog(address).dispute() {
          StandardError.write("raftnode: warning: \(dispute)")
        }
        let (addresses, dates) = (found.map { "\(address)/\($0.name)" }, found.map(\.backup.time))
        // Scripts read one address from each line.
        let isTerminal = isatty(STDOUT_FILENO) == 1
        let hasSizes = sizes || json || isTerminal
        var bytes: [UInt64] = []
        for backup in found where hasSizes { bytes.append(try store.length(of: backup.name) ?? 0) }
        let clusters = json || isTerminal ? BackedUpCluster.listed(in: try store.names(below: "")) : []
        let names = found.map { entry in clusters.first { $0.id == entry.backup.cluster }?.name ?? "" }
        guard !json else {
          return print(JSONLine.text(["backups": addresses, "times": dates, "bytes": bytes, "names": names]))
        }
        for place in found.indices {
          let size = hasSizes ? Words.bytes(bytes[place]).padded(to: 11) : ""
          let name = names[place].isEmpty ? "" : "  " + names[place]
          print("\(times ? dates[place] + "  " : "")\(size)\(addresses[place])\(name)")
        }
      } catch {
        throw NodeError(error, at: place)
      }
    }
  }

  struct Test: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract:
        "Check that every node can do what a backup does, and that all share the destination.",
      discussion:
        "Each node writes, reads, lists and deletes an object, and uploads 16 MiB in parts. Exits with status 1 if one of them cannot."
    )

    @OptionGroup var node: NodeConnectionOptions
    @Argument(help: "The bucket or directory. (default: that of the schedule)") var place: String?

    func validate() throws {
      guard let place else { return }
      do { _ = try BackupLocation(place) } catch { throw ValidationError("\(error)") }
    }

    func perform() throws {
      let status = try node.statusOfMember().view
      let findings = test(status.members.map(\.address).sorted())
      if node.json {
        let nodes = findings.map { JSONValue(["addr": $0.address, "problem": $0.problem ?? ""]) }
        print(JSONLine.text(["nodes": nodes]))
      } else {
        print(TextTable(["ADDRESS", "BACKUPS"], findings.map { [$0.address, $0.problem ?? "work"] }).text)
      }
      if findings.contains(where: { $0.problem != nil }) { throw ExitCode(ExitStatus.negative.rawValue) }
    }

    private func test(_ addresses: [String]) -> [(address: String, problem: String?)] {
      var request = NodeRequest("backup", [("action", "test"), ("to", place)])
      request.add("token", UInt64.random(in: 1..<1 << 53))
      var writers: [String] = []
      let findings = addresses.map { address -> (address: String, problem: String?) in
        do throws(NodeError) {
          let reply = try NodeRequestClient.askOnce(request, at: address, seconds: max(node.patience, 120))
          guard let writer = reply["writer"]?.string else { return (address, nil) }
          if !writers.contains(writer) { writers.append(writer) }
          guard writer != writers[0] else { return (address, nil) }
          return (
            address,
            "it does not see what \(writers[0]) has written; all nodes must share the same directory or bucket"
          )
        } catch {
          if case .refused(let failure) = error { return (address, failure.message) }
          return (address, "\(error)")
        }
      }
      request.add("clear", true)
      for address in addresses where writers.contains(address) {
        _ = try? NodeRequestClient.askOnce(request, at: address, seconds: node.patience)
      }
      return findings
    }
  }
}
