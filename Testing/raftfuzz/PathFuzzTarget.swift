import RaftCore
import RaftJSON
import RaftTwin

/// The parsers of paths, regular expressions and CBOR, and the edits of documents. An input is a path, and after a line
/// break a document. Every edit of a valid document must be valid.
struct PathFuzzTarget: FuzzTarget {
  private static let document = #"{"a":[1,2.5e3,{"a":"x\"é\n"},[]],"b":{"a":null,"c":true},"s":"^x+|é"}"#

  static var ownSeeds: [Bytes] {
    let paths = [
      "$..*", "b.new", #"$["a",'b'][0,-1]"#, "$.a[1:-1:2]", "..a",
      "$..[?(@.a == null || (@ >= -2.5 && @ != $.a[0]))]",
      #"$..[?@ =~ "(?i)^(?P<n>[^a-c[:digit:]\\W]|\\x{e9}){1,3}?.*\\b$"]"#,
      "$..[?(@ =~ $.s && @[?(@)] == $.b)]",
    ]
    let cbor: Bytes = [
      0xA2, 0x61, 0x61, 0x84, 0x20, 0xF5, 0xF9, 0x3E, 0, 0xD8, 0x54, 0x42, 0xCD, 0x34, 0x60, 0xD8, 0x4D, 0x42,
      1, 0xFF,
    ]
    return paths.map { Bytes("\($0)\n\(document)".utf8) } + [cbor]
  }

  mutating func take(_ pieces: [Bytes]) throws(FuzzFailure) {
    let whole = Bytes(pieces.joined())
    var work = JSONWork(unitsMax: 8 << 20)
    _ = try? CBORReader.json(of: whole, &work)
    let path = Bytes(whole.prefix { $0 != 0x0A })
    // Version 0.2 stored texts without a check, so even an invalid one must not trap.
    for stored in [Bytes(whole.dropFirst(path.count + 1)), Bytes(Self.document.utf8)] {
      guard let results = try? Self.results(of: path, in: stored), JSONParser.accepts(stored) else {
        continue
      }
      if let wrong = results.first(where: { !JSONParser.accepts($0) }) {
        throw FuzzFailure(reason: "an edit gives \(String(decoding: wrong.prefix(200), as: UTF8.self))")
      }
    }
  }

  private static func results(of pathText: Bytes, in stored: Bytes) throws -> [Bytes] {
    var work = JSONWork(unitsMax: 32 << 20)
    let (path, text) = (try JSONPath(pathText, &work), try JSONText(stored: stored, &work))
    let nodes = try text.select(path, &work)
    let value = try JSONText(parsing: Bytes(#"{"a":{"b":null},"c":[1]}"#.utf8), &work)
    var (list, layout) = (Bytes(), JSONText.Layout())
    (layout.indent, layout.newline) = ([0x20], [0x0A])
    try text.write(list: nodes, to: &list, &work)
    _ = try text.suitsRedis(&work)
    let edits = [
      try text.replacing(nodes, with: value, &work), try text.merging(value, into: nodes, &work),
      try text.adding(value, at: path, &work),
      path.isRoot ? nil : try text.removing(JSONText.outermost(nodes, &work), &work),
    ]
    return edits.compactMap { $0?.bytes } + [
      try layout.applied(to: list, &work), try text.rewritten(text.root, as: .numeric, &work),
    ]
  }
}
