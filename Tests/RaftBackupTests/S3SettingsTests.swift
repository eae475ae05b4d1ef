import Foundation
import RaftCore
import RaftText
import Testing

@testable import RaftBackup

@Suite("Settings for object stores")
struct S3SettingsTests {
  private func settings(_ variables: [String: String], _ files: [String: String] = [:]) -> S3Settings {
    S3Settings(variable: { variables[$0] }, file: { files[$0] })
  }

  private let files = [
    "/home/x/.aws/credentials": """
    [default]
    aws_access_key_id = A
    aws_secret_access_key=B=

    # a comment
    [backup]
    aws_access_key_id = C
    aws_secret_access_key = D
    aws_session_token = E
    """,
    "/home/x/.aws/config": "[default]\nregion = eu-west-1\n[profile backup]\nregion=eu-north-1\n",
  ]

  @Test("keys come from the environment or, failing that, from the profile")
  func credentials() throws {
    let own = settings(["AWS_ACCESS_KEY_ID": "X", "AWS_SECRET_ACCESS_KEY": "Y", "HOME": "/home/x"], files)
    #expect(try own.origin() == .keys(S3Credentials(accessKey: "X", secretKey: "Y")))
    let standard = settings(["HOME": "/home/x"], files)
    #expect(try standard.origin() == .keys(S3Credentials(accessKey: "A", secretKey: "B=")))
    #expect(standard.region == "eu-west-1")
    let named = settings(["HOME": "/home/x", "AWS_PROFILE": "backup"], files)
    #expect(try named.origin() == .keys(S3Credentials(accessKey: "C", secretKey: "D", sessionToken: "E")))
    #expect(named.region == "eu-north-1")
    #expect(try settings([:]).origin() == .instanceOrContainer)
  }

