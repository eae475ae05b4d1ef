/// The commands and categories of Redis 8 and Valkey 9 that nodes lack on purpose. Rules of users may name them.
package enum UnsupportedCommands {
  /// A kind of data. Its commands have the listed names, or start with a listed prefix, which ends with a dot.
  private static let families: [(title: String, category: String, names: [Substring])] = [
    (
      "arrays", "array",
      """
      arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext
      arop arring arscan arseek arset
      """
    ),
    (
      "vector sets", "vectorset",
      "vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim"
    ),
    ("time series", "timeseries", "ts."), ("search indexes", "search", "ft."),
    ("cuckoo filters", "cuckoo", "cf."), ("count-min sketches", "cms", "cms."),
    ("top-k sketches", "topk", "topk."), ("t-digests", "tdigest", "tdigest."),
  ].map { (title: String, category: String, names: String) in
    (title, category, names.split { $0.isWhitespace })
  }

  /// The commands that manage a server.
  private static let others = Set(
    """
    bf.debug bf.loadchunk bf.scandump client|capa client|import-source clusterscan trimslots
    cluster|cancelslotmigrations cluster|flushslot cluster|getslotmigrations cluster|migrateslots cluster|migration
    cluster|slot-stats cluster|syncslots commandlog commandlog|get commandlog|help commandlog|len commandlog|reset
    hotkeys hotkeys|get hotkeys|help hotkeys|reset hotkeys|start hotkeys|stop
    """.split { $0.isWhitespace })

  /// Returns the kind of data that a command in lowercase works on, such as `vector sets`; nil if it isn't one of these.
  package static func family(of name: String) -> String? {
    guard name.utf8.allSatisfy({ (0x61...0x7A).contains($0) || "._".utf8.contains($0) }) else { return nil }
    return families.first { family in
      family.names.contains { $0.hasSuffix(".") ? name.hasPrefix($0) && name != $0 : name == $0 }
    }?.title
  }

  /// Whether a word of a rule, such as `vadd` or `@array`, names one of them.
  static func contains(_ word: String) -> Bool {
    others.contains(word[...]) || family(of: word) != nil || families.contains { "@" + $0.category == word }
  }
}
