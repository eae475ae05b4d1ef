import RaftCore
import RaftKVMachine
import Testing

@testable import RaftOperator

@Suite("An owner's export")
struct OwnerExportTests {
  @Test("names each key once, even if the scan goes back or starts over")
  func repeatedKeys() {
    var last: Bytes?
    let names = [["", "a", "b"], ["b", "ba"], [], ["", "a"], ["b", "ba", "é"]].map { page in
      OwnerExport.newNames(in: page.map { .bulk(Bytes($0.utf8)) }, after: &last)
        .map { String(decoding: $0, as: UTF8.self) }
    }
    #expect(names == [["", "a", "b"], ["ba"], [], [], ["é"]])
  }
}
