#if os(Linux)
import RaftCSystem

/// Waits for sockets with a single epoll descriptor.
final class EpollQueue: SocketEventQueue {
  private static let eventsMax = 512
  /// The mark of events that end a wait but do not come from a socket.
  private static let waking = UInt64.max
  /// The time to sleep if waiting for sockets is impossible, in nanoseconds.
  private static let restNanoseconds = 1_000_000

  private let descriptor = epoll_create1(Int32(EPOLL_CLOEXEC))
  private let waker = eventfd(0, Int32(EFD_CLOEXEC | EFD_NONBLOCK))
  /// Whether the queue can wait and be woken. If not, the system had no descriptors or memory left. In that
  /// case, ``add(_:_:mark:)`` returns false for every socket.
  private let canWait: Bool
  /// The timer for waits that end between two milliseconds, because epoll counts only whole ones. It is -1
  /// until it is needed.
  private var timer: Int32 = -1
  private let events = UnsafeMutablePointer<epoll_event>.allocate(capacity: EpollQueue.eventsMax)

  init() {
    var event = Self.event([], mark: Self.waking)
    // Each write is reported once, so the counter, which has 64 bits, is never read.
    event.events = EPOLLIN.rawValue | EPOLLET.rawValue
    canWait = waker >= 0 && epoll_ctl(descriptor, EPOLL_CTL_ADD, waker, &event) == 0
  }

  deinit {
    events.deallocate()
    for descriptor in [timer, waker, descriptor] where descriptor >= 0 { close(descriptor) }
  }

  private static func event(_ interest: SocketInterest, mark: UInt64) -> epoll_event {
    var event = epoll_event()
    if interest.contains(.reading) { event.events |= EPOLLIN.rawValue }
    if interest.contains(.writing) { event.events |= EPOLLOUT.rawValue }
    event.data.u64 = mark
    return event
  }

  func add(_ socket: Int32, _ interest: SocketInterest, mark: UInt64) -> Bool {
    var event = Self.event(interest, mark: mark)
    return canWait && epoll_ctl(descriptor, EPOLL_CTL_ADD, socket, &event) == 0
  }

  func change(_ socket: Int32, to interest: SocketInterest, mark: UInt64) {
    var event = Self.event(interest, mark: mark)
    epoll_ctl(descriptor, EPOLL_CTL_MOD, socket, &event)
  }

  func remove(_ socket: Int32) {
    var event = epoll_event()
    epoll_ctl(descriptor, EPOLL_CTL_DEL, socket, &event)
  }

  func wake() {
    var one: UInt64 = 1
    _ = write(waker, &one, MemoryLayout<UInt64>.size)
  }

  func wait(nanoseconds: UInt64, _ tell: (SocketReadiness) -> Void) {
    guard canWait else { return rest(nanoseconds) }
    if nanoseconds % 1_000_000 != 0 { setTimer(nanoseconds) }
    let milliseconds = Int32(clamping: nanoseconds / 1_000_000 + (nanoseconds % 1_000_000 == 0 ? 0 : 1))
    let count = epoll_wait(descriptor, events, Int32(Self.eventsMax), milliseconds)
    for position in 0..<max(0, Int(count)) {
      let event = events[position]
      guard event.data.u64 != Self.waking else { continue }
      let isGone = event.events & (EPOLLHUP.rawValue | EPOLLERR.rawValue) != 0
      tell(
        SocketReadiness(
          mark: event.data.u64, isReadable: isGone || event.events & EPOLLIN.rawValue != 0,
          isWritable: isGone || event.events & EPOLLOUT.rawValue != 0))
    }
  }

  private func rest(_ nanoseconds: UInt64) {
    guard nanoseconds > 0 else { return }
    var time = timespec(tv_sec: 0, tv_nsec: Self.restNanoseconds)
    nanosleep(&time, nil)
  }

  private func setTimer(_ nanoseconds: UInt64) {
    if timer < 0 {
      timer = timerfd_create(CLOCK_MONOTONIC, Int32(TFD_CLOEXEC | TFD_NONBLOCK))
      var event = epoll_event()
      // The timer reports each expiry once, and is never read.
      event.events = EPOLLIN.rawValue | EPOLLET.rawValue
      event.data.u64 = Self.waking
      epoll_ctl(descriptor, EPOLL_CTL_ADD, timer, &event)
    }
    var alarm = itimerspec()
    alarm.it_value = timespec(
      tv_sec: Int(nanoseconds / 1_000_000_000), tv_nsec: Int(nanoseconds % 1_000_000_000))
    timerfd_settime(timer, 0, &alarm, nil)
  }
}
#endif
