import RaftCore
import RaftReplica
import RaftStore

/// A machine that is open in a temporary directory.
struct ScratchMachine<Machine: DurableStateMachine> {
  let machine: Machine
  let folder: ScratchDirectory

  func chunks() throws -> [Bytes] { try writtenChunks(of: machine.freeze()) }

  /// Fills a new machine. Returns whether it has read all chunks, and writes the same ones.
  func restore(_ chunks: [Bytes], records: [(key: Bytes, value: Bytes)]) throws -> Bool {
    var rest = chunks[...]
    try machine.begin()
    try machine.restore { rest.popFirst() }
    for (key, value) in records { try machine.setRecord(value, for: key) }
    try machine.commit()
    return try rest.isEmpty && self.chunks() == chunks
  }
}

extension ScratchMachine {
  init(in parent: String, _ open: (String) throws -> Machine) throws {
    let folder = try ScratchDirectory(in: parent)
    self.init(machine: try open(folder.path), folder: folder)
  }
}

/// Returns what the result of `freeze()` writes.
func writtenChunks(of frozen: ((Bytes) throws -> Void) throws -> Void) throws -> [Bytes] {
  var chunks: [Bytes] = []
  try frozen { chunks.append($0) }
  return chunks
}

/// Throws the fault unless a machine keeps a promise.
func demand(_ holds: Bool, _ fault: @autoclosure () -> String) throws {
  if !holds { throw StoreError.failed(fault()) }
}
