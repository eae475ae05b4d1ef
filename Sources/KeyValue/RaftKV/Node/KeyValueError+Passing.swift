import RaftKVClient
import RaftServer

// A worker of an embedded store's replica may use the store.
extension KeyValueError: PassingError {
  package var isPassing: Bool {
    code.isTemporary
      || [.timedOut, .outcomeUnknown, .sessionExpired, .historyLost, .dataFull, .lockLost, .lockHeld]
        .contains(code)
  }
}
