import Foundation
import RaftCore
import Testing

@testable import RaftKVMachine

@Suite("The list of stored tables")
struct StoredTableTests {
  @Test("the page on the disk format has a row for each table, with its number and name")
  func formatPage() throws {
    let root = (0..<4).reduce(URL(fileURLWithPath: #filePath)) { url, _ in url.deletingLastPathComponent() }
    let text = try String(
      contentsOf: root.appendingPathComponent("Docs/internals/disk-format.md"), encoding: .utf8)
    let rows = text.split(separator: "\n", omittingEmptySubsequences: false)
      .drop { !$0.hasPrefix("| table | name | contents |") }.dropFirst(2).prefix { $0.hasPrefix("|") }
    let listed = rows.map { $0.split(separator: "|").prefix(2).joined() }
    #expect(listed == StoredTable.allCases.map { " \($0.rawValue)  `\($0)` " })
  }

  @Test("a key belongs to the table whose range holds it", arguments: StoredTable.allCases)
  func ranges(_ table: StoredTable) {
    #expect(table.prefix == [0, 0, 0, 0, table.rawValue])
    #expect(table.end == table.prefix.afterAllWithPrefix)
    #expect(StoredTable(of: table.prefix + [0xFF]) == table)
    #expect(StoredTable(of: [0, 0, 0, 1, table.rawValue]) == nil)
    #expect(StoredTable(of: table.prefix.dropLast()) == nil)
  }
}
