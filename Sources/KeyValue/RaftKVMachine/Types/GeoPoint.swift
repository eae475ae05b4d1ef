import RaftScript

/// A place on the earth, in degrees. A sorted set stores it as a score, which is the number of its ``GeoCell``.
///
/// All results come from sums, products and square roots, which round the same way on every machine.
struct GeoPoint: Hashable {
  var longitude: Double
  var latitude: Double

  /// The latitude at which the square map of the Mercator projection ends.
  static let latitudeMax = 85.05112878
  /// The radius of the earth in meters, as Redis has it.
  static let earthRadius = 6_372_797.560856
  static let radiansPerDegree = Double.pi / 180

  var isValid: Bool { abs(longitude) <= 180 && abs(latitude) <= Self.latitudeMax }

  var score: Double { Double(GeoCell(containing: self).number) }

  /// The standard geohash, which covers the latitudes up to the poles. As in Redis, its 11th letter is always 0.
  var hash: String {
    let number = GeoCell(containing: self, latitudeMax: 90).number
    let letters = Array("0123456789bcdefghjkmnpqrstuvwxyz")
    let shifts: StrideThrough<Int> = stride(from: 47, through: 2, by: -5)
    return String(shifts.map { (shift: Int) -> Character in letters[Int((number >> shift) & 31)] }) + "0"
  }

  /// The radius of its circle of latitude, as a part of the earth's.
  var cosine: Double { LuaMath.sine(latitude * Self.radiansPerDegree, quarter: 1) }

  /// Returns the length of the shortest way to another place, in meters.
  func distance(to other: GeoPoint) -> Double { GeoWay(from: self, cosine, to: other).length }
}

/// The shortest way between two places. A search spends most of its time on sines, so it computes each only once.
private struct GeoWay {
  /// The difference of the latitudes in radians, and the sine of half that of the longitudes.
  private let rise: Double
  private let across: Double
  private let cosines: (start: Double, end: Double)

  init(from start: GeoPoint, _ cosine: Double, to end: GeoPoint) {
    let unit = GeoPoint.radiansPerDegree
    rise = Self.rise(from: start, to: end)
    across = LuaMath.sine((end.longitude * unit - start.longitude * unit) / 2, quarter: 0)
    cosines = (cosine, end.cosine)
  }

  static func rise(from start: GeoPoint, to end: GeoPoint) -> Double {
    end.latitude * GeoPoint.radiansPerDegree - start.latitude * GeoPoint.radiansPerDegree
  }

  /// The length in meters.
  var length: Double {
    guard across != 0 else { return GeoPoint.earthRadius * abs(rise) }
    let along = LuaMath.sine(rise / 2, quarter: 0)
    return Self.meters(haversine: along * along + cosines.start * cosines.end * across * across)
  }

  /// The distance from the end to the place at its latitude on the meridian of the start.
  var width: Double { Self.meters(haversine: cosines.end * cosines.end * across * across) }

  private static func meters(haversine: Double) -> Double {
    2 * GeoPoint.earthRadius * LuaMath.arcsine(min(haversine, 1).squareRoot())
  }
}

extension GeoPoint {
  /// Creates the center of the cell of a score. ZADD can store any score, so each one stands for some place.
  init(score: Double) {
    let cell = GeoCell(number: score >= 0 && score < 0x1p64 ? UInt64(score) : 0)
    let (low, high) = (cell.corner(0, 0), cell.corner(1, 1))
    longitude = min((low.longitude + high.longitude) / 2, 180)
    latitude = min((low.latitude + high.latitude) / 2, Self.latitudeMax)
  }
}

/// A cell of a grid that halves the map `depth` times in both directions.
struct GeoCell: Hashable {
  static let depthMax = 26

  var column = 0
  var row = 0
  var depth = Self.depthMax

  /// The number of columns, and of rows.
  var size: Int { 1 << depth }

  init(containing point: GeoPoint, depth: Int = Self.depthMax, latitudeMax: Double = GeoPoint.latitudeMax) {
    self.depth = depth
    // The edge of the map belongs to the last cell. In a cell of its own, searches wouldn't find it.
    column = min(Int((point.longitude + 180) / 360 * Double(size)), size - 1)
    row = min(Int((point.latitude + latitudeMax) / (2 * latitudeMax) * Double(size)), size - 1)
  }

  init(number: UInt64) {
    (row, column) = (Self.everySecondBit(of: number), Self.everySecondBit(of: number >> 1))
  }

  /// Closes the gaps between the even bits, which double in width with each step.
  private static func everySecondBit(of number: UInt64) -> Int {
    var bits = number & 0x5555_5555_5555_5555
    bits = (bits | bits >> 1) & 0x3333_3333_3333_3333
    bits = (bits | bits >> 2) & 0x0F0F_0F0F_0F0F_0F0F
    bits = (bits | bits >> 4) & 0x00FF_00FF_00FF_00FF
    bits = (bits | bits >> 8) & 0x0000_FFFF_0000_FFFF
    return Int((bits | bits >> 16) & 0xFFFF_FFFF)
  }

  /// The bits of the column and the row in turns. The cells inside a larger one share its number as a prefix.
  var number: UInt64 {
    var number = 0
    for bit in 0..<depth { number |= (row >> bit & 1 | (column >> bit & 1) << 1) << (2 * bit) }
    return UInt64(number)
  }

