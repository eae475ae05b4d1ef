import RaftTestCluster
import RaftTestSupport
import Testing

@testable import RaftReplicaSupport

/// The first version of a shop, which never sells its last item.
private struct First: TypedStateMachine {
  static let commands: [any TypedCommand<First>.Type] = [Place.self, Wrap.self]
  var stock = 3
  var revenue = 0
  var orders: [Order] = []

  struct Order: Codable { var customer: Int }

  struct Place: TypedCommand {
    static let name = "place"
    var customer: Int

    func apply(to shop: inout First, at context: ApplyContext) throws(SoldOut) -> Int {
      guard shop.stock > 1 else { throw SoldOut() }
      shop.stock -= 1
      shop.orders.append(Order(customer: customer))
      return shop.orders.count
    }
  }

  struct Wrap: TypedCommand {
    static let name = "wrap"
    func apply(to shop: inout First, at context: ApplyContext) { shop.revenue += 2 }
  }
}

private struct SoldOut: Error, Codable {}

private protocol Flaw: SendableMetatype {}
private enum NoFlaw: Flaw {}
private enum FixWithoutVersion: Flaw {}
private enum PriceWithoutVersion: Flaw {}
private enum HiddenField: Flaw {}
private enum NewDefault: Flaw {}
private enum RenamedCommand: Flaw {}

/// The second version. It fixes that bug, changes a price, and adds a field and a command.
private struct Second<Planted: Flaw>: TypedStateMachine {
  static var version: Int { 2 }
  static var commands: [any TypedCommand<Self>.Type] { [Place.self, Wrap.self, Restock.self] }
  var stock = 3
  var revenue = 0
  var orders: [Order] = []

  struct Order: Codable {
    var customer: Int
    var note: String?
    var isOpen: Bool? = Planted.self == NewDefault.self ? true : nil
  }

  struct Place: TypedCommand {
    static var name: String { "place" }
    var customer: Int
    var note: String?

    func apply(to shop: inout Second, at context: ApplyContext) throws(SoldOut) -> Int {
      let isFixed = context.machineVersion >= 2 || Planted.self == FixWithoutVersion.self
      guard shop.stock > (isFixed ? 0 : 1) else { throw SoldOut() }
      shop.stock -= 1
      shop.orders.append(Order(customer: customer, note: note))
      return shop.orders.count
    }
  }

  /// It is stored as a dictionary, so its field has no name that a member could announce.
  struct Wrap: TypedCommand {
    static var name: String { Planted.self == RenamedCommand.self ? "giftWrap" : "wrap" }
    var color: String?

    var minimumMachineVersion: Int { color == nil || Planted.self == HiddenField.self ? 1 : 2 }

    init(color: String?) { self.color = color }
    init(from decoder: any Decoder) throws { color = try [String: String](from: decoder)["color"] }
    func encode(to encoder: any Encoder) throws {
      try (color.map { ["color": $0] } ?? [:]).encode(to: encoder)
    }

    func apply(to shop: inout Second, at context: ApplyContext) {
      shop.revenue += context.machineVersion >= 2 || Planted.self == PriceWithoutVersion.self ? 3 : 2
    }
  }

  struct Restock: TypedCommand {
    static var name: String { "restock" }
    static var version: Int { 2 }
    func apply(to shop: inout Second, at context: ApplyContext) { shop.stock += 10 }
  }
}

/// A second version that has renamed a field of its state.
private struct RenamedField: TypedStateMachine {
  static let commands: [any TypedCommand<RenamedField>.Type] = [Wrap.self]
  var takings = 0

  struct Wrap: TypedCommand {
    static let name = "wrap"
    func apply(to shop: inout RenamedField, at context: ApplyContext) { shop.takings += 2 }
  }
}

