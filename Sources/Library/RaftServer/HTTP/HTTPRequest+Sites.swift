import RaftCore

// The rules by which no other site can use a node through a visitor's browser. The browser may be on the node's machine, or
// may add a remembered password by itself. There are three ways:
//
// 1. The site sends a request to the node. Browsers name the sender, and `crossSiteRefusal` rejects it. Programs name none.
// 2. The site includes an answer as a script, an image or a frame, for which a browser may name no sender. That changes
//    nothing, and the fields of each `HTTPResponse` make the browser withhold the answer. None of them allows CORS.
// 3. The site points its own name at the node, so that the browser takes both for one origin. A browser has no password or
//    certificate for that name, so `isAddressed` must hold for each request without one.

extension HTTPRequest {
  /// The endings of names that nobody can register.
  private static let privateSuffixes = [".localhost", ".internal", ".svc", ".cluster.local"]
  private static let formTypes = ["application/x-www-form-urlencoded", "multipart/form-data", "text/plain"]

  /// Returns why the request is refused as one that another site has made a browser send; nil if it isn't.
  ///
  /// - Parameter allowsLinks: Whether a link on another site may open the answer in a window.
  package func crossSiteRefusal(allowsLinks: Bool) -> String? {
    let isOwn: Bool
    if let site = self[.fetchSite] {
      // This comes first, because it is also right behind a proxy that replaces the Host. Another port is `same-site`.
      let isLink = method == .get && self[.fetchDestination]?.loweredText == "document"
      isOwn = ["same-origin", "none"].contains(site.loweredText) || allowsLinks && isLink
    } else if let origin = self[.origin] {
      // Browsers send Sec-Fetch-Site only by TLS and to loopback.
      isOwn = ["http://", "https://"].contains { $0 + host.loweredText == origin.loweredText }
    } else {
      // Old browsers post forms without an Origin.
      guard method == .post, Self.formTypes.contains(mediaType) else { return nil }
      return "a form on another site may have sent this; send a POST without a body and a Content-Type"
    }
    return isOwn ? nil : "a page of another origin has sent this request; only the node's own pages may"
  }

  /// Returns whether the client has called the node by an IP address, a private name, or the host of one of `addresses`.
  package func isAddressed(toOneOf addresses: @autoclosure () -> [String]) -> Bool {
    let name = host.prefix { $0 != UInt8(ascii: ":") }.loweredText
    return !name.contains(".") || name.hasPrefix("[") || name.allSatisfy { "0123456789.".contains($0) }
      || Self.privateSuffixes.contains { name.hasSuffix($0) }
      || addresses().contains { $0.lowercased().hasPrefix("\(name):") }
  }
}
