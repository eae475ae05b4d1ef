/// A host that wants to know before a run takes much memory.
package protocol LuaMemoryHost: AnyObject {
  /// Frees other memory if necessary. ``LuaRun/bytesLeft`` already reflects the coming allocation.
  ///
  /// - Parameter newBytes: The memory that the run has taken since the last call, including that allocation.
  func makeRoom(for run: LuaRun, newBytes: Int, temporaryBytes: Int) throws(LuaError)
}
