import DequeModule

/// The reads of one client that wait for the disk, and those behind them.
///
/// They start in order. Counter-example: a client asks for a flag and then for the data that was written before it.
/// The second read overtakes the first, and the client sees the flag without the data.
final class DiskBoundReadQueue {
  private var reads: Deque<(isFetched: Bool, start: () -> Void)> = []
  private var firstNumber = 0

  var isEmpty: Bool { reads.isEmpty }

  /// Adds a read, and returns the function to call once its records are in memory.
  func add(_ start: @escaping () -> Void) -> () -> Void {
    let number = firstNumber + reads.count
    reads.append((false, start))
    return { [self] in
      reads[number - firstNumber].isFetched = true
      while reads.first?.isFetched == true {
        firstNumber += 1
        let read = reads.removeFirst()
        read.start()
      }
    }
  }
}
