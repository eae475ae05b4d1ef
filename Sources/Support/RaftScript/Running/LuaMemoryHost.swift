/// A host that wants to know before a run takes much memory.
package protocol LuaMemoryHost: AnyObject {
  /// Frees other memory if necessary. ``LuaRun/bytesLeft`` already reflects the coming allocation.
  func makeRoom(for run: LuaRun, temporaryBytes: Int) throws(LuaError)
}
