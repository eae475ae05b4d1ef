// slow_sync MILLISECONDS PROGRAM [ARGUMENT...] becomes the program, and holds each of its syncs for that long.
//
// It uses a seccomp filter, because Go programs make their system calls without the C library.
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { concurrent_syncs = 8 };
static int listener, milliseconds;

static void *hold_syncs(void *unused) {
  for (;;) {
    struct seccomp_notif call = {0};
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) {
      if (errno == EINTR || errno == ENOENT) continue;
      err(1, "receiving a sync");
    }
    usleep(1000 * milliseconds);
    struct seccomp_notif_resp reply = {.id = call.id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
    ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &reply);
  }
}

int main(int count, char **words) {
  if (count < 3) errx(64, "usage: slow_sync MILLISECONDS PROGRAM [ARGUMENT...]");
  milliseconds = atoi(words[1]);
  struct sock_filter rules[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
  };
  struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
  prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
  // Without the second flag, each signal of Go's scheduler would start the wait again.
  int flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
  listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &filter);
  if (listener < 0) err(1, "seccomp, which needs Linux 5.19");
  pid_t program = getpid(), holder = fork();
  if (holder < 0) err(1, "fork");
  if (holder > 0) {
    execv(words[2], words + 2);
    err(1, "%s", words[2]);
  }
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (getppid() != program) return 0;
  pthread_t thread;
  for (int made = 1; made < concurrent_syncs; made++) pthread_create(&thread, NULL, hold_syncs, NULL);
  hold_syncs(NULL);
}
