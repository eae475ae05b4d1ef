// Runs three durable replicas of a counter on Canonical's raft, each with a libuv loop and a thread. __main__.py measures it,
// and describes its arguments and its input.
//
// The callers are callbacks on the leader's loop, and all that are ready share one call of the library. That is its best case.
#include <malloc.h>
#include <pthread.h>
#include <raft.h>
#include <raft/uv.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { REPLICAS = 3 };

struct replica {
  char address[32];
  uv_loop_t loop;
  uv_timer_t election;
  uv_idle_t turn;
  struct raft_uv_transport transport;
  struct raft_io io;
  struct raft_fsm machine;
  struct raft raft;
  _Atomic uint64_t total;
};

static struct replica replicas[REPLICAS];
static struct replica *_Atomic leader;
static _Atomic uint64_t acknowledged;
static atomic_int active_callers;
static atomic_bool is_ending;
static bool is_reading;
static size_t command_bytes;
// The number of callers that have their reply, and the room for their next commands. Only the leader's loop uses them.
static int idle_callers;
static struct raft_buffer *commands;

static void require(bool holds, const char *what) {
  if (holds) return;
  fprintf(stderr, "canonical: %s has failed\n", what);
  _exit(1);
}

#define MUST(call) require((call) == 0, #call)

static void submit(uv_idle_t *turn);

static void acknowledge(int callers) {
  acknowledged += callers;
  if (is_ending) {
    active_callers -= callers;
  } else {
    idle_callers += callers;
    MUST(uv_idle_start(&leader->turn, submit));
  }
}

static void did_write(struct raft_apply *request, int status, void *reply) {
  require(status == 0, "a write");
  free(request);
}

static void did_pass_barrier(struct raft_barrier *request, int status) {
  require(status == 0, "a read");
  acknowledge((int)(intptr_t)request->data);
  free(request);
}

static void submit(uv_idle_t *turn) {
  int count = idle_callers;
  idle_callers = 0;
  MUST(uv_idle_stop(turn));
  if (is_reading) {
    // The library has no read index, so a linearizable read waits for an entry.
    struct raft_barrier *request = malloc(sizeof *request);
    request->data = (void *)(intptr_t)count;
    MUST(raft_barrier(&leader->raft, request, did_pass_barrier));
    return;
  }
  for (int caller = 0; caller < count; caller++) {
    uint64_t *command = memset(raft_malloc(command_bytes), 0x5A, command_bytes);
    command[0] = 1;
    commands[caller] = (struct raft_buffer){.base = command, .len = command_bytes};
  }
  MUST(raft_apply(&leader->raft, malloc(sizeof(struct raft_apply)), commands, count, did_write));
}

static int apply(struct raft_fsm *machine, const struct raft_buffer *command, void **reply) {
  struct replica *replica = machine->data;
  atomic_store_explicit(&replica->total, replica->total + *(uint64_t *)command->base, memory_order_release);
  *reply = NULL;
  // The library calls back only once for all commands of a call.
  if (replica == leader) acknowledge(1);
  return 0;
}

static int snapshot(struct raft_fsm *machine, struct raft_buffer *parts[], unsigned *count) {
  struct replica *replica = machine->data;
  struct raft_buffer *part = raft_malloc(sizeof *part);
  *part = (struct raft_buffer){.base = raft_malloc(sizeof(uint64_t)), .len = sizeof(uint64_t)};
  *(uint64_t *)part->base = replica->total;
  *parts = part;
  *count = 1;
  return 0;
}

static int restore(struct raft_fsm *machine, struct raft_buffer *part) {
  struct replica *replica = machine->data;
  replica->total = *(uint64_t *)part->base;
  raft_free(part->base);
  return 0;
}

// The library doesn't turn off Nagle's algorithm, so we do that for each connection that it opens.
static struct raft_uv_transport plain_transport;
static _Atomic raft_uv_connect_cb plain_did_connect;

