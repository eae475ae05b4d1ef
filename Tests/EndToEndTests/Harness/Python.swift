import Foundation

@testable import RaftSmokeTests

/// Returns a Python that has these modules: the one that `.ci/run` sets up, or the system's own.
func findPython(with modules: String...) -> String? {
  let own = BuiltProduct.packageDirectory.appendingPathComponent(".build/python/bin/python3").path
  // Importing them can take seconds of CPU time, and a probe that times out would skip tests.
  let search = "import importlib.util, sys; sys.exit(not all(map(importlib.util.find_spec, sys.argv[1:])))"
  return [own, "python3"].first {
    (try? ChildProcess($0, ["-c", search] + modules).awaitEnd()) == .exited(0)
  }
}

/// The Python that finds the modules of `Tests/Scenarios` and their harness.
let scenarioPython = BuiltProduct.packageDirectory.path + "/Scripts/python.sh"
