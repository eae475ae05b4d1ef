// Preloaded into a node, this stands for a network disk: each read waits a millisecond, and many can wait at once.
#define _GNU_SOURCE
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

ssize_t pread64(int file, void *buffer, size_t count, off64_t offset) {
  nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
  return preadv64(file, &(struct iovec){buffer, count}, 1, offset);
}

ssize_t pread(int file, void *buffer, size_t count, off_t offset) { return pread64(file, buffer, count, offset); }
