import RaftCore

/// The commands for bloom filters.
enum BloomFilterCommands {
  static let all: [CommandInfo] = [
    CommandInfo("bf.reserve", -4, "write denyoom", keys: .one, run: reserve),
    CommandInfo(
      "bf.add", 3, "write denyoom", keys: .one,
      run: { call, store throws(CommandError) in try add(call, &store)[0] }),
    CommandInfo(
      "bf.madd", -3, "write denyoom", keys: .one,
      run: { call, store throws(CommandError) in .array(try add(call, &store)) }),
    CommandInfo(
      "bf.exists", 3, "readonly fast", keys: .one,
      run: { call, store throws(CommandError) in try contains(call, &store)[0] }),
    CommandInfo(
      "bf.mexists", -3, "readonly fast", keys: .one,
      run: { call, store throws(CommandError) in .array(try contains(call, &store)) }),
    CommandInfo("bf.info", -2, "readonly fast", keys: .one, run: info),
    CommandInfo("bf.insert", -4, "write denyoom", keys: .one, run: insert),
    CommandInfo(
      "bf.card", 2, "readonly fast", keys: .one,
      run: { call, store throws(CommandError) in
        .integer(Int64(clamping: try filter(call, &store)?.count ?? 0))
      }),
  ]

  /// The properties of the filter that is created when an element is added to a missing key.
  private struct FilterParameters {
    var errorRate = 0.01
    var capacity: UInt64 = 100
    var expansion: UInt64? = BloomFilter.defaultExpansion

    /// The bytes of an empty filter; nil if it would be too large.
    var bytes: Bytes? { BloomFilter(errorRate: errorRate, capacity: capacity, expansion: expansion)?.bytes }
  }

  private static let usual = FilterParameters().bytes
  private static let expansions: ClosedRange<Int64> = 0...32_768

  /// Returns the filter of the command's key. An absent key gets the bytes of `new`, if there are any.
  private static func filter(
    _ call: CommandCall, or new: @autoclosure () -> Bytes? = nil, _ store: inout Keyspace
  )
    throws(CommandError)
    -> ScalableBloomFilter<EditableStringValue>?
  {
    let draft = try EditableStringValue(call.key, in: call.namespace, &store)
    if let header = draft.header {
      guard header.kind == .bloomFilter else { throw .wrongType }
    } else {
      guard let bytes = new() else { return nil }
      draft.write(bytes[...], at: 0)
    }
    let filter = ScalableBloomFilter(draft)
    try draft.chargeForPages(&store)
    guard let filter else { throw damagedFilter }
    return filter
  }

  private static var damagedFilter: CommandError {
    CommandError("ERR the filter is damaged: delete the key, and add the elements again")
  }

