import RaftServer

extension ClusterReport {
  /// The options that differ between the nodes, or that have outlived their purpose. They aren't problems, because a rolling
  /// restart changes one node after the other.
  var notesOfOptions: [String] {
    let options = views.flatMap { view in
      view.sharedOptions.map { option in
        let name = option.prefix { $0 != "=" }
        return (name: String(name), value: String(option.dropFirst(name.count + 1)), address: view.address)
      }
    }
    var notes: [String] = []
    for name in Set(options.map(\.name)).sorted() {
      let nodes = Dictionary(grouping: options.filter { $0.name == name }, by: \.value)
      guard nodes.count > 1 else { continue }
      let parts = nodes.map { "\($0.key) at \(Words.list($0.value.map(\.address)))" }.sorted()
      notes.append("--\(name) should be the same on all nodes, but is \(parts.joined(separator: "; ")).")
    }
    let lenient = views.filter { $0.sharedOptions.contains("plain-peers=true") }.map(\.address)
    if !lenient.isEmpty, newest.members.allSatisfy(answers), views.allSatisfy({ $0.isEncrypted == true }) {
      notes.append(
        "All members have a key, but --plain-peers still admits nodes without one at \(Words.list(lenient)). Restart without it."
      )
    }
    return notes
  }
}
