/// Four values, without an allocation.
///
/// Counter-example to a vector of more than 16 bytes: an `async` function keeps it across an `await`. Swift 6.3 then
/// allocates too little for the function's variables, and an optimized build writes past their end.
struct InlineArrayOfFour<Element: Hashable & Sendable>: Hashable, Sendable {
  private var first: Element
  private var second: Element
  private var third: Element
  private var fourth: Element

  init(repeating element: Element) { (first, second, third, fourth) = (element, element, element, element) }

  /// The value at a position from 0 to 3.
  subscript(position: Int) -> Element {
    get { position < 2 ? (position == 0 ? first : second) : (position == 2 ? third : fourth) }
    set {
      switch position {
      case 0: first = newValue
      case 1: second = newValue
      case 2: third = newValue
      default: fourth = newValue
      }
    }
  }
}
