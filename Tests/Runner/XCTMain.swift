import Testing

// With this entry point, SwiftPM doesn't search for XCTest cases, of which there are none. That search needs an index of
// every module, which slows each build, and it runs again whenever the selection of test modules changes.
//
// Only Scripts/build.sh uses it, because `swift test` skips Swift Testing in a package that has its own entry point.

await Testing.__swiftPMEntryPoint() as Never