@Suite("The test cluster's search during an upgrade")
struct UpgradeSearchTests {
  /// Sends the requests of both versions. Unless it `waits`, it takes for granted that all members know the new field.
  private static func search<Planted: Flaw>(
    _: Planted.Type, waits: Bool = true, seeds: ClosedRange<UInt64> = 1...50
  )
    async throws
  {
    typealias Shop = Second<Planted>
    try await TestCluster.search(Shop(), upgradingFrom: First(), seeds: seeds) { cluster in
      @Sendable func place(_ customer: Int, note: String? = nil) async throws -> Int? {
        while true {
          do {
            let command = Shop.Place(customer: customer, note: note)
            return try await cluster.withRetries {
              try await $0.propose(command, idempotencyKey: "\(customer)")
            }
          } catch is SoldOut {
            return nil
          } catch is UnsupportedCommandError where waits {
            try await cluster.advance(by: .milliseconds(300))
          }
        }
      }
      async let noted = place(100, note: "gift")
      async let colored: Void = cluster.withRetries { try await $0.propose(Shop.Wrap(color: "red")) }
      var replies: [Int?] = []
      for customer in 0..<4 {
        replies.append(try await place(customer))
        try await cluster.withRetries { try await $0.propose(First.Wrap()) }
        let customers = try await cluster.withRetries { try await $0.read { $0.orders.map(\.customer) } }
        try #require(customers.firstIndex(of: customer).map { $0 + 1 } == replies[customer])
      }
      try await cluster.withRetries { try await $0.propose(Shop.Restock(), idempotencyKey: "restock") }
      _ = try await (noted, colored)
      try await cluster.settle()
      try await cluster[0].propose(Shop.Place(customer: 101, note: "last"))
      for customer in 0..<4 { try #require(try await place(customer) == replies[customer]) }
      for index in cluster.indices {
        try #require(try await cluster[index].new?.read { $0.orders.last?.note } == "last")
      }
    }
  }

  enum Mistake: String, CaseIterable {
    case fixWithoutVersion = "a reply has changed"
    case fieldSentTooEarly = "the command uses 'place.note'"
    case hiddenField = "has read it as"
    case priceWithoutVersion = "the states differ first at 'revenue'"
    case newDefault = "the states differ first at 'orders.0.isOpen'"
    case renamedCommand = "no command with the name 'wrap'"
    case renamedField = "'takings' is missing"

    func search(seeds: ClosedRange<UInt64>) async throws {
      switch self {
      case .fixWithoutVersion: try await UpgradeSearchTests.search(FixWithoutVersion.self, seeds: seeds)
      case .fieldSentTooEarly: try await UpgradeSearchTests.search(NoFlaw.self, waits: false, seeds: seeds)
      case .hiddenField: try await UpgradeSearchTests.search(HiddenField.self, seeds: seeds)
      case .priceWithoutVersion: try await UpgradeSearchTests.search(PriceWithoutVersion.self, seeds: seeds)
      case .newDefault: try await UpgradeSearchTests.search(NewDefault.self, seeds: seeds)
      case .renamedCommand: try await UpgradeSearchTests.search(RenamedCommand.self, seeds: seeds)
      case .renamedField:
        try await TestCluster.search(RenamedField(), upgradingFrom: First(), seeds: seeds) { cluster in
          try await cluster.withRetries { try await $0.propose(RenamedField.Wrap()) }
        }
      }
    }
  }

  @Test(
    "a mistake is found within 50 seeds, and its seed repeats the failure", .long, arguments: Mistake.allCases
  )
  func mistakes(_ mistake: Mistake) async throws {
    let error = try await #require(throws: TestClusterError.self) { try await mistake.search(seeds: 1...50) }
    #expect(error.description.contains(mistake.rawValue), "\(error)")
    let again = await #expect(throws: TestClusterError.self) {
      try await mistake.search(seeds: error.seed...error.seed)
    }
    #expect(again?.description == error.description)
  }

  @Test("a correct upgrade passes 200 seeds", .long)
  func correct() async throws { try await Self.search(NoFlaw.self, seeds: 1...200) }

  /// Each replica sends the new fields at the moment at which it reports the new version.
  private static func useFieldsAtOnce(seeds: ClosedRange<UInt64>) async throws {
    typealias Shop = Second<NoFlaw>
    @Sendable func send(_ command: some TypedCommand<Shop>, key: String?, to replica: CodableReplica<Shop>)
      async throws
    {
      while !Task.isCancelled {
        await awaitStatus(of: replica) { $0.machineVersion == 2 }
        guard await replica.status().machineVersion == 2 else { return }
        do {
          try await replica.propose(command, idempotencyKey: key)
          return
        } catch let error as ReplicaError where error.reason != .notSupportedYet {
          if error.reason == .stopping { return }
          try await replica.ready()
        } catch {
          // Only a new leader that has dropped the entry of the version is an excuse.
          if await replica.status().machineVersion == 2 { throw error }
        }
      }
    }
    try await TestCluster.search(Shop(), upgradingFrom: First(), seeds: seeds) { cluster in
      cluster.onEachNode { node, index in
        guard let replica = node.new else { return }
        async let plain: Void = send(Shop.Wrap(color: "red"), key: nil, to: replica)
        async let keyed: Void = send(Shop.Wrap(color: "blue"), key: "wrap \(index)", to: replica)
        try await send(Shop.Place(customer: index, note: "gift"), key: "\(index)", to: replica)
        _ = try await (plain, keyed)
      }
      // The faults go on during the whole upgrade.
      while try await cluster.withRetries({ try await $0.read { $0.orders.compactMap(\.note).count } }) < 3 {
        try await cluster.advance(by: .milliseconds(200))
      }
      try await cluster.settle()
    }
  }

  @Test("a replica accepts new fields as soon as it reports the new version", .tags(.slow))
  func fieldsAtOnce() async throws { try await Self.useFieldsAtOnce(seeds: 1...2) }

  @Test("it does so in 100 upgrades in a row", .long)
  func fieldsAtOnceOften() async throws { try await Self.useFieldsAtOnce(seeds: 1...100) }

  @Test("every node gets the new code, with a crash and a downgrade on the way", arguments: [1, 3])
  func course(nodes: Int) async throws {
    struct Done: Error {}
    let error = try await #require(throws: TestClusterError.self) {
      try await TestCluster.search(Second<NoFlaw>(), upgradingFrom: First(), nodes: nodes, faults: []) {
        cluster in
        try #require(cluster.indices.allSatisfy { cluster[$0].old != nil })
        try await cluster.settle()
        for index in cluster.indices {
          try await #require(cluster[index].new).propose(Second<NoFlaw>.Restock())
        }
        throw Done()
      }
    }
    #expect(error.underlyingError is Done, "\(error)")
    #expect(error.faults.contains { $0.hasSuffix("crashes for its upgrade") })
    #expect(error.faults.count { $0.hasSuffix("runs the old code") } == (nodes > 1 ? 1 : 0))
  }
}
