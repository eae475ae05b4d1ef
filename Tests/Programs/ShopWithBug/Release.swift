/// Whether the last item in stock can be ordered, an empty order is refused, and replies say how many are left.
let isFixed = false

enum ReceiptFields: String, CodingKey {
  case number, gifts, refusal
}