  @Test("incomplete settings are reported by name")
  func faults() {
    #expect(throws: BackupError("AWS_ACCESS_KEY_ID is set, and AWS_SECRET_ACCESS_KEY is not")) {
      try settings(["AWS_ACCESS_KEY_ID": "X"]).origin()
    }
    #expect(throws: BackupError.self) {
      try settings(["AWS_PROFILE": "other", "HOME": "/home/x"], files).origin()
    }
  }

  @Test("a URL specifies the server")
  func endpoints() throws {
    let endpoint = try HTTPEndpoint("https://[::1]:9000/store/", of: "X")
    #expect(endpoint.host == "::1" && endpoint.port == 9_000 && endpoint.path == "/store")
    #expect(endpoint.authority == "[::1]:9000")
    #expect(try HTTPEndpoint("http://a.b", of: "X").authority == "a.b")
    for text in ["a.b", "http://", "http://a:b", "http://a:0", "ftp://a", "http://user@a", "http://a?b"] {
      #expect(throws: BackupError("X must be http://HOST:PORT or https://HOST:PORT, without user or query")) {
        try HTTPEndpoint(text, of: "X")
      }
    }
  }

  @Test(
    "the URL of a resource keeps its path and its query",
    arguments: [
      ("http://localhost:4144/", "/"), ("http://localhost:4144", "/"),
      ("http://[::1]/v2//role/", "/v2//role/"),
      ("https://a/b%20c?id=%2F", "/b%20c?id=%2F"), ("http://a/b\r\nc", "/b%0D%0Ac"),
    ])
  func resources(_ url: String, _ target: String) throws {
    #expect(try HTTPEndpoint.resource(url, of: "X").target == target)
  }

  @Test("a profile that isn't text is an error, and not a missing one")
  func encoding() throws {
    let file = FileManager.default.temporaryDirectory.appending(path: "raftnode-\(UUID().uuidString)")
    try Data("[default]\n# caf".utf8 + [0xE9]).write(to: file)
    defer { try? FileManager.default.removeItem(at: file) }
    let settings = S3Settings(
      variable: { $0 == "AWS_CONFIG_FILE" ? file.path : nil }, file: S3Settings.text)
    #expect(throws: BackupError("\(file.path) is not UTF-8 text of at most 1 MiB; save it as UTF-8")) {
      try settings.checkProfile()
    }
  }

  private func profile(_ config: String, _ variables: [String: String] = [:]) -> S3Settings {
    settings(variables.merging(["HOME": "/h"]) { $1 }, ["/h/.aws/config": config])
  }

  @Test(
    "keys are found in files as people save them",
    arguments: [
      "[default] # prod\naws_access_key_id = A\naws_secret_access_key = B#;",
      "[default]\r\nAWS_ACCESS_KEY_ID: A # old\r\naws_secret_access_key=B#;\t; new\r\naws_session_token =\r\n",
      "[profile default]\n  aws_access_key_id = A\n  aws_secret_access_key = B#;",
      "[default]\naws_access_key_id = A\ns3 =\n  aws_access_key_id = no\n[x]\n[default]\naws_secret_access_key = B#;",
    ])
  func spellings(_ text: String) throws {
    #expect(try profile(text).origin() == .keys(S3Credentials(accessKey: "A", secretKey: "B#;")))
  }

  @Test("white space around a variable does not count")
  func whiteSpace() throws {
    let own = settings([
      "AWS_ACCESS_KEY_ID": "X\n", "AWS_SECRET_ACCESS_KEY": " Y\r\n", "AWS_SESSION_TOKEN": "\n",
    ])
    #expect(try own.origin() == .keys(S3Credentials(accessKey: "X", secretKey: "Y")))
  }

  @Test("a profile may name a program or a role, and says why it cannot be used")
  func origins() throws {
    let config = """
      [profile "a b"]
      credential_process = "/opt/my tool" --for 'x #1' a\\ b
      [profile role]
      role_arn = R
      source_profile = a b
      [profile loop]
      role_arn = R
      source_profile = loop
      [profile sso]
      sso_session = work
      [profile plain]
      region = eu-west-1
      """
    func origin(_ name: String) throws -> CredentialConfiguration {
      try profile(config, ["AWS_PROFILE": name]).origin()
    }
    let process = CredentialConfiguration.process(["/opt/my tool", "--for", "x #1", "a b"])
    #expect(try origin("a b") == process)
    #expect(try origin("role") == .role(.init(arn: "R", session: "raftnode"), from: process))
    #expect(try origin("plain") == .instanceOrContainer)
    for (name, reason) in [("loop", "its own source"), ("sso", "export-credentials"), ("typo", "no profile")]
    {
      #expect(#expect(throws: BackupError.self) { try origin(name) }?.description.contains(reason) == true)
    }
  }

  @Test("a program for credentials is bounded, and its failure is reported")
  func processes() throws {
    #expect(try CredentialProcess.output(of: ["echo", "$HOME"]) == Bytes("$HOME\n".utf8))
    let failures = [
      (["false"], 60, "has failed"), (["/no/such"], 60, "No such file"), (["yes"], 60, "prints too much"),
      (["sleep", "100"], 0, "timed out"),
    ]
    for (words, seconds, reason) in failures {
      let error = #expect(throws: BackupError.self) {
        try CredentialProcess.output(of: words, within: UInt64(seconds))
      }
      #expect(error?.description.contains(reason) == true, "\(words)")
    }
    for text in ["2026-01-31T08:00:00+00:00", "2026-01-31T09:30:00.5+01:30", "2026-01-31 03:00:00-0500"] {
      #expect(CalendarTime(spelled: text)?.compact == "20260131T080000Z")
    }
    let answer = #"{"AccessKeyId":"a","SecretAccessKey":"s","Token":"","SessionToken":null,"Version":1}"#
    #expect(try S3CredentialProvider.credentials(Bytes(answer.utf8), of: "program").sessionToken == nil)
  }

  @Test("a server that is set anywhere replaces Amazon's, for both services", arguments: ["s3", "sts"])
  func ownServers(_ service: String) throws {
    func host(_ config: String, _ variables: [String: String] = [:]) throws -> String {
      try profile(config, variables).endpoint(of: service, in: "auto").host
    }
    let plain = "[default]\nendpoint_url = http://profile\n"
    let section = plain + "services = own\n[services own]\n\(service) =\n  endpoint_url = http://section"
    let general = ["AWS_ENDPOINT_URL": "http://general"]
    #expect(try host(plain) == "profile")
    #expect(try host(section) == "section")
    #expect(try host(section, general) == "general")
    #expect(
      try host(section, general.merging(["AWS_ENDPOINT_URL_\(service.uppercased())": "http://one"]) { $1 })
        == "one")
    #expect(throws: BackupError.self) { try host(plain, ["AWS_PROFILE": "typo"]) }
    #expect(throws: BackupError.self) { try host("[default]\nservices = typo") }
    #expect(throws: BackupError.self) { try host("[default]\nendpoint_url = minio:9000") }
  }

  @Test("Amazon's hosts depend on the partition, and hold the bucket's name if they can")
  func hosts() throws {
    func host(_ bucket: String, _ region: String, _ fields: String = "") throws -> String {
      let place = try profile("[default]\n" + fields).endpoint(ofBucket: bucket, in: region)
      return place.endpoint.host + (place.isInPath ? "/" : "")
    }
    #expect(try host("b", "cn-north-1") == "b.s3.cn-north-1.amazonaws.com.cn")
    #expect(try host("b", "eusc-de-east-1") == "b.s3.eusc-de-east-1.amazonaws.eu")
    #expect(
      try host("b", "us-gov-west-1", "use_fips_endpoint=true") == "b.s3-fips.us-gov-west-1.amazonaws.com")
    #expect(
      try host("b", "eu-west-1", "use_dualstack_endpoint=true") == "b.s3.dualstack.eu-west-1.amazonaws.com")
    for bucket in ["a.b", "Old_Name"] {
      #expect(try host(bucket, "us-east-1") == "s3.us-east-1.amazonaws.com/")
    }
    #expect(try settings([:]).endpoint(of: "sts", in: "cn-north-1").host == "sts.cn-north-1.amazonaws.com.cn")
    #expect(throws: BackupError.self) { try host("b", "x.example.org/") }
    let style = "\ns3 =\n  addressing_style = virtual"
    #expect(try host("b", "auto", "endpoint_url = https://own") == "own/")
    #expect(try host("b", "auto", "endpoint_url = https://own" + style) == "b.own")
    #expect(try host("b", "auto", "endpoint_url = https://127.0.0.1" + style) == "127.0.0.1/")
  }

  @Test("a proxy is used unless NO_PROXY covers the server")
  func proxies() throws {
    func proxy(_ url: String, except: String = "") throws -> HTTPProxy? {
      let variables = ["HTTPS_PROXY": "u:p%40@proxy:3128", "no_proxy": except]
      return try HTTPProxy(for: try HTTPEndpoint(url, of: "X")) { variables[$0] }
    }
    #expect(try proxy("https://a.test")?.endpoint.description == "http://proxy:3128")
    #expect(try proxy("https://a.test")?.login == "Basic dTpwQA==")
    #expect(try proxy("http://a.test") == nil)
    for list in ["*", "x, A.test", ".test", "*.test", "a.test:443"] {
      #expect(try proxy("https://a.test", except: list) == nil, "\(list)")
    }
    for list in ["est", "b.a.test", "a.test:80", "10.0.0.0/8"] {
      #expect(try proxy("https://a.test", except: list) != nil, "\(list)")
    }
    #expect(try proxy("https://10.1.2.3", except: "10.0.0.0/15") == nil)
    #expect(try proxy("https://10.2.2.3", except: "10.0.0.0/15") != nil)
    #expect(try proxy("https://[::1]:9000", except: "::1") == nil)
  }
}
