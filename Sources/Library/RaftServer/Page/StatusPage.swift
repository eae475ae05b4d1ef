import RaftCore
import RaftDigest
import RaftText

/// The console, which shows the cluster as one node knows it, and the keys if it has any. It loads nothing from other servers.
///
/// Package.swift compiles the web files of this directory into `PackageResources`.
enum StatusPage {
  private static let style = PackageResources.page_css

  /// The parts of the script, each after those that it needs at its start.
  private static var script: Bytes {
    let parts: [Bytes] = [
      PackageResources.basics_js, PackageResources.text_js, PackageResources.charts_js,
      PackageResources.cluster_js, PackageResources.teams_js, PackageResources.api_js,
      PackageResources.tree_js, PackageResources.value_js, PackageResources.editor_js,
      PackageResources.main_js,
    ]
    return Bytes(parts.joined())
  }

  /// `page.html`, with the style sheet and the script in the two lines that it has for them.
  static let html: Bytes = PackageResources.page_html.split(separator: 0x0A).flatMap { line -> Bytes in
    switch String(decoding: line, as: UTF8.self) {
    case "<style></style>": element("style", style)
    case "<script></script>": element("script", script)
    default: Bytes(line) + [0x0A]
    }
  }

  /// The content security policy.
  static let policy =
    "default-src 'none'; img-src data:; connect-src 'self'; style-src '\(hash(style))'; "
    + "script-src '\(hash(script))'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
    // The browser then refuses to parse any string of the script as HTML.
    + "require-trusted-types-for 'script'"

  private static func element(_ name: String, _ content: Bytes) -> Bytes {
    Bytes("<\(name)>".utf8) + content + Bytes("</\(name)>\n".utf8)
  }

  /// Returns the hash by which a policy allows a part of the page.
  private static func hash(_ text: Bytes) -> String {
    "sha256-" + SHA256Digest.of(text).base64Text
  }
}
