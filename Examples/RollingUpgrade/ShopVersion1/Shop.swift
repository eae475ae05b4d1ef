import RaftReplica

struct Shop: TypedStateMachine {
  static let commands: [any TypedCommand<Shop>.Type] = [Place.self]
  var stock = 10
  var orders: [Order] = []
}

struct Order: Codable {
  var item: String
}

struct SoldOut: Error, Codable {}

struct Place: TypedCommand {
  static let name = "place"
  var item: String
  var coupon: String?

  func apply(to shop: inout Shop, at context: ApplyContext) throws(SoldOut) -> Int {
    guard shop.stock > 1 else { throw SoldOut() }
    shop.stock -= 1
    shop.orders.append(Order(item: item))
    return shop.orders.count
  }
}

func respond(to words: [String], on replica: CodableReplica<Shop>) async throws -> String {
  switch (words.first, words.count) {
  case ("place", 2...3):
    return "order \(try await replica.propose(Place(item: words[1], coupon: words.dropFirst(2).first)))"
  case ("orders", 1):
    return try await replica.read { $0.orders.map(\.item).joined(separator: ", ") }
  default: return "error: type 'place ITEM [COUPON]' or 'orders'"
  }
}