  private static func contains(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> [Reply] {
    let elements = call.arguments.dropFirst(2)
    guard let filter = try filter(call, &store) else { return elements.map { _ in .integer(0) } }
    var replies: [Reply] = []
    for element in elements {
      try store.meter.charge(filter.work(for: element))
      replies.append(.integer(filter.contains(element) ? 1 : 0))
      try filter.bytes.chargeForPages(&store)
    }
    return replies
  }

  // MARK: - Creating

  private static func reserve(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let (errorRate, capacity) = (try errorRate(call, at: 2), try capacity(call))
    let expansion = try expansion(call)
    guard try filter(call, &store) == nil else { throw CommandError("ERR item exists") }
    guard
      let filter = BloomFilter(
        errorRate: errorRate, capacity: capacity, expansion: expansion, smallestRate: smallestRate(call))
    else { throw CommandError("ERR could not create filter") }
    try store.set(.bloomFilter, filter.bytes, expiry: nil, namespace: call.namespace, key: call.key)
    return .ok
  }

  /// Returns the minimum error rate of a part. It is never 0, which would take an endless number of bits.
  private static func smallestRate(_ call: CommandCall) -> Double {
    call.rules.limitsErrorRates ? BloomFilter.smallestErrorRate : .leastNonzeroMagnitude
  }

  private static func errorRate(_ call: CommandCall, at index: Int) throws(CommandError) -> Double {
    // Words such as `nan` are not valid error rates, although `Double` accepts them.
    guard let text = String(validating: call[index], as: UTF8.self), let last = call[index].last,
      last == UInt8(ascii: ".") || NumberText.digit(last) != nil, let rate = Double(text)
    else { throw CommandError("ERR bad error rate") }
    guard rate > 0, rate < 1 else { throw CommandError("ERR (0 < error rate range < 1)") }
    guard rate >= smallestRate(call) else {
      throw CommandError("ERR the error rate is too small: 1e-19 is the least")
    }
    return rate
  }

  private static func capacity(_ call: CommandCall) throws(CommandError) -> UInt64 {
    guard let capacity = NumberText.integer(call[3]) else { throw CommandError("ERR bad capacity") }
    guard capacity > 0 else { throw CommandError("ERR (capacity should be larger than 0)") }
    return UInt64(capacity)
  }

  /// Reads the growth factor of the filter's parts. Returns nil if there should be only one part.
  private static func expansion(_ call: CommandCall) throws(CommandError) -> UInt64? {
    let words = (4..<max(call.count, 4)).map { call.option($0) }
    let isFixed = words.contains("NONSCALING")
    guard let index = words.firstIndex(of: "EXPANSION") else {
      return isFixed ? nil : BloomFilter.defaultExpansion
    }
    guard index + 1 < words.count else { throw CommandError("ERR no expansion") }
    guard let number = NumberText.integer(call[index + 5]), expansions.contains(number) else {
      throw CommandError("ERR bad expansion")
    }
    guard number > 0 else { return nil }
    guard !isFixed else { throw CommandError("Nonscaling filters cannot expand") }
    return UInt64(number)
  }

  // MARK: - Adding

  private static func insert(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    var (shape, creates, grows, index) = (FilterParameters(), true, true, 2)
    while index < call.count, case let word = call.option(index), word != "ITEMS" {
      index += 1
      switch word {
      case "NOCREATE": creates = false
      case "NONSCALING": grows = false
      case "ERROR", "CAPACITY", "EXPANSION":
        guard index < call.count else { throw call.wrongArity }
        try read(word, at: index, of: call, into: &shape)
        index += 1
      default: throw CommandError("Unknown argument received")
      }
    }
    guard index + 1 < call.count else { throw call.wrongArity }
    if !grows { shape.expansion = nil }
    guard var filter = try filter(call, or: creates ? shape.bytes : nil, &store) else {
      throw CommandError(creates ? "ERR could not create filter" : "ERR not found")
    }
    return .array(try add(call, from: index + 1, to: &filter, &store))
  }

  /// Reads the value of an option of BF.INSERT.
  private static func read(
    _ option: String, at index: Int, of call: CommandCall, into shape: inout FilterParameters
  )
    throws(CommandError)
  {
    switch option {
    case "ERROR":
      guard let rate = try? errorRate(call, at: index) else { throw CommandError("Bad error rate") }
      shape.errorRate = rate
    case "CAPACITY":
      guard let number = call.arguments.integer(index), number > 0 else { throw CommandError("Bad capacity") }
      shape.capacity = UInt64(number)
    default:
      guard let number = call.arguments.integer(index), expansions.contains(number) else {
        throw CommandError("Bad expansion")
      }
      shape.expansion = number > 0 ? UInt64(number) : nil
    }
  }

  private static func add(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> [Reply] {
    guard var filter = try filter(call, or: usual, &store) else { throw damagedFilter }
    return try add(call, from: 2, to: &filter, &store)
  }

  /// Adds the arguments from an index on, until one of them fails.
  private static func add(
    _ call: CommandCall, from first: Int, to filter: inout ScalableBloomFilter<EditableStringValue>,
    _ store: inout Keyspace
  ) throws(CommandError) -> [Reply] {
    var replies: [Reply] = []
    var isChanged = false
    elements: for element in call.arguments.dropFirst(first) {
      try store.meter.charge(filter.work(for: element))
      let insertion = filter.insert(element, smallestRate: smallestRate(call))
      try filter.bytes.chargeForPages(&store)
      switch insertion {
      case .inserted:
        isChanged = true
        replies.append(.integer(1))
      case .present: replies.append(.integer(0))
      case .full:
        replies.append(.error("ERR non scaling filter is full"))
        break elements
      case .tooLarge:
        replies.append(.error("ERR problem inserting into filter"))
        break elements
      }
    }
    if isChanged { try filter.bytes.save(as: .bloomFilter, call.key, in: call.namespace, &store) }
    return replies
  }

  // MARK: - Describing

  private static func info(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    guard call.count <= 3 else { throw call.wrongArity }
    guard let filter = try filter(call, &store) else { throw CommandError("ERR not found") }
    let facts: [(word: String, name: String, value: Reply)] = [
      ("CAPACITY", "Capacity", .integer(Int64(clamping: filter.capacity))),
      ("SIZE", "Size", .integer(Int64(filter.length))),
      ("FILTERS", "Number of filters", .integer(Int64(filter.partCount))),
      ("ITEMS", "Number of items inserted", .integer(Int64(clamping: filter.count))),
      ("EXPANSION", "Expansion rate", filter.expansion.map { .integer(Int64($0)) } ?? .null),
    ]
    guard call.count == 3 else { return .map(facts.map { Reply.Pair(.status($0.name), $0.value) }) }
    let word = call.option(2)
    guard let fact = facts.first(where: { $0.word == word }) else {
      throw CommandError("Invalid information value")
    }
    return .array([fact.value])
  }
}
