// A library for LD_PRELOAD. It reports syncs and renames on standard error, and gives the name "twice.test" two addresses.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

int fsync(int descriptor) {
  struct stat facts;
  if (fstat(descriptor, &facts) == 0) fprintf(stderr, "sync %llu\n", (unsigned long long)facts.st_ino);
  return REAL(fsync)(descriptor);
}

int rename(const char *from, const char *to) {
  fputs("rename\n", stderr);
  return REAL(rename)(from, to);
}

// Nothing listens at the first address.
int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **found) {
  if (host == NULL || strcmp(host, "twice.test") != 0) return REAL(getaddrinfo)(host, port, hints, found);
  int status = REAL(getaddrinfo)("127.0.0.2", port, hints, found);
  return status != 0 ? status : REAL(getaddrinfo)("127.0.0.1", port, hints, &(*found)->ai_next);
}
