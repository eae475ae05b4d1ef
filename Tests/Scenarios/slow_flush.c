// Preloaded into a node, it makes each large flush take over two seconds, as compactions that are behind do.
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

int unlink(const char *path) {
  // A flush removes its draft twice.
  if (strstr(path, "/next-table")) usleep(1100000);
  return unlinkat(AT_FDCWD, path, 0);
}
