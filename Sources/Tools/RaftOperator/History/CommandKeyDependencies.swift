import RaftCore
import RaftKVClient

/// The keys that a write may change, and those that decide what it does. In doubt, a key counts as both.
struct CommandKeyDependencies {
  typealias Key = KeyStateToRestore.NamespaceAndKey

  /// The keys that it depends on. An output is missing here only if the write has replaced it, whatever it held.
  private(set) var inputs: [Key] = []
  private(set) var outputs: [Key] = []
  /// Whether it also depends on keys that it doesn't name, as after KEYS or with the patterns of SORT.
  private(set) var readsUnnamedKeys = false

  /// Creates the dependencies of a write that names no key.
  init() {}

  /// Creates those of a write whose new values come from the past of the same keys.
  init(reverting keys: [Key]) { (inputs, outputs) = (keys, keys) }

  /// - Parameters:
  ///   - calls: A client's call, followed by those of its script.
  ///   - owned: The namespace that the client owns, if it does.
  init(of calls: ArraySlice<ExecutedCallsForUndo.Call>, byOwnerOf owned: Bytes?) {
    for call in calls { add(call, byOwnerOf: owned) }
    guard calls.first?.info?.isScript == true else { return }
    // A script may write only because of what it reads: it releases a lock if it finds its token there.
    outputs += inputs
    inputs = outputs
  }

  private mutating func add(_ call: ExecutedCallsForUndo.Call, byOwnerOf owned: Bytes?) {
    guard let info = call.info?.part(for: call.arguments) else { return }
    let words = call.arguments
    let keys = info.keyIndices(of: words).map { Key(namespace: call.namespace, name: words[$0]) }
    func key(_ key: Key, inDatabase number: Bytes) -> Key? {
      // An owner's namespace is its database 0, and its request for any other one can't have concerned that.
      (owned ?? NumberedDatabases.namespace(named: number, among: NumberedDatabases.countMax)).map {
        Key(namespace: $0, name: key.name)
      }
    }
    switch info.name {
    case "keys", "scan", "dbsize", "randomkey": readsUnnamedKeys = true
    case "sort", "sort_ro": addSort(call, of: keys)
    case "move": addBoth(keys + keys.compactMap { key($0, inDatabase: words[2]) })
    case "copy":
      let database = call.options(from: 3).dropLast().lastIndex(of: "DB").map { words[$0 + 4] }
      inputs += keys.prefix(1)
      addBoth([database.flatMap { key(keys[1], inDatabase: $0) } ?? keys[1]])
    case "rename" where call.reply != nil:
      inputs += keys.prefix(1)
      outputs += keys
    case let name where Self.replacesKeys(call, named: name): outputs += keys
    default:
      for (place, key) in keys.enumerated() {
        let effect = place == 0 ? info.effect(of: words) : info.effects.others
        if effect == .reads || effect == .inspects { inputs.append(key) } else { addBoth([key]) }
      }
    }
  }

  private mutating func addBoth(_ keys: [Key]) {
    inputs += keys
    outputs += keys
  }

  private mutating func addSort(_ call: ExecutedCallsForUndo.Call, of keys: [Key]) {
    inputs += keys
    for (place, option) in call.options(from: 2).dropLast().enumerated() {
      let next = call.arguments[place + 3]
      if option == "STORE" { addBoth([Key(namespace: call.namespace, name: next)]) }
      if option == "BY" || option == "GET", next.contains(UInt8(ascii: "*")) { readsUnnamedKeys = true }
    }
  }

  /// Whether a call has left its keys in a state that doesn't depend on their former one.
  private static func replacesKeys(_ call: ExecutedCallsForUndo.Call, named name: String) -> Bool {
    guard call.reply != nil else { return false }
    switch name {
    case "del", "unlink", "mset", "setex", "psetex": return true
    case "restore": return call.options(from: 4).contains("REPLACE")
    case "set", "msetex":
      let options = call.options(from: name == "set" ? 3 : 2 + 2 * (Int(call.arguments.option(1)) ?? 0))
      return options.isEmpty || options.count == 2 && ["EX", "PX", "EXAT", "PXAT"].contains(options[0])
    default: return false
    }
  }
}

// MARK: - JSON

extension CommandKeyDependencies {
  /// Returns the name and the keys of a JSON write; nil for any other command, and for one that its user may not run.
  static func ofJSON(_ command: KeyValueCommand, _ outcome: KeyValueOutcome) -> (name: String, keys: Self)? {
    let changes: [KeyChange]
    switch command {
    case .put(let namespace, let key, let value):
      changes = [KeyChange(namespace: namespace, key: key, action: .put(value, milliseconds: nil))]
    case .delete(let namespace, let key):
      changes = [KeyChange(namespace: namespace, key: key, action: .delete)]
    case .change(let list): changes = list
    default: return nil
    }
    var (usage, isMade) = (Self(), true)
    if case .refused(let refusal) = outcome {
      guard refusal.reason != .forbidden, refusal.reason != .loginRequired else { return nil }
      isMade = false
    }
    for change in changes {
      let key = Key(namespace: change.namespace, name: change.key)
      // A client that names the right version has read the key, and has chosen to replace just that state.
      let isSwap = changes.count == 1 && change.condition.value == nil && !change.condition.isAbsent
      var isReplaced = isMade && (change.condition.isNone || isSwap)
      if case .add = change.action { isReplaced = false }
      if case .edit = change.action { isReplaced = false }
      usage.outputs.append(key)
      if !isReplaced { usage.inputs.append(key) }
    }
    // If one condition fails, the other keys keep their former values.
    if !usage.inputs.isEmpty { usage.inputs = usage.outputs }
    return (changes.allSatisfy { $0.action == .delete } ? "delete" : "put", usage)
  }
}
