// Preloaded into a command, it delays the thread that reports a reconnection, as a busy machine can.
#define _GNU_SOURCE
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

ssize_t write(int file, const void *bytes, size_t count) {
  const char *text = "connected";
  if (file == STDERR_FILENO && memmem(bytes, count, text, strlen(text))) usleep(500000);
  return syscall(SYS_write, file, bytes, count);
}
