import RaftTestCluster
import Testing

@Suite("A client whose code is older or newer than that of the replicas")
struct ReplicaClientVersionTests {
  private enum Old {
    struct Shop: TypedStateMachine {
      static let commands: [any TypedCommand<Shop>.Type] = [Place.self]
      static let queries: [any TypedQuery<Shop>.Type] = [Count.self]
      var items: [String] = []
    }

    struct Receipt: Codable, Equatable { var number: Int }

    struct Place: TypedCommand {
      static let name = "place"
      var item: String

      func apply(to shop: inout Shop, at context: ApplyContext) -> Receipt {
        shop.items.append(item)
        return Receipt(number: shop.items.count)
      }
    }

    struct Count: TypedQuery {
      static let name = "count"

      func read(from shop: Shop) -> Int { shop.items.count }
    }

    struct Unlisted: TypedQuery {
      static let name = "unlisted"

      func read(from shop: Shop) -> Int { 0 }
    }
  }

  private enum New {
    struct Shop: TypedStateMachine {
      static let version = 2
      static let commands: [any TypedCommand<Shop>.Type] = [Place.self, Clear.self, Forget.self]
      static let queries: [any TypedQuery<Shop>.Type] = [Count.self, Items.self]
      var items: [String] = []
    }

    struct Receipt: Codable, Equatable {
      var number: Int
      var note: String?
    }

    struct EmptyItem: Error {}

    struct Place: TypedCommand {
      static let name = "place"
      var item: String
      var note: String?

      func validate() throws { if item.isEmpty { throw EmptyItem() } }

      func apply(to shop: inout Shop, at context: ApplyContext) -> Receipt {
        shop.items.append(item)
        return Receipt(number: shop.items.count, note: context.machineVersion >= 2 ? note ?? "none" : nil)
      }
    }

    struct Clear: TypedCommand {
      static let name = "clear"
      static let version = 2

      func apply(to shop: inout Shop, at context: ApplyContext) { shop.items = [] }
    }

    /// A new command whose author has forgotten its version.
    struct Forget: TypedCommand {
      static let name = "forget"

      func apply(to shop: inout Shop, at context: ApplyContext) { shop.items = [] }
    }

    struct Count: TypedQuery {
      static let name = "count"
      var item: String?

      func read(from shop: Shop) -> Int { shop.items.count { item == nil || $0 == item } }
    }

    struct Items: TypedQuery {
      static let name = "items"

      func read(from shop: Shop) -> [String] { shop.items }
    }
  }

  private func unsupportedField(_ call: () async throws -> Any) async -> String? {
    await #expect(throws: UnsupportedCommandError.self) { try await call() }?.field
  }

  @Test("a newer client can use only what the replicas know")
  func newer() async throws {
    try await TestCluster.run(Old.Shop(), nodes: 1) { cluster in
      let client = try await cluster.connect(as: New.Shop.self)
      #expect(try await client.propose(New.Place(item: "tea")) == New.Receipt(number: 1))
      #expect(
        await unsupportedField { try await client.propose(New.Place(item: "tea", note: "gift")) }
          == "place.note")
      #expect(await unsupportedField { try await client.propose(New.Forget()) } == "forget")
      #expect(await unsupportedField { try await client.read(New.Count(item: "cake")) } == "count.item")
      #expect(await unsupportedField { try await client.read(New.Items()) } == "items")
      await #expect(throws: ReplicaError.notExecuted(.notSupportedYet)) {
        try await client.propose(New.Clear())
      }
      #expect(try await client.read(New.Count()) == 1)
    }
  }

  @Test("an older client is served, under the newer rules of validate")
  func older() async throws {
    try await TestCluster.run(New.Shop(), nodes: 1) { cluster in
      try await cluster.settle()
      let client = try await cluster.connect(as: Old.Shop.self)
      #expect(try await client.propose(Old.Place(item: "tea")) == Old.Receipt(number: 1))
      let error = await #expect(throws: ReplicaClientError.self) {
        try await client.propose(Old.Place(item: ""))
      }
      #expect(error?.reason == .invalid && error?.description == "EmptyItem()")
      #expect(try await client.read(Old.Count()) == 1)
      await #expect(throws: ReplicaOptionsError.self) { try await client.read(Old.Unlisted()) }
    }
  }

  @Test("a held version holds back a client's command")
  func held() async throws {
    var options = ReplicaOptions()
    options.heldMachineVersion = 1
    try await TestCluster.run(New.Shop(), nodes: 1, options: options) { cluster in
      let client = try await cluster.connect()
      await #expect(throws: ReplicaError.notExecuted(.notSupportedYet)) {
        try await client.propose(New.Clear())
      }
    }
  }

  @Test("both clients work throughout a rolling upgrade, and no field is dropped")
  func rollingUpgrade() async throws {
    try await TestCluster.search(New.Shop(), upgradingFrom: Old.Shop(), seeds: 1...2) { cluster in
      let old = try await cluster.connect(as: Old.Shop.self, timeout: .seconds(200))
      let new = try await cluster.connect(as: New.Shop.self, timeout: .seconds(200))
      for number in 0..<10 {
        let receipts = (
          try await old.propose(Old.Place(item: "tea")).number,
          try await new.propose(New.Place(item: "cake"), idempotencyKey: "\(number)").number
        )
        try #require(receipts == (2 * number + 1, 2 * number + 2))
        try await cluster.advance(by: .milliseconds(300))
      }
      try await cluster.settle()
      try #require(try await new.propose(New.Place(item: "tea", note: "gift")).note == "gift")
    }
  }
}
