import RaftCore

/// COMMAND DOCS, from which redis-cli takes its help and its hints.
enum CommandDocs {
  static func reply(for names: [Bytes]) -> Reply {
    let found = (names.isEmpty ? CommandTable.all.map(\.name) : names.map(\.lowered)).compactMap {
      entries[$0]
    }
    return CommandIntrospection.areTooLong(found.map(\.value))
      ? .error(ReplySizeLimit.tooLong.text) : .map(found)
  }

  private static let entries: [String: Reply.Pair] = {
    var (entries, group): ([String: Reply.Pair], Substring) = ([:], "")
    for line in CommandSynopses.text.split(separator: "\n") {
      let halves = line.split(separator: ":", maxSplits: 1)
      guard halves.count == 2 else {
        group = line
        continue
      }
      let names = halves[0].prefix { $0 != " " }
      for name in names.split(separator: ",").map(String.init) {
        let parts = CommandTable.find(Bytes(name.utf8))?.subcommands ?? []
        for part in parts {
          entries[part.name] = SubcommandHelp.synopsis(of: part).map {
            entry(part.name, $0.syntax, $0.summary, in: group)
          }
        }
        let described = parts.compactMap { entries[$0.name] }
        entries[name] = entry(
          name, halves[0].dropFirst(names.count), halves[1].dropFirst(), in: group, parts: described)
      }
    }
    return entries
  }()

  private static func entry(
    _ name: String, _ syntax: Substring, _ summary: Substring, in group: Substring, parts: [Reply.Pair] = []
  ) -> Reply.Pair {
    var (syntax, fields) = (syntax, [field("summary", summary + "."), field("group", group)])
    let arguments = sequence(&syntax).map(\.reply)
    if !arguments.isEmpty { fields.append(.init(.bulk("arguments"), .array(arguments))) }
    if !parts.isEmpty { fields.append(.init(.bulk("subcommands"), .map(parts))) }
    return .init(.bulk(name), .map(fields))
  }

  private static let keyNames: [Substring] = ["key", "newkey", "source", "destination"]

  private static func field(_ name: String, _ text: Substring) -> Reply.Pair {
    .init(.bulk(name), .bulk(String(text)))
  }

  private struct Argument {
    var name: Substring
    var type: Substring
    var token: Substring?
    var flags: [String] = []
    var parts: [Argument] = []

    var reply: Reply {
      var fields = [field("name", name), field("type", type)]
      if let token { fields.append(field("token", token)) }
      if !flags.isEmpty { fields.append(.init(.bulk("flags"), .set(flags.map { .status($0) }))) }
      if !parts.isEmpty { fields.append(.init(.bulk("arguments"), .array(parts.map(\.reply)))) }
      return .map(fields)
    }
  }

  /// Reads arguments up to the end of their alternative.
  private static func sequence(_ text: inout Substring) -> [Argument] {
    var all: [Argument] = []
    while let first = text.first, !"|])".contains(first) {
      let word = text.prefix { !" |[]()+".contains($0) }
      text = text.dropFirst(max(word.count, 1))
      switch first {
      case " ": break
      case "+": all[all.count - 1].flags.append("multiple")
      case "[", "(":
        var choices: [Argument] = []
        repeat { choices.append(joined(sequence(&text), as: "block")) } while text.popFirst() == "|"
        all.append(joined(choices, as: "oneof"))
        if first == "[" { all[all.count - 1].flags.append("optional") }
      case "a"..."z": all.append(Argument(name: word, type: keyNames.contains(word) ? "key" : "string"))
      default: all.append(Argument(name: word.lowercased()[...], type: "pure-token", token: word))
      }
    }
    return all
  }

  private static func joined(_ parts: [Argument], as type: Substring) -> Argument {
    parts.count == 1 ? parts[0] : Argument(name: parts[0].name + "-" + type, type: type, parts: parts)
  }
}
