// SwiftPM looks for an entry point in the parent directory of each test module. This module leads it to XCTMain.swift.
