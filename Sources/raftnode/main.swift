import RaftProcess
import RaftSystem

SystemMemory.keepLittle()

// Only the owner may read stored files, even in a folder that others can read.
umask(0o077)

Startup(Array(CommandLine.arguments.dropFirst()), environment: Environment.all).perform()
