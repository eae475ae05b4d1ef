import RaftScript

/// An area whose edges are straight lines on a map of longitudes and latitudes. No edge crosses the 180th meridian.
struct GeoPolygon {
  /// At least three places.
  let vertices: [GeoPoint]

  /// The south-west and north-east corners of the smallest rectangle around it.
  var bounds: (low: GeoPoint, high: GeoPoint) {
    var (low, high) = (vertices[0], vertices[0])
    for vertex in vertices {
      low = GeoPoint(
        longitude: min(low.longitude, vertex.longitude), latitude: min(low.latitude, vertex.latitude))
      high = GeoPoint(
        longitude: max(high.longitude, vertex.longitude), latitude: max(high.latitude, vertex.latitude))
    }
    return (low, high)
  }

  /// The place above the mean of the vertices in space. As in Valkey, distances count from there.
  var center: GeoPoint {
    var (x, y, z) = (0.0, 0.0, 0.0)
    for vertex in vertices {
      let (east, north) = (
        vertex.longitude * GeoPoint.radiansPerDegree, vertex.latitude * GeoPoint.radiansPerDegree
      )
      x += LuaMath.sine(north, quarter: 1) * LuaMath.sine(east, quarter: 1)
      y += LuaMath.sine(north, quarter: 1) * LuaMath.sine(east, quarter: 0)
      z += LuaMath.sine(north, quarter: 0)
    }
    let latitude = Self.degrees(z, over: (x * x + y * y).squareRoot())
    return GeoPoint(
      longitude: min(max(Self.degrees(y, over: x), -180), 180),
      latitude: min(max(latitude, -GeoPoint.latitudeMax), GeoPoint.latitudeMax))
  }

  /// Returns the direction of a point in a plane.
  private static func degrees(_ y: Double, over x: Double) -> Double {
    guard x != 0 else { return y == 0 ? 0 : y > 0 ? 90 : -90 }
    return LuaMath.arctangent(y / x) / GeoPoint.radiansPerDegree + (x > 0 ? 0 : y < 0 ? -180 : 180)
  }

  /// Whether a line from the place to the east crosses an odd number of edges.
  func contains(_ point: GeoPoint) -> Bool {
    var (isInside, previous) = (false, vertices[vertices.count - 1])
    for vertex in vertices {
      defer { previous = vertex }
      guard (vertex.latitude > point.latitude) != (previous.latitude > point.latitude) else { continue }
      let share = (point.latitude - vertex.latitude) / (previous.latitude - vertex.latitude)
      if point.longitude < vertex.longitude + share * (previous.longitude - vertex.longitude) {
        isInside.toggle()
      }
    }
    return isInside
  }
}
