import RaftCore

/// The arguments of GEOSEARCH, GEORADIUS and their variants.
struct GeoRequest {
  /// The way in which a command gives its area.
  enum AreaSyntax {
    case aroundPoint
    case aroundMember
    /// By options, such as FROMMEMBER and BYBOX.
    case named
  }

  private let call: CommandCall
  private let set: StoredSortedSet?
  private var center: GeoPoint?
  private var shape: GeoArea.Shape?
  /// The options that gave the center and the shape.
  private var (centerOption, shapeOption) = ("", "")
  /// The length of the unit in meters.
  private(set) var unit = 1.0
  private(set) var count: Int?
  /// Whether the search ends as soon as it has found ``count`` places.
  private(set) var takesAny = false
  /// The order by distance; nil for none.
  private(set) var isAscending: Bool?
  private(set) var showsDistance = false
  private(set) var showsScore = false
  private(set) var showsPoint = false
  /// The key that gets the result; nil if the client gets it.
  private(set) var target: Bytes?
  private(set) var storesDistances = false

  var hasDetails: Bool { showsDistance || showsScore || showsPoint }

  /// The area; nil if its center is a member of a key that is absent.
  var area: GeoArea? { center.flatMap { center in shape.map { GeoArea(center: center, shape: $0) } } }

  init(_ call: CommandCall, _ form: AreaSyntax, in set: StoredSortedSet?, _ store: inout Keyspace)
    throws(CommandError)
  {
    (self.call, self.set) = (call, set)
    var index = 2
    switch form {
    case .aroundPoint:
      center = try call.point(2)
      try readCircle(at: 4)
      index = 6
    case .aroundMember:
      try readMember(at: 2, &store)
      if set != nil { try readCircle(at: 3) }
      index = 5
    case .named where call.info.isWrite: (target, index) = (call[1], 3)
    case .named: break
    }
    while index < call.count {
      if form == .named, let length = try readArea(at: index, &store) {
        index += length
      } else {
        index += try readOption(at: index, form)
      }
    }
    try check(form)
    if count != nil, !takesAny, isAscending == nil { isAscending = true }
  }

  /// Reads an option about the area, and returns its number of words. Returns nil for other options.
  private mutating func readArea(at index: Int, _ store: inout Keyspace) throws(CommandError) -> Int? {
    let (option, left) = (call.option(index), call.count - index - 1)
    switch option {
    case "FROMMEMBER" where left >= 1 && allows(option, after: centerOption):
      try readMember(at: index + 1, &store)
      centerOption = option
      return 2
    case "FROMLONLAT" where left >= 2 && allows(option, after: centerOption):
      (center, centerOption) = (try call.point(index + 1), option)
      return 3
    case "BYRADIUS" where left >= 2 && allows(option, after: shapeOption):
      try readCircle(at: index + 1)
      shapeOption = option
      return 3
    case "BYBOX" where left >= 3 && allows(option, after: shapeOption):
      let (width, height) = (try length(index + 1, "width"), try length(index + 2, "height"))
      guard width >= 0, height >= 0 else { throw CommandError("ERR height or width cannot be negative") }
      unit = try call.meters(inUnit: index + 3)
      (shape, shapeOption) = (.box(width: width * unit, height: height * unit), option)
      return 4
    case "BYPOLYGON" where left >= 2 && call.rules.followsRedis88:
      guard allows(option, after: centerOption), allows(option, after: shapeOption) else { throw .syntax }
      let polygon = try readPolygon(at: index + 1, &store)
      (center, shape, centerOption, shapeOption) = (polygon.center, .polygon(polygon), option, option)
      return 2 + 2 * polygon.vertices.count
    default: return nil
    }
  }

  /// An option may repeat, but not replace another one.
  private func allows(_ option: String, after earlier: String) -> Bool {
    earlier.isEmpty || earlier == option
  }

  private func readPolygon(at index: Int, _ store: inout Keyspace) throws(CommandError) -> GeoPolygon {
    guard let count = call.arguments.integer(index) else {
      throw CommandError("ERR invalid number of vertices")
    }
    guard count >= 3, count <= (call.count - index - 1) / 2 else {
      throw CommandError("ERR GEOSEARCH BYPOLYGON must have at least 3 vertices")
    }
    try store.meter.charge(Int(count) * GeoCommands.placeUnits)
    var vertices: [GeoPoint] = []
    for vertex in 0..<Int(count) { vertices.append(try call.point(index + 1 + 2 * vertex)) }
    return GeoPolygon(vertices: vertices)
  }

