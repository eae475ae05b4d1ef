// Preloaded into a node, so that lockstep.py decides what time it is, and which thread goes on.
//
// A thread that waits tells the conductor the time from which it could go on, and stands still until it gets an order.
// All of that goes through `syscall`, and descriptors from 900 on, so profiles.py can leave it out of the counts.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>
#include <valgrind/callgrind.h>

enum reason { EVENTS, DISK, SLEEP };
enum order { GO_ON, BEGIN_COUNT, END_COUNT };
struct message { int64_t kind, time; };

// Nanoseconds since the start.
static _Atomic int64_t now;
static __thread int conductor __attribute__((tls_model("initial-exec")));

static int call_conductor(void) {
  struct sockaddr_un address = {AF_UNIX, "conductor"};
  int line = syscall(SYS_fcntl, syscall(SYS_socket, AF_UNIX, SOCK_SEQPACKET, 0), F_DUPFD, 900);
  if (syscall(SYS_connect, line, &address, sizeof address)) _exit(1);
  return line;
}

static void announce(enum reason reason, int64_t time) {
  if (!conductor) conductor = call_conductor();
  syscall(SYS_write, conductor, &(struct message){reason, time}, sizeof(struct message));
}

// Waits for the order to go on. If `descriptor` becomes readable, the thread asks for that order before its time.
static void stand_still(enum reason reason, int64_t until, int descriptor) {
  struct pollfd watched[2] = {{.events = POLLIN}, {descriptor, POLLIN}};
  announce(reason, until);
  for (watched[0].fd = conductor;;) {
    if (syscall(SYS_ppoll, watched, 2, NULL, NULL, 0) <= 0) continue;
    if (!watched[0].revents) {
      announce(reason, 0);
      watched[1].fd = -1;
      continue;
    }
    struct message order;
    if (syscall(SYS_read, conductor, &order, sizeof order) != sizeof order) _exit(1);
    now = order.time;
    if (order.kind == GO_ON) return;
    if (order.kind == END_COUNT) CALLGRIND_DUMP_STATS;
    CALLGRIND_START_INSTRUMENTATION;
    CALLGRIND_ZERO_STATS;
  }
}

int epoll_wait(int queue, struct epoll_event *events, int count, int milliseconds) {
  if (milliseconds) stand_still(EVENTS, milliseconds < 0 ? INT64_MAX : now + milliseconds * 1000000L, queue);
  return syscall(SYS_epoll_pwait, queue, events, count, 0, NULL, 0);
}

// The folder is thrown away, so the call only has to be counted.
int fdatasync(int descriptor) {
  stand_still(DISK, 0, -1);
  syscall(SYS_fdatasync, -1);
  return 0;
}

int usleep(useconds_t microseconds) {
  stand_still(SLEEP, now + microseconds * 1000L, -1);
  return 0;
}

// A thread that was woken or created waits for its turn. Counter-example to letting it run: whether it ends before the
// loop's turn does decides whether it has to wake the loop.
int sem_wait(sem_t *semaphore) {
  static int (*wait)(sem_t *);
  if (!wait) wait = dlsym(RTLD_NEXT, "sem_wait");
  while (wait(semaphore)) {}
  stand_still(SLEEP, 0, -1);
  return 0;
}

int sem_timedwait(sem_t *semaphore, const struct timespec *deadline) { return sem_wait(semaphore); }

struct birth { void *(*body)(void *), *argument; int conductor; };

static void *begin_thread(void *given) {
  struct birth birth = *(struct birth *)given;
  conductor = birth.conductor;
  stand_still(SLEEP, 0, -1);
  free(given);
  return birth.body(birth.argument);
}

int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*body)(void *), void *argument) {
  __typeof__(pthread_create) *create = dlsym(RTLD_NEXT, "pthread_create");
  struct birth *birth = malloc(sizeof *birth);
  // The creator connects, so the conductor always knows the threads in the same order.
  *birth = (struct birth){body, argument, call_conductor()};
  return create(thread, attributes, begin_thread, birth);
}

// All clocks start in the year 2100, so the kernel never reaches a deadline that a library derives from them.
// Counter-example to letting those pass: the stand-in takes the loop whenever the machine is busy for 5 ms.
int clock_gettime(clockid_t clock, struct timespec *time) {
  *time = (struct timespec){4102444800 + now / 1000000000, now % 1000000000};
  return 0;
}

int gettimeofday(struct timeval *time, void *zone) {
  struct timespec exact;
  clock_gettime(CLOCK_REALTIME, &exact);
  TIMESPEC_TO_TIMEVAL(time, &exact);
  return 0;
}

// With the same ids and election timeouts, every run has the same leader and log.
void swift_stdlib_random(unsigned char *bytes, size_t count) {
  static unsigned state;
  if (!state) state = atoi(getenv("LOCKSTEP_SEED"));
  while (count--) bytes[count] = rand_r(&state);
}

// Valgrind 3.19 changes the mask, and that of Dispatch is a constant.
int sigsuspend(const sigset_t *mask) {
  sigset_t writable = *mask;
  return syscall(SYS_rt_sigsuspend, &writable, sizeof(uint64_t));
}
