import RaftKV
import RaftTestSupport
import Testing

@Suite("Versions through a KeyValueStore", .realTime, .timeLimit(.minutes(2)))
struct StoreVersionTests {
  @Test("a program reads, compares, reverts and erases them", arguments: StoreFace.allCases)
  func operations(face: StoreFace) async throws {
    try await withStore(face) { all, _ in
      let store = all.inNamespace("settings")
      try await expectFailure(.noVersions) { try await store.history(of: "app/user") }
      try await store.keepVersions(5)
      let good = try await store.put(StoredProfile(name: "Ada"), for: "app/user")
      try await store.put(7, for: "app/user")
      try await store.delete("app/user")
      try await store.put(1, for: "app/new", expiringIn: .seconds(900))

      let history = try await store.history(of: "app/user")
      #expect(
        history.map(\.command) == ["put", "put", "delete"] && history.map(\.isAbsent) == [false, false, true])
      #expect(history[0].revision == good && history[0].user == (face == .client ? "default" : "cluster key"))
      #expect(try history[1].value() == 7)
      #expect(try await store.get("app/user", at: .revision(good)) == StoredProfile(name: "Ada"))
      let end = KeyValueMoment.time(millisecondsSince1970: try #require(history[2].millisecondsSince1970))
      #expect(try await store.get("app/user", at: end, as: Int.self) == nil)
      try await expectFailure(.notKept) {
        try await store.diff("app/user", from: .time(millisecondsSince1970: 1))
      }

      let seen = try await store.diff(prefix: "app/", from: .revision(good))
      #expect(
        seen.changes.map(\.to.key) == ["app/new", "app/user"]
          && seen.changes[0].to.timeToLive == .seconds(900))
      try await store.put(2, for: "app/new")
      try await expectFailure(.conditionFailed) {
        try await store.revert(prefix: "app/", to: .revision(good), ifUnchangedSince: seen.revision)
      }
      #expect(try await store.revert("app/user", to: .revision(good), ifUnchangedSince: seen.revision))
      #expect(try await store.revert(prefix: "app/", to: .revision(good)) == 1)
      #expect(try await store.keys().collected() == ["app/user"])
      #expect(try await store.eraseVersions(of: "app/user") == 3)
      try await expectFailure(.notKept) { try await store.get("app/user", at: .revision(good), as: Int.self) }
    }
  }
}
