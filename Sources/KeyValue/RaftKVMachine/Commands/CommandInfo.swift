import RaftCore
import RaftStateMachine
import Synchronization

/// The definition of a command, with its properties and implementation.
@usableFromInline package final class CommandInfo: Sendable {
  /// The name in lowercase. The name of a subcommand includes its parent, as in `object|encoding`.
  package let name: String
  /// A small number that no other command has, for tables and sets of bits. It may differ between processes.
  package let number = CommandInfo.count.wrappingAdd(1, ordering: .relaxed).oldValue
  /// The number of arguments, including the name. A negative value is the negated minimum.
  @usableFromInline package let arity: Int
  /// Whether the command takes options only with ``Rules/hasMemberOptions``.
  private let hadFixedArity: Bool
  /// The lowest ``FeatureLevel`` at which the log may contain the command.
  package let level: UInt8
  /// The flags, from which COMMAND derives those that clients see.
  package let flags: [String]
  /// The categories for rules of users, without the `@`.
  package let categories: [String]
  /// Whether clients may send the command before they log in.
  package let needsNoLogin: Bool
  package let keys: KeyPositions
  /// Whether the command may change data.
  @usableFromInline package let isWrite: Bool
  /// Whether the command waits if there is nothing to take.
  package let isBlocking: Bool
  /// Whether scripts may call the command.
  let isScriptable: Bool
  /// Whether the command may make the data grow.
  let mayGrowData: Bool
  /// Whether it runs a script or a function. Only running it shows whether it adds data.
  package let isScript: Bool
  /// Whether it may be in one request group with the commands of other clients. It never waits, and names its keys. If it is a
  /// write, it takes little time.
  package let mayShareGroup: Bool
  /// Whether it only inspects keys. As in Redis, that doesn't save them from eviction.
  let isInspecting: Bool
  /// Whether its reply, or that of a subcommand, comes from what only one node knows, which the log doesn't show it.
  package let readsNodeState: Bool
  let replyLength: ReplyLengthEstimate
  /// Whether it may write far more than its request holds, for example by copying a long value.
  package let mayAmplify: Bool
  /// Whether it takes a single element from a queue, unless it is given a count.
  let isPop: Bool
  /// The access that a user needs to its first key, and to the others.
  let access: (first: User.KeyAccess, others: User.KeyAccess)
  let formerAccess: (first: User.KeyAccess, others: User.KeyAccess)
  /// The further things in a request that a user needs the permissions for.
  let reach: UserPermissions.ImplicitAccess
  /// The state that it touches; nil if that isn't declared.
  package let touchedState: TouchedState?
  /// Whether the connection layer runs the command.
  package let isConnection: Bool
  /// The subcommands, selected by the first argument. The last one is HELP.
  @usableFromInline package let subcommands: [CommandInfo]
  /// The implementation, if the command works on data.
  let body: Body?
  /// The check for commands that can create a long string with a short request. `limit` is the maximum size
  /// in bytes.
  package let lengthFault: LengthCheck?

  private static let count = Atomic(0)
  private static let inspecting = [
    "exists", "type", "ttl", "pttl", "expiretime", "pexpiretime", "object", "memory", "scan", "randomkey",
  ]

  /// The frequent writes whose changes stay in proportion to their requests.
  private static let proportional: Set = [
    "decr", "decrby", "del", "hdel", "hincrby", "hmset", "hset", "incr", "incrby", "lpush", "mset", "psetex",
    "publish", "rpush", "sadd", "set", "setex", "setnx", "srem", "unlink", "xack", "xadd", "zadd", "zincrby",
    "zrem",
  ]

  typealias Body = @Sendable (CommandCall, inout Keyspace) throws(CommandError) -> Reply
  package typealias LengthCheck = @Sendable (_ request: Words, _ limit: Int) -> CommandError?

  init(
    _ name: String, _ arity: Int, _ flags: String, keys: KeyPositions = .none, isConnection: Bool = false,
    hadFixedArity: Bool = false, subcommands: [CommandInfo] = [], lengthFault: LengthCheck? = nil,
    run body: Body? = nil
  ) {
    self.name = name
    self.arity = arity
    self.hadFixedArity = hadFixedArity
    let words = flags.split(separator: " ").map(String.init)
    self.flags = words.filter { !$0.hasPrefix("@") }
    level = FeatureLevel.ofCommand(name)
    needsNoLogin = words.contains("no_auth")
    isWrite =
      self.flags.contains("write") || self.flags.contains("may_replicate")
      // Only the subcommands have flags, not the command itself.
      || words.contains("@logged")
    isBlocking = self.flags.contains("blocking")
    isScriptable = !self.flags.contains("noscript")
    mayGrowData = self.flags.contains("denyoom")
    isScript = name == "eval" || name == "evalsha" || name == "fcall"
    // Redis calls some commands slow only because of rare options, or of long values.
    let isShort = words.contains("fast") || ["set", "setex", "psetex", "del"].contains(name)
    mayShareGroup =
      keys.first > 0 && !isConnection && !isBlocking && subcommands.isEmpty && (isShort || !isWrite)
    isInspecting = Self.inspecting.contains(name)
    readsNodeState = ["object", "object|freq", "object|idletime"].contains(name)
    replyLength = ReplyLengthEstimate(of: name)
    mayAmplify = isWrite && !Self.proportional.contains(name)
    isPop = ["lpop", "rpop", "zpopmin", "zpopmax"].contains { name == $0 || name == "b" + $0 }
    let effects = CommandKeySpecFlags.of(name, isWrite: isWrite)
    access = (effects.first.access, effects.others.access)
    formerAccess = User.KeyAccess.formerlyNeeded(by: name, isWrite: isWrite)
    reach = UserPermissions.ImplicitAccess(of: name)
    touchedState = TouchedState(of: name, hasKeys: keys != .none)
    self.keys = keys
    self.isConnection = isConnection
    self.subcommands =
      subcommands.isEmpty ? [] : subcommands + [SubcommandHelp.definition(for: name, beside: subcommands)]
    self.body = subcommands.isEmpty ? body : body.map { SubcommandHelp.added(to: $0) }
    self.lengthFault = lengthFault
    categories = CommandCategory.names(of: words)
  }

  /// Returns the subcommand in a request, or the command itself if the subcommand doesn't exist.
  @inlinable package func part(for request: Words) -> CommandInfo {
    subcommands.isEmpty ? self : subcommand(in: request)
  }

  @usableFromInline func subcommand(in request: Words) -> CommandInfo {
    guard request.count > 1 else { return self }
    let word = request[1].keyword.lowercased()
    return subcommands.first { $0.name.utf8.dropFirst(name.utf8.count + 1).elementsEqual(word.utf8) } ?? self
  }

  /// Whether the command accepts this number of arguments, including the name.
  @inlinable package func accepts(argumentCount: Int) -> Bool {
    arity >= 0 ? argumentCount == arity : argumentCount >= -arity
  }

  /// Whether the command accepts this number of arguments in a log entry.
  @inline(__always)
  func accepts(argumentCount: Int, by rules: Rules) -> Bool {
    hadFixedArity && !rules.hasMemberOptions ? argumentCount == -arity : accepts(argumentCount: argumentCount)
  }

  /// Returns the positions of the keys in a request. All lie inside it, even if it has too few arguments: scripts and
  /// imports ask before any check of the arity.
  package func keyIndices(of request: Words) -> KeyIndices {
    keys.optionsStart == 0 && keys.count == 0 ? keyIndices(argumentCount: request.count) : search(request)
  }

  /// Does the same for a request whose words say where its keys are.
  private func search(_ request: Words) -> KeyIndices {
    let lone = keys.first < request.count ? keys.first : 0
    if keys.optionsStart > 0 {
      var (word, target) = (keys.optionsStart, 0)
      while word + 1 < request.count {
        let isStoring = ["STORE", "STOREDIST"].contains(request.option(word))
        if isStoring { target = word + 1 }
        word += isStoring ? 2 : 1
      }
      return KeyIndices(lone: lone, position: max(target, 1), last: target, step: 1)
    }
    if keys.count < 0 {
      // The keys follow that word, and then the same number of IDs.
      var word = 1
      while word < request.count {
        if request.has("STREAMS", at: word) { break }
        // A group or a consumer may have that word as its name.
        word += request.has("GROUP", at: word) ? 3 : 1
      }
      let first = min(word, request.count) + 1
      return KeyIndices(lone: 0, position: first, last: first + (request.count - first) / 2 - 1, step: 1)
    }
    let count = request.count > keys.count ? request.integer(keys.count) ?? 0 : 0
    let words = Int(min(max(count, 0), Int64(request.count))) * keys.countedStep
    let last = keys.count + min(words, max(request.count - keys.count - 1, 0))
    return KeyIndices(lone: lone, position: keys.count + 1, last: last, step: keys.countedStep)
  }

  /// Returns the positions of the keys for a number of arguments, unless the request itself contains the
  /// number of keys.
  package func keyIndices(argumentCount: Int) -> KeyIndices {
    guard keys.first > 0 else { return KeyIndices(lone: 0, position: 1, last: 0, step: 1) }
    let last = keys.last < 0 ? argumentCount + keys.last : min(keys.last, argumentCount - 1)
    return KeyIndices(lone: 0, position: keys.first, last: last, step: keys.step)
  }
}

