import RaftOperator
import RaftProcess
import RaftSystem

ChildCommandLine.assumeRole()
SystemAllocator.keepLittle()
SystemAllocator.limitAddressSpace()

// Only the owner may read stored files, even in a directory that others can read.
ChildCommandLine.setOwnMask(0o077)

ResolvedCommandLine(Array(CommandLine.arguments.dropFirst()), environment: Environment.all).perform()
