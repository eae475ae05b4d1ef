// Commands with their own replies and refusals, and a retry that runs once.

import RaftReplica

struct Hall: TypedStateMachine {
  static let commands: [any TypedCommand<Hall>.Type] = [Reserve.self, Cancel.self]
  var tickets = Table<Int, Ticket>()
}

struct Ticket: Codable {
  var id: UInt64
  var seat: Int
}

enum BookingError: Error, Codable {
  case seatTaken, noSuchSeat
}

struct Reserve: TypedCommand {
  static let name = "reserve"
  var seat: Int

  func apply(to hall: inout Hall, at context: ApplyContext) throws(BookingError) -> Ticket {
    guard hall.tickets[seat] == nil else { throw .seatTaken }
    let ticket = Ticket(id: context.revision, seat: seat)
    hall.tickets[seat] = ticket
    return ticket
  }
}

struct Cancel: TypedCommand {
  static let name = "cancel"
  var seat: Int

  func apply(to hall: inout Hall, at context: ApplyContext) { hall.tickets[seat] = nil }
}

extension Reserve {
  func validate() throws {
    guard (1...500).contains(seat) else { throw BookingError.noSuchSeat }
  }
}

let replica = try await Replica.start(Hall(), at: "127.0.0.1:0", store: .memory())
try await replica.ready()
let changes = replica.changes()

let ticket = try await replica.propose(Reserve(seat: 4))
do {
  try await replica.propose(Reserve(seat: 4))
} catch BookingError.seatTaken {
  print("seat \(ticket.seat) is taken")
}
try await replica.propose(Cancel(seat: 4))

let first = try await replica.propose(Reserve(seat: 7), idempotencyKey: "ada/order-1")
let again = try await replica.propose(Reserve(seat: 7), idempotencyKey: "ada/order-1")
print("the retry gets the same ticket: \(again.id == first.id)")

let results = await replica.propose(contentsOf: (6...8).map { Reserve(seat: $0) }, idempotencyKey: "tour/1")
for case .failure(let error) in results { print("a seat of the group wasn't sold: \(error)") }

await replica.stop()

for try await change in changes {
  guard let reserve = change.as(Reserve.self), case .success(let ticket) = reserve.outcome else { continue }
  print("seat \(reserve.command.seat) was sold with ticket \(ticket.id)")
}
