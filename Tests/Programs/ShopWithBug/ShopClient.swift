import RaftServer

/// A `ReplicaClient` of a ``TimedStock``. It answers each line of its input: `customer POSITION`, `timers`, `remind COUNT`,
/// `later CUSTOMER COUNT`, or `CUSTOMER COUNT [KEY]`.
enum ShopClient {
  static func serve(_ addresses: [String]) async throws {
    let client = try await ReplicaClient<TimedStock>(addresses, timeout: .seconds(50))
    Shop.say("ready")
    for await words in Shop.lines() {
      do { Shop.say("reply: \(try await answer(words, through: client))") } catch {
        Shop.say("reply: \(error)")
      }
    }
    await client.close()
  }

  private static func answer(_ words: [String], through client: ReplicaClient<TimedStock>) async throws -> Any
  {
    switch words[0] {
    case "customer": return try await client.read(Customer(position: Int(words[1]) ?? 0))
    case "timers": return try await client.read(TimerCount())
    case "remind": return try await client.propose(Remind(count: Int(words[1]) ?? 0))
    case "later":
      return try await client.propose(
        Postpone(order: Order(customer: words[1], count: UInt64(words[2]) ?? 0)))
    default:
      let order = Order(customer: words[0], count: UInt64(words[1]) ?? 0)
      return try await client.propose(TimedOrder(order: order), idempotencyKey: words.dropFirst(2).first)
    }
  }
}

struct TimedStock: TypedStateMachine {
  static let commands: [any TypedCommand<TimedStock>.Type] = [TimedOrder.self, Postpone.self, Remind.self]
  static let queries: [any TypedQuery<TimedStock>.Type] = [Customer.self, TimerCount.self]
  var stock = Stock()
  var timers = Timers<TimedStock>()
}

struct TimedOrder: TypedCommand {
  static let name = "order"
  let order: Order

  func apply(to shop: inout TimedStock, at context: ApplyContext) -> UInt64 {
    order.apply(to: &shop.stock, at: context).number
  }
}

/// Places an order after a second, and then one for Zoe.
struct Postpone: TypedCommand {
  static let name = "postpone"
  let order: Order

  func apply(to shop: inout TimedStock, at context: ApplyContext) -> Int {
    for each in [order, Order(customer: "zoe", count: 1)] {
      shop.timers.schedule(TimedOrder(order: each), at: context.time + 1_000)
    }
    return shop.timers.count
  }
}

/// Its check traps for a negative number, but only in the build with the bug.
struct Remind: TypedCommand {
  static let name = "remind"
  let count: Int

  func validate() { precondition(isFixed || count >= 0) }

  func apply(to shop: inout TimedStock, at context: ApplyContext) -> Int { count }
}

/// It traps for a position without an order.
struct Customer: TypedQuery {
  static let name = "customer"
  let position: Int

  func read(from shop: TimedStock) -> String { shop.stock.customers[position] }
}

struct TimerCount: TypedQuery {
  static let name = "timers"

  func read(from shop: TimedStock) -> Int { shop.timers.count }
}
