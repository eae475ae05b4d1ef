// One server of a shop. Both versions share this file, and differ in Shop.swift.
//
//   swift run RaftShopVersion1 DIRECTORY ADDRESS [PEER...]
//
// It answers each line of its input with one line. At the end of the input, it stops.
import Foundation
import RaftReplica

let arguments = Array(CommandLine.arguments.dropFirst())
guard arguments.count >= 2 else {
  print("usage: DIRECTORY ADDRESS [PEER...]")
  exit(64)
}
let replica = try await Replica.start(
  Shop(), at: arguments[1], peers: Array(arguments.dropFirst(2)), store: .folder(arguments[0]))

while let line = readLine() {
  let words = line.split(separator: " ").map(String.init)
  var answer: String
  do {
    answer = try await respond(to: words, on: replica)
  } catch {
    answer = "error: \(error)"
  }
  // Unlike `print`, this doesn't hold the line back if the output is a pipe.
  FileHandle.standardOutput.write(Data("\(answer)\n".utf8))
}
await replica.stop()
