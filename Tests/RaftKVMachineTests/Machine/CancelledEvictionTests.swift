import RaftCore
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("A change of settings while an eviction is on its way")
struct CancelledEvictionTests {
  /// Creates a cache with one key, and the command that evicts it.
  private func cache(level: UInt8) throws -> (MachineLog, KeyValueCommand) {
    var log = MachineLog()
    log.level = level
    log.set(.evictionPolicy, EvictionPolicy.allKeysLRU.rawValue)
    log.set(.dataLimit, 1)
    log.run("SET k v")
    let eviction = try #require(choice(in: log))
    return (log, eviction)
  }

  private func choice(in log: MachineLog) -> KeyValueCommand? {
    guard
      case .replies(let replies) = log.machine.read(.run([InternalOperationCall.victims(bytesMax: 1).call])),
      case .bulk(let word) = replies[0]
    else { return nil }
    return .run([KeyValueCall(namespace: [], arguments: [word])])
  }

  @Test(
    "from level 7 on, a new limit or policy cancels the eviction", arguments: [6, 7] as [UInt8],
    [true, false])
  func cancelling(level: UInt8, liftsLimit: Bool) throws {
    let (before, eviction) = try cache(level: level)
    var log = before
    if liftsLimit {
      log.set(.dataLimit, 0)
    } else {
      log.set(.evictionPolicy, EvictionPolicy.noEviction.rawValue)
    }
    let outcome = log.apply(eviction)
    let keys = log.run("DBSIZE")
    let expected: (outcome: KeyValueOutcome, keys: Reply) =
      level == 7 ? (.changed, .integer(1)) : (.done, .integer(0))
    #expect(outcome == expected.outcome)
    #expect(keys == expected.keys)
  }

  @Test("an eviction that is chosen right after the change runs")
  func chosenAfterwards() throws {
    var (log, _) = try cache(level: 7)
    log.set(.dataLimit, 2)
    let later = try #require(choice(in: log))
    let outcome = log.apply(later)
    let keys = log.run("DBSIZE")
    #expect(outcome == .done)
    #expect(keys == .integer(0))
  }
}