static void did_connect(struct raft_uv_connect *request, struct uv_stream_s *stream, int status) {
  if (status == 0) MUST(uv_tcp_nodelay((uv_tcp_t *)stream, 1));
  plain_did_connect(request, stream, status);
}

static int dial(
    struct raft_uv_transport *transport, struct raft_uv_connect *request, raft_id id, const char *address,
    raft_uv_connect_cb callback) {
  plain_did_connect = callback;
  return plain_transport.connect(transport, request, id, address, did_connect);
}

static void check_election(uv_timer_t *timer) {
  struct replica *replica = timer->data;
  if (leader || raft_state(&replica->raft) != RAFT_LEADER) return;
  leader = replica;
  idle_callers = active_callers;
  MUST(uv_idle_start(&replica->turn, submit));
}

static void prepare(int number, const char *parent, const struct raft_configuration *members) {
  struct replica *replica = &replicas[number];
  char *directory;
  require(asprintf(&directory, "%s/%d", parent, number) > 0, "asprintf");
  MUST(mkdir(directory, 0700));
  MUST(uv_loop_init(&replica->loop));
  MUST(raft_uv_tcp_init(&replica->transport, &replica->loop));
  plain_transport = replica->transport;
  replica->transport.connect = dial;
  MUST(raft_uv_init(&replica->io, &replica->loop, directory, &replica->transport));
  replica->machine = (struct raft_fsm){1, replica, .apply = apply, .snapshot = snapshot, .restore = restore};
  MUST(raft_init(&replica->raft, &replica->io, &replica->machine, number + 1, replica->address));
  // With the defaults, a busy machine would depose the leader, and snapshots would be written without a pause.
  raft_set_election_timeout(&replica->raft, 2000);
  raft_set_snapshot_threshold(&replica->raft, 65536);
  raft_set_snapshot_trailing(&replica->raft, 8192);
  MUST(raft_bootstrap(&replica->raft, members));
  MUST(raft_start(&replica->raft));
  MUST(uv_idle_init(&replica->loop, &replica->turn));
  MUST(uv_timer_init(&replica->loop, &replica->election));
  replica->election.data = replica;
  MUST(uv_timer_start(&replica->election, check_election, 50, 50));
}

static void *serve(void *loop) {
  uv_run(loop, UV_RUN_DEFAULT);
  return NULL;
}

static bool has_settled(void) {
  if (active_callers > 0) return false;
  for (int number = 0; number < REPLICAS; number++) {
    if (replicas[number].total != (is_reading ? 0 : acknowledged)) return false;
  }
  return true;
}

int main(int count, char **words) {
  require(count == 6, "reading the arguments write|read BYTES CALLERS DIRECTORY PORT");
  is_reading = strcmp(words[1], "read") == 0;
  command_bytes = atoi(words[2]);
  active_callers = atoi(words[3]);
  commands = calloc(active_callers, sizeof *commands);
  signal(SIGPIPE, SIG_IGN);
  // Three processes would have this many threads for files.
  setenv("UV_THREADPOOL_SIZE", "12", 1);
  // By default, malloc would return the memory of each large batch to the system.
  mallopt(M_MMAP_THRESHOLD, 32 << 20);
  mallopt(M_TRIM_THRESHOLD, 256 << 20);

  struct raft_configuration members;
  raft_configuration_init(&members);
  for (int number = 0; number < REPLICAS; number++) {
    sprintf(replicas[number].address, "127.0.0.1:%d", atoi(words[5]) + number);
    MUST(raft_configuration_add(&members, number + 1, replicas[number].address, RAFT_VOTER));
  }
  for (int number = 0; number < REPLICAS; number++) prepare(number, words[4], &members);
  for (int number = 0; number < REPLICAS; number++) {
    pthread_t thread;
    MUST(pthread_create(&thread, NULL, serve, &replicas[number].loop));
  }

  while (getchar() != EOF) dprintf(STDOUT_FILENO, "%llu\n", (unsigned long long)acknowledged);
  is_ending = true;
  // The benchmark ends a program whose counters stay wrong.
  while (!has_settled()) usleep(10000);
  _exit(0);
}
