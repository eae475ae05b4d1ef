import RaftCore
import RaftKV
import RaftServer
import RaftStore
import RaftSystem

/// A key-value machine with its store, which starts in the ways in which a node starts it.
struct TwinReplica {
  var machine = KeyValueMachine()
  /// The store; nil if the machine keeps its data in memory.
  private var stored: (database: RocksDatabase, state: MachineState)?
  /// The records of earlier entries that haven't been fetched yet.
  private var lateRecords: [WantedRecord] = []

  /// Creates an empty replica. A database is in a temporary folder, which is removed with it.
  init(hasDatabase: Bool) throws(FuzzFailure) {
    guard hasDatabase else { return }
    let parent = getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
    var template = Array("\(parent)/raftnode-twin-XXXXXX".utf8CString)
    guard
      let folder = template.withUnsafeMutableBufferPointer({
        $0.baseAddress.flatMap(mkdtemp).map { String(cString: $0) }
      })
    else { throw FuzzFailure(reason: "no folder can be created in \(parent)") }
    do throws(StoreError) {
      let options = RocksDatabase.Options(hasLog: false, cacheBytes: 1 << 20, writeBufferBytes: 4 << 20)
      let database = try RocksDatabase(at: folder, options)
      database.leave()
      open(database)
    } catch {
      throw FuzzFailure(reason: "\(error)")
    }
  }

  private mutating func open(_ database: RocksDatabase) {
    let state = MachineState(database, generation: 1)
    stored = (database, state)
    machine = KeyValueMachine()
    machine.keep(in: state)
  }

  /// Replaces the machine by a new one that has only the stored pairs. That drops every cache, also one that is added
  /// later, which a method for dropping them could forget.
  mutating func restart(after context: ApplyContext) throws(FuzzFailure) {
    if let (database, state) = stored {
      state.spill()
      if let failure = state.failure { throw FuzzFailure(reason: "\(failure)") }
      open(database)
    } else {
      machine = KeyValueMachine(backend: machine.keyspace.backend)
    }
    resume(after: context)
  }

  /// Replaces the replica by a new one with the same kind of store, which restores a snapshot.
  mutating func restore(from snapshot: Bytes, after context: ApplyContext) throws(FuzzFailure) {
    self = try TwinReplica(hasDatabase: stored != nil)
    do throws(MalformedBytes) {
      try machine.restore(from: snapshot)
    } catch {
      throw FuzzFailure(reason: "a replica refuses the snapshot of another one: \(error)")
    }
    resume(after: context)
  }

  private mutating func resume(after context: ApplyContext) {
    machine.resume(after: context.revision)
    KeyValueShortcuts().resume(&machine, at: context.level)
  }

  /// Fetches the records of a command before it runs, or after later entries have changed them, or never.
  mutating func fetch(for command: KeyValueCommand) {
    guard let state = stored?.state, let cache = state.cache else { return }
    let records = RecordForecast(command).records
    lateRecords += records + cache.missing(records, above: state)
    guard lateRecords.count >= 8 else { return }
    for record in exchange(&lateRecords, with: []).suffix(7) { cache.fetch(record) }
  }

  /// Writes the recent changes to the database, as a running node does. The state keeps them as a cache.
  func flush() throws(FuzzFailure) {
    guard let state = stored?.state else { return }
    do throws(StoreError) { try state.flush(state.seal()) } catch { throw FuzzFailure(reason: "\(error)") }
    state.didFlush()
  }
}
