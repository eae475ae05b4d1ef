import RaftCore
import RaftKVSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Places")
struct GeoCommandTests {
  @Test(
    "a search finds exactly the places in its area, also at the edges of the map",
    arguments: 1...40 as ClosedRange<UInt64>)
  func complete(seed: UInt64) {
    var count: UInt8 = 0
    /// Returns a number from -1 to 1.
    func draw() -> Double {
      count &+= 1
      return Double(ByteHash.hash([count], seed: seed) >> 11) / 0x1p52 - 1
    }
    func clamped(_ longitude: Double, _ latitude: Double) -> GeoPoint {
      GeoPoint(
        longitude: abs(longitude) <= 180 ? longitude : longitude - (longitude < 0 ? -360 : 360),
        latitude: max(min(latitude, GeoPoint.latitudeMax), -GeoPoint.latitudeMax))
    }
    let center = clamped(seed % 4 == 0 ? 180 : 180 * draw(), 100 * draw())
    let degrees = 180 / Double(1 << (seed % 14))
    let bench = CommandBench()
    let points = (0..<100).map { _ in
      clamped(center.longitude + degrees * draw(), center.latitude + degrees * draw())
    }
    let places = points.enumerated().map { "\($1.longitude) \($1.latitude) \($0)" }
    #expect(bench.run("GEOADD g " + places.joined(separator: " ")) == .integer(100))
    let meters = degrees * 60_000
    let shapes: [(String, GeoArea.Shape)] = [
      ("BYRADIUS \(meters)", .circle(radius: meters)),
      ("BYBOX \(2 * meters) \(meters)", .box(width: 2 * meters, height: meters)),
    ]
    for (option, shape) in shapes {
      let area = GeoArea(center: center, shape: shape)
      let inside = points.indices.filter { area.distance(to: GeoPoint(score: points[$0].score)) != nil }
      let reply = bench.run("GEOSEARCH g FROMLONLAT \(center.longitude) \(center.latitude) \(option) m")
      guard case .array(let found) = reply else { return #expect(reply == .array([])) }
      #expect(!inside.isEmpty && found.count == inside.count)
      #expect(Set(found) == Set(inside.map { Reply.bulk("\($0)") }))
    }
  }

  @Test("an area gives the distances between single places, to the last bit")
  func sharedSines() {
    var random = RandomSource(seed: 1)
    func draw() -> Double { Double(random.index(below: 2_001) - 1_000) / 1_000 }
    for round in 0..<4_000 {
      let center = GeoPoint(longitude: 180 * draw(), latitude: 85 * draw())
      let degrees = 360 / Double(1 << (round % 16))
      let point = GeoPoint(
        longitude: center.longitude + (round % 5 == 0 ? 0 : degrees * draw()),
        latitude: max(min(center.latitude + (round % 7 == 0 ? 0 : degrees * draw()), 85), -85))
      let foot = GeoPoint(longitude: center.longitude, latitude: point.latitude)
      let (meters, width, height) = (
        center.distance(to: point), point.distance(to: foot), center.distance(to: foot)
      )
      func distance(in shape: GeoArea.Shape) -> Double? {
        GeoArea(center: center, shape: shape).distance(to: point)
      }
      #expect(distance(in: .circle(radius: meters)) == meters)
      #expect(distance(in: .circle(radius: meters.nextDown)) == nil)
      #expect(distance(in: .box(width: 2 * width, height: 2 * height)) == meters)
      #expect(distance(in: .box(width: 2 * width.nextDown, height: 2 * height)) == nil)
      #expect(distance(in: .box(width: 2 * width, height: 2 * height.nextDown)) == nil)
    }
  }

  @Test("any score stands for a place", arguments: ["-inf", "-1", "0.5", "1e19", "1e300", "inf"])
  func scores(score: String) {
    let bench = CommandBench()
    #expect(bench.run("ZADD g \(score) a") == .integer(1))
    #expect(bench.run("GEODIST g a a") == .bulk("0.0000"))
    for line in ["GEOPOS g a", "GEOHASH g a", "GEORADIUSBYMEMBER g a inf m WITHHASH WITHCOORD WITHDIST"] {
      if case .error(let text) = bench.run(line) { Issue.record("\(line): \(text)") }
    }
  }

  @Test(
    "storing a result needs the right to its key",
    arguments: [
      ("GEORADIUS own 1 2 3 m STORE own2", true), ("GEORADIUS own 1 2 3 m STORE own2 STOREDIST other", false),
      ("GEORADIUSBYMEMBER own a 3 m STORE store", false),
      ("GEOSEARCHSTORE own other FROMMEMBER a BYRADIUS 1 m", false),
    ])
  func userPermissions(line: String, isAllowed: Bool) throws {
    var (user, meter) = (User(name: [0x75]), WorkMeter())
    try user.apply(["~own*", "+@geo"].map { Bytes($0.utf8) })
    let words = Words(line.split(separator: " ").map { Bytes($0.utf8) })
    let info = try #require(CommandTable.command(of: words))
    #expect(((try? UserPermissions(user).check(words, info, in: [], &meter)) != nil) == isAllowed)
  }
}
