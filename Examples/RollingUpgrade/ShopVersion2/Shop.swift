import RaftReplica

struct Shop: TypedStateMachine {
  static let version = 2
  static let commands: [any TypedCommand<Shop>.Type] = [Place.self, Restock.self]
  var stock = 10
  var orders: [Order] = []
}

struct Order: Codable {
  var item: String
  var note: String?
}

struct SoldOut: Error, Codable {}

struct Place: TypedCommand {
  static let name = "place"
  var item: String
  var note: String?

  func apply(to shop: inout Shop, at context: ApplyContext) throws(SoldOut) -> Int {
    // Version 1 never sold the last item.
    let reserve = context.machineVersion >= 2 ? 0 : 1
    guard shop.stock > reserve else { throw SoldOut() }
    shop.stock -= 1
    shop.orders.append(Order(item: item, note: note))
    return shop.orders.count
  }
}

struct Restock: TypedCommand {
  static let name = "restock"
  static let version = 2

  func apply(to shop: inout Shop, at context: ApplyContext) { shop.stock = 10 }
}

func respond(to words: [String], on replica: CodableReplica<Shop>) async throws -> String {
  switch (words.first, words.count) {
  case ("place", 2...3):
    return "order \(try await replica.propose(Place(item: words[1], note: words.dropFirst(2).first)))"
  case ("restock", 1):
    try await replica.propose(Restock())
    return "restocked"
  case ("orders", 1):
    let orders = try await replica.read { $0.orders }
    return orders.map { order in order.note.map { "\(order.item) (\($0))" } ?? order.item }
      .joined(separator: ", ")
  default: return "error: type 'place ITEM [NOTE]', 'restock' or 'orders'"
  }
}
