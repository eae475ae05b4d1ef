// The calls of the operating system: a clock, a directory and a socket.

import Foundation
import RaftCore

struct Failure: Error, CustomStringConvertible {
  let description: String
}

/// Returns the result of a system call, or throws its error.
@discardableResult
func check(_ result: Int32, _ action: @autoclosure () -> String) throws -> Int32 {
  guard result < 0 else { return result }
  let reason = String(cString: strerror(errno))
  throw Failure(description: "cannot \(action()): \(reason)")
}

func report(_ line: String) { FileHandle.standardError.write(Data("\(line)\n".utf8)) }

#if os(Linux)
private let (datagramType, suspendAwareClock) = (Int32(SOCK_DGRAM.rawValue), CLOCK_BOOTTIME)
func syncToDisk(_ descriptor: Int32) throws { try check(fsync(descriptor), "sync") }
#else
private let (datagramType, suspendAwareClock) = (SOCK_DGRAM, CLOCK_MONOTONIC)
/// On macOS, `fsync` leaves the data in the drive's cache.
func syncToDisk(_ descriptor: Int32) throws { try check(fcntl(descriptor, F_FULLFSYNC), "sync") }
#endif

// example: clock
/// Returns the time in ticks of 10 ms, on a clock that also counts while the machine sleeps.
func now() -> Ticks {
  var time = timespec()
  clock_gettime(suspendAwareClock, &time)
  return Ticks(UInt64(time.tv_sec) * 100 + UInt64(time.tv_nsec) / 10_000_000)
}
// end

/// A directory that is locked until this process ends, because two processes under one ID could vote twice in a term.
struct Directory {
  let path: String
  private let descriptor: Int32

  init(_ path: String) throws {
    (self.path, descriptor) = (path, try check(open(path, O_RDONLY | O_DIRECTORY), "open \(path)"))
    try check(flock(descriptor, LOCK_EX | LOCK_NB), "lock \(path), which another process may be using")
  }

  init(creating path: String) throws {
    try check(mkdir(path, 0o700), "create \(path)")
    let parent = try check(open("\(path)/..", O_RDONLY), "open the parent of \(path)")
    defer { close(parent) }
    try syncToDisk(parent)
    try self.init(path)
  }

  func read(_ name: String) throws -> Bytes {
    let descriptor = try check(open("\(path)/\(name)", O_RDONLY), "open \(path)/\(name)")
    return Bytes(try FileHandle(fileDescriptor: descriptor, closeOnDealloc: true).readToEnd() ?? Data())
  }

  // example: replace-file
  /// Replaces a file atomically and durably, and returns it for appending.
  func replace(_ name: String, with bytes: Bytes) throws -> FileHandle {
    let draft = "\(path)/\(name).new"
    let created = try check(open(draft, O_WRONLY | O_CREAT | O_TRUNC, 0o600), "create \(draft)")
    let file = FileHandle(fileDescriptor: created, closeOnDealloc: true)
    try file.write(contentsOf: bytes)
    try syncToDisk(created)
    try check(rename(draft, "\(path)/\(name)"), "rename \(draft)")
    try syncToDisk(descriptor)
    return file
  }
  // end
}

/// A UDP socket. Raft tolerates lost, repeated and reordered messages, so it needs no connections.
struct DatagramSocket {
  private let descriptor: Int32
  private static let addressBytes = socklen_t(MemoryLayout<sockaddr_in>.size)

  init(at member: Member) throws {
    descriptor = try check(socket(AF_INET, datagramType, 0), "create a socket")
    try check(fcntl(descriptor, F_SETFL, O_NONBLOCK), "configure a socket")
    var address = sockaddr_in(member)
    try check(address.withPointer { bind(descriptor, $0, Self.addressBytes) }, "listen at \(member.address)")
  }

  /// Drops the bytes if they can't be sent at once.
  func send(_ bytes: Bytes, to receiver: sockaddr_in) {
    var address = receiver
    _ = address.withPointer { sendto(descriptor, bytes, bytes.count, 0, $0, Self.addressBytes) }
  }

  func receive(withinTicks ticks: UInt64) -> (bytes: Bytes, sender: sockaddr_in)? {
    var request = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
    guard poll(&request, 1, Int32(clamping: ticks * 10)) > 0 else { return nil }
    var (buffer, sender, length) = (Bytes(repeating: 0, count: 1 << 16), sockaddr_in(), Self.addressBytes)
    let count = sender.withPointer { recvfrom(descriptor, &buffer, buffer.count, 0, $0, &length) }
    return count < 0 ? nil : (Bytes(buffer[..<count]), sender)
  }
}

extension sockaddr_in {
  /// Parses the address of a member, as `bootstrap` writes it.
  init(_ member: Member) {
    let parts = member.address.split(separator: ":").map(String.init)
    self.init()
    sin_family = sa_family_t(AF_INET)
    sin_addr.s_addr = inet_addr(parts[0])
    sin_port = (UInt16(parts[1]) ?? 0).bigEndian
  }

  fileprivate mutating func withPointer<Result>(_ body: (UnsafeMutablePointer<sockaddr>) -> Result) -> Result
  {
    withUnsafeMutablePointer(to: &self) { $0.withMemoryRebound(to: sockaddr.self, capacity: 1, body) }
  }
}
