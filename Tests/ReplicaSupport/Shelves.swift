import RaftReplica

/// The model of a table: an array that is sorted by key.
struct SortedRows<Key: Comparable & Sendable, Row: Equatable & Sendable>: Equatable, Sendable {
  struct Pair: Equatable {
    let key: Key
    let row: Row
  }

  var pairs: [Pair] = []

  init() {}
  init(_ rows: some Sequence<(key: Key, value: Row)>) {
    pairs = rows.map { Pair(key: $0.key, row: $0.value) }
  }

  private func position(of key: Key) -> Int {
    var (lower, upper) = (0, pairs.count)
    while lower < upper {
      let middle = (lower + upper) / 2
      if pairs[middle].key < key { lower = middle + 1 } else { upper = middle }
    }
    return lower
  }

  subscript(key: Key) -> Row? {
    get { pairs[position(of: key)...].first.flatMap { $0.key == key ? $0.row : nil } }
    set {
      let start = position(of: key)
      pairs.replaceSubrange(
        start..<start + (self[key] == nil ? 0 : 1), with: newValue.map { [Pair(key: key, row: $0)] } ?? [])
    }
  }

  func filter(_ isIncluded: (Key) -> Bool) -> Self {
    var part = self
    part.pairs.removeAll { !isIncluded($0.key) }
    return part
  }
}

/// What the steps of ``Shelves`` need from a table and from its model.
protocol Shelf {
  init()
  var count: Int { get }
  subscript(key: Int) -> String? { get set }
  /// Returns the first few keys from one on.
  func keys(from lower: Int?) -> [Int]
  /// Returns the last few keys of a range, in descending order.
  func lastKeys(from lower: Int?, to upper: Int?) -> [Int]
}

extension Table<Int, String>: Shelf {
  func keys(from lower: Int?) -> [Int] { rows(from: lower).prefix(5).map(\.key) }

  func lastKeys(from lower: Int?, to upper: Int?) -> [Int] {
    rows(from: lower, to: upper).reversed().prefix(12).map(\.key)
  }
}

extension SortedRows<Int, String>: Shelf {
  var count: Int { pairs.count }
  func keys(from lower: Int?) -> [Int] { pairs.drop { $0.key < lower ?? .min }.prefix(5).map(\.key) }

  func lastKeys(from lower: Int?, to upper: Int?) -> [Int] {
    filter { $0 >= lower ?? .min && $0 < upper ?? .max }.pairs.suffix(12).reversed().map(\.key)
  }
}

/// A machine whose one command does anything to two tables, and may then throw.
struct Shelves: TypedStateMachine {
  struct Room: Codable {
    var isOpen = true
    var shelf = Table<Int, String>()
  }

  static let commands: [any TypedCommand<Shelves>.Type] = [Edit.self]
  var edits = 0
  var shelf: Table<Int, String> = [7: "initial"]
  var room = Room()

  /// The same state in sorted arrays.
  struct Model: Equatable {
    var edits: Int
    var shelves: [SortedRows<Int, String>]
    /// The numbers of rows, which a table keeps apart from them.
    var counts: [Int]

    init(_ state: Shelves) {
      (edits, shelves) = (state.edits, [SortedRows(state.shelf), SortedRows(state.room.shelf)])
      counts = [state.shelf.count, state.room.shelf.count]
    }

    mutating func apply(_ edit: Edit) -> Result<String, Undone> {
      edits += 1
      var (one, other) = (shelves[0], shelves[1])
      let seen = edit.run(on: &one, &other)
      guard !edit.isUndone else { return .failure(Undone(seen: seen)) }
      (shelves, counts) = ([one, other], [one.count, other.count])
      return .success(seen)
    }
  }

  struct Undone: Error, Codable, Equatable { var seen: String }

  struct Edit: TypedCommand {
    struct Step: Codable { var kind: Int, key: Int, isInRoom: Bool }

    static let name = "edit"
    var steps: [Step]
    var isUndone: Bool

    init(using random: inout RandomSource) {
      steps = (0...random.next() % 4).map { _ in
        Step(
          kind: Int(random.next() % 200), key: Int(random.next() % 300) - 150,
          isInRoom: random.next() % 2 == 0)
      }
      isUndone = random.next() % 4 == 0
    }

    func apply(to state: inout Shelves, at context: ApplyContext) throws(Undone) -> String {
      state.edits += 1
      let seen = run(on: &state.shelf, &state.room.shelf)
      guard !isUndone else { throw Undone(seen: seen) }
      return seen
    }

    func run<Rows: Shelf>(on one: inout Rows, _ other: inout Rows) -> String {
      steps.map { $0.isInRoom ? Self.run($0, on: &other, &one) : Self.run($0, on: &one, &other) }.joined()
    }

    private static func run<Rows: Shelf>(_ step: Step, on rows: inout Rows, _ other: inout Rows) -> String {
      let key = step.key
      switch step.kind {
      case 0: rows = Rows()
      case 1: rows = other
      case 2: swap(&rows, &other)
      case ..<15: for key in key..<key + 40 { rows[key] = "run \(step.kind)" }
      case ..<22: for key in key..<key + 40 { rows[key] = nil }
      case ..<50: if let first = rows.keys(from: nil).first { other[first] = rows[first].take() }
      case ..<90: rows[key] = nil
      case ..<130: rows[key]?.append("+")
      default: rows[key] = "row \(step.kind)"
      }
      let last =
        step.kind % 2 == 0 ? rows.lastKeys(from: key - 30, to: key) : rows.lastKeys(from: nil, to: nil)
      return "\(rows.count) \(rows[key] ?? "-") \(rows.keys(from: key)) \(rows.keys(from: nil)) \(last);"
    }
  }
}
