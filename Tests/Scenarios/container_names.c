// Resolves a name below ".test" to the loopback address while the directory that NAMES names has a file of that name.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **found) {
  __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
  if (host == NULL || strstr(host, ".test") == NULL) return real(host, port, hints, found);
  char path[4096];
  snprintf(path, sizeof path, "%s/%s", getenv("NAMES"), host);
  return access(path, F_OK) == 0 ? real("127.0.0.1", port, hints, found) : EAI_NONAME;
}
