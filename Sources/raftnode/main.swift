import RaftOperator
import RaftProcess
import RaftSystem

UserProgram.assumeRole()
SystemMemory.keepLittle()
SystemMemory.limitAddressSpace()

// Only the owner may read stored files, even in a directory that others can read.
UserProgram.setOwnMask(0o077)

Startup(Array(CommandLine.arguments.dropFirst()), environment: Environment.all).perform()
