import RaftCore
import RaftText

/// Backups in a bucket of an S3-compatible object store.
final class S3BackupStore: BackupStore {
  private let client: S3Client
  private let prefix: String

  init(_ bucket: String, prefix: String, _ settings: S3Settings) throws(BackupError) {
    client = try S3Client(bucket, settings)
    self.prefix = prefix
  }

  func put(_ content: UnsafeRawBufferPointer, as name: String) throws(BackupError) {
    _ = try client.send(.init("PUT", prefix + name), content)
  }

  func begin(_ name: String) throws(BackupError) -> any BackupObjectWriter {
    MultipartUpload(prefix + name, client)
  }

  func length(of name: String) throws(BackupError) -> UInt64? {
    do throws(BackupError) {
      let head = try client.send(.init("HEAD", prefix + name)).head
      guard let length = head["content-length"].flatMap({ UInt64($0) }) else {
        throw BackupError("the object store did not report the size of \(name)")
      }
      return length
    } catch {
      // The response to HEAD has no body, and therefore no error code.
      guard error.status == 404 else { throw error }
      return nil
    }
  }

  func names(below folder: String) throws(BackupError) -> [String] { try names(below: folder, after: "") }

  func names(below folder: String, after start: String) throws(BackupError) -> [String] {
    var names: [String] = []
    var token: String?
    repeat {
      var query = [("list-type", "2"), ("prefix", prefix + folder)]
      if token == nil, !start.isEmpty { query.append(("start-after", prefix + start)) }
      if let token { query.append(("continuation-token", token)) }
      let answer = S3ResponseXML(try client.send(.init("GET", "", query, answering: "ListBucketResult")).body)
      for key in answer.all("Contents", "Key") where key.hasPrefix(prefix) {
        let name = key.dropFirst(prefix.count)
        if folder.isEmpty || name.hasPrefix(folder + "/") { names.append(String(name)) }
      }
      token = answer["IsTruncated"] == "true" ? answer["NextContinuationToken"] : nil
    } while token != nil
    // Not every server knows `start-after`.
    return names.filter { $0 > start }
  }

  func delete(_ name: String) throws(BackupError) {
    do throws(BackupError) { _ = try client.send(.init("DELETE", prefix + name)) } catch {
      guard error.code == "NoSuchKey" else { throw error }
    }
  }

  func read(_ name: String, _ take: (Bytes, _ total: UInt64?) throws(BackupError) -> Void) throws(BackupError)
  {
    try client.read(prefix + name, take)
  }

  /// Removes the parts of unfinished objects. They cost money, and do not appear in any list of objects.
  func removeRemains(in folder: String, at now: UInt64) throws(BackupError) {
    let query = [("uploads", ""), ("prefix", prefix + folder)]
    let answer: S3ResponseXML
    do throws(BackupError) { answer = S3ResponseXML(try client.send(.init("GET", "", query)).body) } catch {
      // The right to list them is optional, because a lifecycle rule of the bucket can do the same.
      guard [403, 405, 501].contains(error.status) else { throw error }
      return
    }
    // Some object stores do not support multipart uploads, and list objects instead.
    guard answer.root == "ListMultipartUploadsResult" else { return }
    let keys = answer.all("Upload", "Key")
    let uploads = answer.all("Upload", "UploadId")
    let times = answer.all("Upload", "Initiated")
    guard keys.count == uploads.count, keys.count == times.count else { return }
    for ((key, upload), time) in zip(zip(keys, uploads), times) where key.hasPrefix(prefix + folder + "/") {
      guard let begin = CalendarTime(spelled: time), begin.seconds + 86_400 < now else { continue }
      _ = try client.send(.init("DELETE", key, [("uploadId", upload)]))
    }
  }
}

/// A multipart upload.
final class MultipartUpload: BackupObjectWriter {
  private let key: String
  private let client: S3Client
  private var upload: String?
  /// The tags that the server returned for the parts.
  private var tags: [String] = []

  init(_ key: String, _ client: S3Client) { (self.key, self.client) = (key, client) }

  func add(_ part: UnsafeRawBufferPointer) throws(BackupError) {
    let upload = if let upload { upload } else { try begin() }
    self.upload = upload
    let answer = try client.send(
      .init("PUT", key, [("partNumber", "\(tags.count + 1)"), ("uploadId", upload)]), part)
    guard let tag = answer.head["etag"] else {
      throw BackupError("the object store returned no ETag for an uploaded part", isPassing: true)
    }
    tags.append(tag)
  }

  private func begin() throws(BackupError) -> String {
    let request = S3Client.Request(
      "POST", key, [("uploads", "")], answering: "InitiateMultipartUploadResult")
    let answer = S3ResponseXML(try client.send(request).body)
    guard let upload = answer["UploadId"] else {
      throw BackupError("the object store does not support multipart uploads")
    }
    return upload
  }

  func complete() throws(BackupError) {
    guard let upload else { throw BackupError("an upload needs at least one part") }
    let parts = tags.enumerated().map { number, tag in
      "<Part><PartNumber>\(number + 1)</PartNumber><ETag>\(Self.escaped(tag))</ETag></Part>"
    }
    let body = Bytes("<CompleteMultipartUpload>\(parts.joined())</CompleteMultipartUpload>".utf8)
    do throws(BackupError) {
      // Amazon ends that name with `Result`, and some other servers with `Response`.
      _ = try client.send(
        .init("POST", key, [("uploadId", upload)], answering: "CompleteMultipartUpload"), body)
    } catch {
      // An earlier attempt may have succeeded although its response was lost. The size of the object shows
      // whether it did.
      guard error.code == "NoSuchUpload" else { throw error }
    }
    self.upload = nil
  }

  func abandon() {
    guard let upload else { return }
    _ = try? client.send(.init("DELETE", key, [("uploadId", upload)]))
  }

  private static func escaped(_ text: String) -> String {
    text.reduce(into: "") { text, character in
      switch character {
      case "&": text += "&amp;"
      case "<": text += "&lt;"
      case "\"": text += "&quot;"
      default: text.append(character)
      }
    }
  }
}
