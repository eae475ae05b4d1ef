import ArgumentParser
import RaftCore
import RaftSystem
import RaftTwin

/// Lets libFuzzer search for commands and scripts that reach new code.
struct GuidedFuzz: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "guided", abstract: "Runs commands and scripts that libFuzzer selects by their coverage.")

  @Argument(
    parsing: .captureForPassthrough,
    help: "The options of libFuzzer, and a folder for the corpus, or inputs to run again.")
  var arguments: [String] = []

  func run() throws {
    #if LIBFUZZER
    var words: [UnsafeMutablePointer<CChar>?] = (["raftfuzz"] + arguments).map { strdup($0) } + [nil]
    var count = Int32(words.count - 1)
    throw words.withUnsafeMutableBufferPointer { words in
      var start = words.baseAddress
      return ExitCode(runDriver(&count, &start) { test(Bytes(UnsafeBufferPointer(start: $0, count: $1))) })
    }
    #else
    throw ValidationError("this build has no libFuzzer; run 'make fuzz-guided'")
    #endif
  }
}

#if LIBFUZZER
/// Runs an input. The result -1 keeps a slow one out of the corpus, where its variants would take all the time.
private func test(_ input: Bytes) -> Int32 {
  let start = ProcessorTime.milliseconds
  do throws(FuzzFailure) {
    try GuidedInput.run(input)
  } catch {
    preconditionFailure(error.reason)
  }
  return ProcessorTime.milliseconds - start > 100 ? -1 : 0
}

/// Changes an input in place, and returns its new length. libFuzzer finds this function by its name.
@_cdecl("LLVMFuzzerCustomMutator")
package func mutateInput(_ data: UnsafeMutablePointer<UInt8>, _ count: Int, _ countMax: Int, _ seed: UInt32)
  -> Int
{
  let input = Bytes(UnsafeBufferPointer(start: data, count: count))
  let changed = GuidedInput.mutated(input, seed: UInt64(seed)) { word in
    var buffer = word + Bytes(repeating: 0, count: 32)
    let length = mutateBytes(&buffer, word.count, word.count + 32)
    return Bytes(buffer.prefix(length))
  }
  data.update(from: changed, count: min(changed.count, countMax))
  return min(changed.count, countMax)
}

@_silgen_name("LLVMFuzzerMutate")
func mutateBytes(_ data: UnsafeMutablePointer<UInt8>, _ count: Int, _ countMax: Int) -> Int

@_silgen_name("LLVMFuzzerRunDriver")
func runDriver(
  _ count: UnsafeMutablePointer<Int32>,
  _ words: UnsafeMutablePointer<UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>?>,
  _ test: @convention(c) (UnsafePointer<UInt8>?, Int) -> Int32
) -> Int32
#endif
