// The system's C library. All other modules import this one instead. Code that depends on the operating
// system belongs in this directory, and nowhere else.

#if os(Linux)
// Types that its headers declare first, such as `tm`, belong to this module.
@_exported import RaftCSystem
#endif

#if canImport(Darwin)
@_exported import Darwin
#elseif canImport(Musl)
@_exported import Musl
#else
@_exported import Glibc
#endif
