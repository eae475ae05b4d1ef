import RaftCore

extension BackupError {
  /// Returns the error in an object store's response, or nil if the request succeeded.
  ///
  /// A response with status 200 can contain an error, because the server starts to respond before it has
  /// combined the parts of an object.
  package static func ofAnswer(_ head: HTTPResponseHead, _ body: Bytes, to endpoint: String) -> BackupError? {
    let xml = S3ResponseXML(body)
    let isError = xml.root == "Error"
    guard !(200...299).contains(head.status) || isError else { return nil }
    let code = isError ? xml["Code"] ?? "" : ""
    let isPassing =
      head.status >= 500 || head.status == 429 || head.status == 408
      || ["SlowDown", "RequestTimeout", "InternalError", "ServiceUnavailable", "ExpiredToken"].contains(code)
      || head.status == 200
    var text = "\(endpoint) answered \(head.status)"
    if !code.isEmpty { text += " \(code)" }
    if let message = xml["Message"] {
      text += ": \(message.prefix(200))"
      if text.hasSuffix(".") { text.removeLast() }
    }
    if let advice = advice(on: code, head.status) { text += ". \(advice)" }
    return BackupError(text, isPassing: isPassing, code: code, status: head.status)
  }

  /// Whether the object is in an archive storage class, where it is listed, but can't be read.
  var isInColdStorage: Bool { code == Self.coldStorageCode }
  private static var coldStorageCode: String { "InvalidObjectState" }

  private static func advice(on code: String, _ status: Int) -> String? {
    switch code {
    case "RequestTimeTooSkewed": "The clock of this machine is wrong"
    case "SecondLevelDomainForbidden", "PathStyleDomainForbidden":
      "Set addressing_style = virtual below s3 = in the profile"
    case "" where status == 407: "The proxy needs a login: http://USER:PASSWORD@HOST:PORT"
    case coldStorageCode: "The object is in an archive storage class, such as Glacier; restore it there first"
    case "NoSuchBucket": "Create the bucket first"
    case "InvalidAccessKeyId", "SignatureDoesNotMatch": "The credentials are wrong"
    case "AccessDenied":
      "To read backups, the credentials need permission to list and get objects; only to make them, also to put and delete"
    case "" where status == 403: "The credentials are wrong, or lack a permission"
    default: nil
    }
  }
}
