/// Helpers that produce fragments of HTML and SVG. The result is also well-formed XML.
enum HTMLMarkup {
  /// Escapes untrusted text for use in an element, or in an attribute in double quotes.
  static func escaped(_ text: String) -> String { escapedLine(DisplayText.line(text)) }

  /// Escapes a line that is already safe to display and may be longer.
  static func escapedLine(_ line: String) -> String {
    var result = ""
    // Iterate over scalars, not characters. A sign and a combining mark form one character, and the sign
    // still needs escaping.
    for scalar in line.unicodeScalars {
      switch scalar {
      case "&": result += "&amp;"
      case "<": result += "&lt;"
      case ">": result += "&gt;"
      case "\"": result += "&quot;"
      case "'": result += "&#39;"
      default: result.unicodeScalars.append(scalar)
      }
    }
    return result
  }

  /// Formats a coordinate to a tenth of a pixel.
  static func number(_ value: Double) -> String {
    let tenths = Int((value * 10).rounded())
    let sign = tenths < 0 ? "-" : ""
    let (whole, rest) = tenths.magnitude.quotientAndRemainder(dividingBy: 10)
    return rest == 0 ? "\(sign)\(whole)" : "\(sign)\(whole).\(rest)"
  }

  /// Returns a path of straight lines, each given as a list of points.
  static func path(_ lines: [[DiagramPoint]]) -> String {
    lines.map { points in
      points.enumerated().map {
        "\($0.offset == 0 ? "M" : "L")\(number($0.element.x)) \(number($0.element.y))"
      }
      .joined()
    }.joined()
  }
}

/// A point in a diagram, in pixels. The y axis points downwards.
struct DiagramPoint: Hashable, Sendable {
  var x: Double
  var y: Double

  static func + (left: Self, right: Self) -> Self { Self(x: left.x + right.x, y: left.y + right.y) }
  static func - (left: Self, right: Self) -> Self { Self(x: left.x - right.x, y: left.y - right.y) }
  static func * (left: Self, right: Double) -> Self { Self(x: left.x * right, y: left.y * right) }

  var length: Double { (x * x + y * y).squareRoot() }
}
