// Preloaded into a command, it delays the report of a reconnection, and the exit after a lost lock, as a busy machine can.
#define _GNU_SOURCE
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int has(const void *bytes, size_t count, const char *text) {
  return memmem(bytes, count, text, strlen(text)) != NULL;
}

ssize_t write(int file, const void *bytes, size_t count) {
  if (file == STDERR_FILENO && has(bytes, count, "connected")) usleep(500000);
  ssize_t written = syscall(SYS_write, file, bytes, count);
  if (file == STDERR_FILENO && has(bytes, count, "is lost")) sleep(5);
  return written;
}