/// The positions of the keys in a request, in order.
@usableFromInline package struct KeyIndices: Sequence, IteratorProtocol {
  /// The position of a single key before the others; 0 if there is none.
  @usableFromInline var lone: Int
  @usableFromInline var position: Int
  @usableFromInline let last: Int
  @usableFromInline let step: Int

  /// Returns the next position.
  @inlinable package mutating func next() -> Int? {
    if lone > 0 {
      defer { lone = 0 }
      return lone
    }
    guard position <= last else { return nil }
    defer { position += step }
    return position
  }
}

/// The rule for the positions of a command's keys.
package struct KeyPositions: Hashable, Sendable {
  /// The position of the first key; 0 if there is none.
  package var first = 0
  /// The position of the last key. A negative value counts from the end, where -1 is the last argument.
  package var last = 0
  /// The distance between two keys.
  package var step = 0
  /// The position of the argument with the number of keys, which follow it. The value is 0 if there is none,
  /// and -1 if the keys follow the word `STREAMS`.
  package var count = 0
  /// The distance between two of those keys.
  package var countedStep = 1
  /// The position of the first option, if the option `STORE` or `STOREDIST` names another key; otherwise 0.
  package var optionsStart = 0

  static let none = Self()
  static let counted = Self(count: 2)
  package static let behindStreams = Self(count: -1)
  static let countedFirst = Self(count: 1)
  /// A number of keys, each followed by its value.
  static let countedPairs = Self(count: 1, countedStep: 2)
  /// A single key, followed by a number of keys.
  static let targetAndCounted = Self(first: 1, last: 1, step: 1, count: 2)
  static let one = Self(first: 1, last: 1, step: 1)
  package static let two = Self(first: 1, last: 2, step: 1)
  static let all = Self(first: 1, last: -1, step: 1)
  /// Alternating keys and values.
  static let beforeValues = Self(first: 1, last: -1, step: 2)
}
