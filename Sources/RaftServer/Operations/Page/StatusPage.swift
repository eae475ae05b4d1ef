import RaftCore
import RaftDigest

/// The page that shows the state of the cluster, as known to one node. It loads nothing from other servers.
enum StatusPage {
  private static let script = [basicScript, chartScript, keyScript, clusterScript].joined(separator: "\n")

  static let html = """
    <!doctype html>
    <html lang="en">
    <meta charset="utf-8">
    <meta name="viewport" content="width=device-width, initial-scale=1">
    <title>raftnode</title>
    <link rel="icon" href="data:,">
    <style>\(style)</style>
    \(markup)
    <script>\(script)</script>
    </html>

    """

  /// The content security policy.
  static let policy =
    "default-src 'none'; img-src data:; connect-src 'self'; style-src '\(hash(style))'; "
    + "script-src '\(hash(script))'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
    // The browser then refuses to parse any string of the script as HTML.
    + "require-trusted-types-for 'script'"

  /// Returns the hash by which a policy allows a part of the page.
  private static func hash(_ text: String) -> String {
    "sha256-" + String(decoding: SHA256Digest.of(Bytes(text.utf8)).base64, as: UTF8.self)
  }
}
