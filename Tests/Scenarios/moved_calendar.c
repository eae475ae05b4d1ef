// A library for LD_PRELOAD. It moves the time of day by the seconds in the file that CALENDAR names.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
static volatile long *error;
__attribute__((constructor)) static void map(void) {
  error = mmap(0, 8, PROT_READ, MAP_SHARED, open(getenv("CALENDAR"), O_RDONLY), 0);
}
int clock_gettime(clockid_t clock, struct timespec *now) {
  int result = syscall(SYS_clock_gettime, clock, now);
  if (clock == CLOCK_REALTIME && error) now->tv_sec += *error;
  return result;
}
time_t time(time_t *place) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  return place ? *place = now.tv_sec : now.tv_sec;
}