  /// Reads an option about the result, and returns its number of words.
  private mutating func readOption(at index: Int, _ form: AreaSyntax) throws(CommandError) -> Int {
    let (option, hasValue) = (call.option(index), index + 1 < call.count)
    switch option {
    case "WITHDIST": showsDistance = true
    case "WITHHASH": showsScore = true
    case "WITHCOORD": showsPoint = true
    case "ANY": takesAny = true
    case "ASC", "DESC": isAscending = option == "ASC"
    case "COUNT" where hasValue:
      let number = try call.integer(index + 1)
      guard number > 0 else { throw CommandError("ERR COUNT must be > 0") }
      count = Int(number)
      return 2
    case "STOREDIST" where form == .named && call.info.isWrite: storesDistances = true
    case "STORE", "STOREDIST":
      guard hasValue, form != .named, call.info.isWrite else { throw .syntax }
      (target, storesDistances) = (call[index + 1], option == "STOREDIST")
      return 2
    default: throw .syntax
    }
    return 1
  }

  private func check(_ form: AreaSyntax) throws(CommandError) {
    guard target == nil || !hasDetails else {
      let subject = form == .named ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS"
      throw CommandError("ERR \(subject) is not compatible with WITHDIST, WITHHASH and WITHCOORD options")
    }
    if form == .named, centerOption.isEmpty || shapeOption.isEmpty {
      let choices = centerOption.isEmpty ? "FROMMEMBER or FROMLONLAT" : "BYRADIUS and BYBOX"
      throw CommandError("ERR exactly one of \(choices) can be specified for \(call[0].keyword)")
    }
    guard count != nil || !takesAny else {
      throw CommandError("ERR the ANY argument requires COUNT argument")
    }
  }

  private mutating func readMember(at index: Int, _ store: inout Keyspace) throws(CommandError) {
    guard let set else { return }
    guard let score = try set.score(of: call.arguments.slice(index), &store) else {
      throw CommandError("ERR could not decode requested zset member")
    }
    center = GeoPoint(score: score)
  }

  private mutating func readCircle(at index: Int) throws(CommandError) {
    let radius = try length(index, "radius")
    guard radius >= 0 else { throw CommandError("ERR radius cannot be negative") }
    unit = try call.meters(inUnit: index + 1)
    shape = .circle(radius: radius * unit)
  }

  private func length(_ index: Int, _ name: String) throws(CommandError) -> Double {
    guard let length = ScoreText.parse(call.arguments.slice(index)) else {
      throw CommandError("ERR need numeric \(name)")
    }
    return length
  }
}

extension CommandCall {
  /// Returns two arguments as a longitude and a latitude.
  func point(_ index: Int) throws(CommandError) -> GeoPoint {
    guard let longitude = ScoreText.parse(arguments.slice(index)),
      let latitude = ScoreText.parse(arguments.slice(index + 1))
    else { throw .notFloat }
    let point = GeoPoint(longitude: longitude, latitude: latitude)
    guard point.isValid else {
      let pair = "\(longitude.text(decimals: 6)),\(latitude.text(decimals: 6))"
      throw CommandError("ERR invalid longitude,latitude pair \(pair)")
    }
    return point
  }

  /// Returns the length of the unit in an argument.
  func meters(inUnit index: Int) throws(CommandError) -> Double {
    switch option(index) {
    case "M": return 1
    case "KM": return 1_000
    case "FT": return 0.3048
    case "MI": return 1_609.34
    default: throw CommandError("ERR unsupported unit provided. please use M, KM, FT, MI")
    }
  }
}

extension Double {
  /// Returns the number with a fixed number of decimal places.
  func text(decimals: Int) -> String {
    let sign = self < 0 ? "-" : ""
    guard isFinite else { return sign + "inf" }
    let zeros = String(repeating: "0", count: decimals)
    let scale = (0..<decimals).reduce(1) { scale, _ in scale * 10 }
    guard let scaled = Int(exactly: (magnitude * Double(scale)).rounded(.toNearestOrEven)) else {
      return ExtendedPrecisionFloat(rounded()).text + "." + zeros
    }
    return "\(sign)\(scaled / scale).\("\(scale + scaled % scale)".dropFirst())"
  }
}
