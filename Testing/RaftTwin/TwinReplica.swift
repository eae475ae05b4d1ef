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
  /// The records that were read for earlier entries, and haven't reached the cache yet.
  private var lateRecords: [FetchedRecord] = []
  private var fetches = 0
  private var flushes = 0

  /// Creates an empty replica. A database is in a temporary directory, which is removed with it.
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
      var options = RocksDatabase.Options(hasLog: false, cacheBytes: 1 << 20, writeBufferBytes: 4 << 20)
      // The filter of keys and the early merges of a large node run too.
      (options.flushBytes, options.eagerFilterBytes) = (64 << 20, 64 << 10)
      options.chunkedBytesMin = 600
      let database = try RocksDatabase(at: folder, options)
      database.leave()
      open(database)
    } catch {
      throw FuzzFailure(reason: "\(error)")
    }
  }

  private mutating func open(_ database: RocksDatabase) {
    let state = MachineState(database, generation: 1)
    state.mayChunkValues = true
    (stored, lateRecords) = ((database, state), [])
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
    machine.resume(atLevel: context.level)
  }

  /// Fetches the records of a request. In turn, they reach the cache at once, after the next flush, or never.
  mutating func fetch(_ records: [PrefetchRequest]) {
    guard let state = stored?.state, let cache = state.cache else { return }
    for record in cache.missing(records, above: state).prefix(8) {
      let fetched = cache.fetch(record)
      fetches += 1
      if fetches % 3 == 0 { cache.keep(fetched) } else if fetches % 3 == 1 { lateRecords.append(fetched) }
      fetch(fetched.further)
    }
  }

  /// Writes the recent changes to the database, as a running node does. Every second time, the state keeps them as a cache.
  mutating func flush() throws(FuzzFailure) {
    guard let state = stored?.state else { return }
    flushes += 1
    if flushes % 2 == 1 { state.spill() }
    do throws(StoreError) { try state.flush(state.seal()) } catch { throw FuzzFailure(reason: "\(error)") }
    state.didFlush()
    for fetched in exchange(&lateRecords, with: []) { state.cache?.keep(fetched) }
  }
}
