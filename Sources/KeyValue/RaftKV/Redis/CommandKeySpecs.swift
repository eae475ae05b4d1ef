import RaftCore

/// The keys of one command, as COMMAND describes them. Cluster clients choose a node by them.
struct CommandKeySpecs {
  let info: CommandInfo

  private var keys: KeyPositions { info.keys }
  private var isSorting: Bool { info.name == "sort" || info.name == "sort_ro" }
  private var namesShardChannels: Bool { ["spublish", "ssubscribe", "sunsubscribe"].contains(info.name) }

  /// Whether only the words of a request tell where its keys are.
  var areMovable: Bool { keys.count != 0 || keys.optionsStart > 0 || isSorting }
  /// Whether a request may have no keys, as that for a script or a function.
  var areOptional: Bool { keys.count > 0 && info.categories.contains("scripting") }

  /// The keys at fixed positions. Shard channels count too, because they have slots.
  var fixed: (first: Int, last: Int, step: Int) {
    namesShardChannels ? (1, info.isConnection ? -1 : 1, 1) : (keys.first, keys.last, keys.step)
  }

  // MARK: - The keys of a request

  /// Returns the positions of the keys, each with the request's effect on it; none if the request miscounts them.
  func find(in request: Words) -> [(position: Int, effect: CommandKeySpecFlags)] {
    if keys.count > 0 {
      let count = NumberText.integer(request[keys.count]) ?? 0
      guard count > 0, count <= (request.count - keys.count + keys.countedStep - 2) / keys.countedStep else {
        return []
      }
    }
    let (first, others) = (info.effect(of: request), info.effects.others)
    let positions =
      Array(info.keyIndices(of: request)) + (info.name == "sort" ? Self.target(ofSort: request) : [])
    return positions.map { ($0, $0 == keys.first ? first : others) }
  }

  private static func target(ofSort request: Words) -> [Int] {
    var (index, target): (Int, [Int]) = (2, [])
    while index + 1 < request.count {
      let option = request.option(index)
      if option == "STORE" { target = [index + 1] }
      index += ["STORE", "BY", "GET"].contains(option) ? 2 : 1
    }
    return target
  }

  // MARK: - Key specifications

  /// The rules by which a client finds the keys itself. Each has flags, a start, and the way to go on from there.
  var specifications: [Reply] {
    let others = info.effects.others.rawValue
    var all = fixedSpecifications
    if keys.count > 0 {
      let counted = Self.rule(
        "keynum",
        ["keynumidx": .integer(0), "firstkey": .integer(1), "keystep": .integer(Int64(keys.countedStep))])
      all.append(Self.specification(others, Self.index(keys.count), counted))
    } else if keys == .behindStreams {
      // The shortest request ends with that word, a key and an ID.
      let start = Self.keyword("STREAMS", from: -info.arity - 3)
      all.append(Self.specification(others, start, Self.range(last: -1, share: 2)))
    } else if keys.optionsStart > 0 {
      all += ["STORE", "STOREDIST"].map {
        Self.specification(others, Self.keyword($0, from: keys.optionsStart), Self.range(last: 0))
      }
    } else if isSorting {
      let unknown = Self.rule("unknown", [:])
      let effects: [CommandKeySpecFlags] = info.isWrite ? [.reads, .replaces] : [.reads]
      all += effects.map { Self.specification($0.rawValue, unknown, unknown) }
    }
    return all
  }

  private var fixedSpecifications: [Reply] {
    let ((first, last, step), effects) = (fixed, info.effects)
    func span(_ flags: String, from start: Int, to end: Int) -> Reply {
      Self.specification(flags, Self.index(start), Self.range(last: end < 0 ? end : end - start, step: step))
    }
    guard first > 0 else { return [] }
    if namesShardChannels { return [span("not_key", from: first, to: last)] }
    if info.hasVariableEffect {
      return [span(CommandKeySpecFlags.exchanges.rawValue + " variable_flags", from: first, to: last)]
    }
    if first == last || effects.first == effects.others {
      return [span(effects.first.rawValue, from: first, to: last)]
    }
    return [
      span(effects.first.rawValue, from: first, to: first),
      span(effects.others.rawValue, from: first + 1, to: last),
    ]
  }

  static func flags(_ words: String) -> Reply {
    .set(words.split(separator: " ").map { .status(String($0)) })
  }

  private static func specification(_ words: String, _ start: Reply, _ rest: Reply) -> Reply {
    map(["flags": flags(words), "begin_search": start, "find_keys": rest])
  }

  private static func index(_ position: Int) -> Reply { rule("index", ["index": .integer(Int64(position))]) }

  private static func keyword(_ word: String, from position: Int) -> Reply {
    rule("keyword", ["keyword": .bulk(word), "startfrom": .integer(Int64(position))])
  }

  /// With a `share` of 2, only the first half of the range are keys.
  private static func range(last: Int, step: Int = 1, share: Int64 = 0) -> Reply {
    rule(
      "range", ["lastkey": .integer(Int64(last)), "keystep": .integer(Int64(step)), "limit": .integer(share)])
  }

  private static func rule(_ type: String, _ fields: KeyValuePairs<String, Reply>) -> Reply {
    map(["type": .bulk(type), "spec": map(fields)])
  }

  private static func map(_ fields: KeyValuePairs<String, Reply>) -> Reply {
    .map(fields.map { .init(.bulk($0.key), $0.value) })
  }
}
