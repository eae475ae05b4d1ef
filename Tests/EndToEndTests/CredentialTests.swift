import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Backups with credentials from a service", .tags(.heavy), .enabled(if: ObjectStore.python != nil))
  struct CredentialTests {
    enum Service: CaseIterable {
      case webIdentity
      case container
      case machine

      /// The settings of a node that uses the service.
      func settings(_ store: ObjectStore, tokenFile: String) -> [String: String] {
        let server = store.environment["AWS_ENDPOINT_URL_S3"] ?? ""
        let own =
          switch self {
          case .webIdentity:
            [
              "AWS_WEB_IDENTITY_TOKEN_FILE": tokenFile, "AWS_ENDPOINT_URL_STS": server,
              "AWS_ROLE_ARN": "arn:aws:iam::123456789012:role/backup",
            ]
          case .container:
            [
              "AWS_CONTAINER_CREDENTIALS_FULL_URI": "\(server)/container",
              "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": tokenFile,
            ]
          // CI turns the service off for all other processes, whose endpoint would be the real one.
          case .machine: ["AWS_EC2_METADATA_SERVICE_ENDPOINT": server, "AWS_EC2_METADATA_DISABLED": "false"]
          }
        return own.merging(["AWS_ENDPOINT_URL_S3": server, "AWS_SHARED_CREDENTIALS_FILE": "/dev/null"]) { $1 }
      }

      /// The request to which the service returns credentials.
      var request: String {
        switch self {
        case .webIdentity: "POST / "
        case .container: "GET /container"
        case .machine: "GET /latest/meta-data/iam/security-credentials/backup"
        }
      }
    }

    @Test("are signed with current credentials, even if those expire midway", arguments: Service.allCases)
    func renewal(_ service: Service) async throws {
      // The service is busy at first. Each request to the bucket takes a second, and credentials expire after
      // two.
      let store = try ObjectStore(.moto, faults: ["503:\(service.request)", "slow:/default"])
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      let token = "\(folder.path)/token"
      try "secret\n".write(toFile: token, atomically: true, encoding: .utf8)
      try await withCluster(of: 1, environment: service.settings(store, tokenFile: token)) { cluster in
        let node = cluster.nodes[0]
        let ip = ["--ip", node.address]
        let test = try operate(["backup", "test", "s3://default"] + ip)
        #expect(test.end == .exited(0), "\(test)")
        #expect(store.requests.filter { $0.hasPrefix(service.request) }.count > 2)
        #expect(try operate(["backup", "schedule", "s3://default"] + ip).end == .exited(0))
        let name = try eventually("the backup is complete", within: 60) { try BackupFacts(of: node).lastName }
        #expect(try store.objects().keys.filter { !$0.hasSuffix(".log") } == [name])
      }
    }
  }
}