  /// The scores of the places in the cell.
  var scores: SortedSetRange {
    let shift = UInt64(2 * (Self.depthMax - depth))
    return .scores(
      lower: .init(Double(number << shift), isIncluded: true),
      upper: .init(Double((number + 1) << shift), isIncluded: false))
  }

  /// Returns the south-west corner of the cell that is some columns to the east and some rows to the north.
  func corner(_ east: Int, _ north: Int) -> GeoPoint {
    GeoPoint(
      longitude: -180 + Double(column + east) / Double(size) * 360,
      latitude: -GeoPoint.latitudeMax + Double(row + north) / Double(size) * (2 * GeoPoint.latitudeMax))
  }
}

/// The places around a center that a search covers.
struct GeoArea {
  /// The size in meters.
  enum Shape {
    case circle(radius: Double)
    case box(width: Double, height: Double)
    case polygon(GeoPolygon)
  }

  let center: GeoPoint
  let shape: Shape
  private let cosine: Double

  init(center: GeoPoint, shape: Shape) { (self.center, self.shape, cosine) = (center, shape, center.cosine) }

  /// The number of edges that each place is compared with.
  var edgeCount: Int { if case .polygon(let polygon) = shape { polygon.vertices.count } else { 0 } }

  /// Returns the distance from the center in meters, or nil if the place is outside.
  func distance(to point: GeoPoint) -> Double? {
    let northward = GeoPoint.earthRadius * abs(GeoWay.rise(from: center, to: point))
    switch shape {
    case .circle(let radius):
      // No way is shorter than its northward part. The margin is far above any error of rounding.
      guard northward <= radius + 10 else { return nil }
      let distance = GeoWay(from: center, cosine, to: point).length
      return distance <= radius ? distance : nil
    case .box(let width, let height):
      guard northward <= height / 2 else { return nil }
      let way = GeoWay(from: center, cosine, to: point)
      return way.width <= width / 2 ? way.length : nil
    case .polygon(let polygon):
      return polygon.contains(point) ? GeoWay(from: center, cosine, to: point).length : nil
    }
  }

  /// Up to nine cells that cover the area. They decide the order of an unsorted reply, so away from the edges of
  /// the map, their size and order are those of Redis.
  var cells: [GeoCell] {
    let (low, high) = bounds
    var middle = GeoCell(containing: center, depth: firstDepth)
    while middle.depth > 1 {
      let (first, last) = (middle.corner(-1, -1), middle.corner(2, 2))
      let isWideEnough = first.longitude <= low.longitude && last.longitude >= high.longitude
      if isWideEnough, first.latitude <= low.latitude, last.latitude >= high.latitude { break }
      middle = GeoCell(containing: center, depth: middle.depth - 1)
    }
    var cells: [GeoCell] = []
    for (east, north) in [(0, 0), (0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1)] {
      let (first, last) = (middle.corner(east, north), middle.corner(east + 1, north + 1))
      guard first.longitude <= high.longitude, last.longitude >= low.longitude,
        first.latitude <= high.latitude,
        last.latitude >= low.latitude, (0..<middle.size).contains(middle.row + north)
      else { continue }
      var cell = middle
      (cell.column, cell.row) = ((middle.column + east) & (middle.size - 1), middle.row + north)
      if !cells.contains(cell) { cells.append(cell) }
    }
    return cells
  }

  /// Half of the width and of the height, in meters.
  private var reach: (across: Double, along: Double) {
    switch shape {
    case .circle(let radius): return (radius, radius)
    case .box(let width, let height): return (width / 2, height / 2)
    case .polygon(let polygon):
      let (low, high) = polygon.bounds
      var radius = 0.0
      for longitude in [low.longitude, high.longitude] {
        for latitude in [low.latitude, high.latitude] {
          radius = max(radius, center.distance(to: GeoPoint(longitude: longitude, latitude: latitude)))
        }
      }
      return (radius, radius)
    }
  }

  /// The depth whose cells are a few times as large as the area.
  private var firstDepth: Int {
    let (across, along) = reach
    var radius = across
    if case .box = shape { radius = (across * across + along * along).squareRoot() }
    var depth = -1 - (abs(center.latitude) > 66 ? 1 : 0) - (abs(center.latitude) > 80 ? 1 : 0)
    while radius < 20_037_726.37, depth < GeoCell.depthMax { (radius, depth) = (radius * 2, depth + 1) }
    return max(depth, 1)
  }

  /// The south-west and north-east corners of a rectangle on the map that contains the area. They may lie
  /// beyond the edges of the map.
  private var bounds: (low: GeoPoint, high: GeoPoint) {
    if case .polygon(let polygon) = shape { return polygon.bounds }
    let along = reach.along / GeoPoint.earthRadius / GeoPoint.radiansPerDegree
    // The area spans the most degrees where it's nearest to a pole.
    let farthest = min(abs(center.latitude) + along, GeoPoint.latitudeMax) * GeoPoint.radiansPerDegree
    let chord = LuaMath.sine(min(reach.across / GeoPoint.earthRadius, .pi) / 2, quarter: 0)
    let across =
      2 * LuaMath.arcsine(min(chord / LuaMath.sine(farthest, quarter: 1), 1)) / GeoPoint.radiansPerDegree
    return (
      GeoPoint(longitude: center.longitude - across, latitude: center.latitude - along),
      GeoPoint(longitude: center.longitude + across, latitude: center.latitude + along)
    )
  }
}
