/// Whether the last item in stock can be ordered, and replies say how many are left.
let isFixed = true

enum ReceiptFields: String, CodingKey {
  case number, gifts, left
}
