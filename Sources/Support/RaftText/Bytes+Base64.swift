import RaftCore

#if canImport(FoundationEssentials)
internal import FoundationEssentials
#else
internal import Foundation
#endif

extension Bytes {
  /// The bytes in padded base64.
  package var base64: Bytes { Bytes(Data(self).base64EncodedData()) }

  package var base64Text: String { Data(self).base64EncodedString() }

  /// Decodes base64 text, or returns nil if it's invalid.
  package init?(base64 text: some BidirectionalCollection<UInt8>) {
    let text = Bytes(text)
    // `Data` accepts any amount of padding, also in the middle.
    let padding = text.suffix(4).drop { $0 != UInt8(ascii: "=") }
    guard text.count % 4 == 0, padding.count <= 2, padding.allSatisfy({ $0 == UInt8(ascii: "=") }),
      let data = Data(base64Encoded: Data(text)), data.count == text.count / 4 * 3 - padding.count
    else { return nil }
    self.init(data)
  }
}
