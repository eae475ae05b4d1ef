// Clients without pipelines. In Python, they would set the pace and take a processor from the servers.
//
// Arguments: PORT CLIENTS SECONDS. Standard input is a file of actions, which the clients take in order. Each request
// follows its length (4 bytes), and a length of 0 ends an action. The output has the latency of each action, and then
// the time of the whole run, in seconds.
#include <arpa/inet.h>
#include <err.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

typedef struct {
  int socket;
  const char *request;
  double start;
  size_t received;
  char reply[1 << 16];
} Client;

static const char *next_action, *actions_end;
static double deadline;

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static uint32_t length_at(const char *place) {
  uint32_t length;
  memcpy(&length, place, 4);
  return length;
}

static void send_request(Client *client) {
  uint32_t length = length_at(client->request);
  if (write(client->socket, client->request + 4, length) != length) err(1, "write");
  client->request += 4 + length;
  client->received = 0;
}

// Returns false if the run is over.
static bool begin_action(Client *client) {
  client->start = now();
  if (next_action == actions_end || client->start > deadline) return false;
  client->request = next_action;
  while (length_at(next_action)) next_action += 4 + length_at(next_action);
  next_action += 4;
  send_request(client);
  return true;
}

// Reads what has arrived, and returns whether the reply is complete.
static bool receive(Client *client) {
  ssize_t count = read(client->socket, client->reply + client->received, sizeof client->reply - client->received);
  if (count <= 0) errx(1, "the server has closed a connection, or its reply is too long");
  client->received += count;
  const char *place = client->reply, *end = client->reply + client->received;
  for (long missing = 1; missing > 0; missing--) {
    const char *line = place, *newline = memchr(line, '\n', end - line);
    if (!newline) return false;
    if (*line == '-') errx(1, "a request has failed: %.*s", (int)(newline - line), line);
    place = newline + 1;
    if (*line == '*' && line[1] != '-') missing += atol(line + 1);
    if (*line == '$' && line[1] != '-') {
      long length = atol(line + 1) + 2;
      if (length > end - place) return false;
      place += length;
    }
  }
  return true;
}

static void connect_client(Client *client, int port, int poller) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
  struct epoll_event event = {.events = EPOLLIN, .data.ptr = client};
  client->socket = socket(AF_INET, SOCK_STREAM, 0);
  if (connect(client->socket, (struct sockaddr *)&address, sizeof address)) err(1, "connect");
  if (setsockopt(client->socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int))) err(1, "setsockopt");
  if (epoll_ctl(poller, EPOLL_CTL_ADD, client->socket, &event)) err(1, "epoll_ctl");
}

int main(int word_count, char **words) {
  if (word_count != 4) errx(64, "the arguments are PORT CLIENTS SECONDS");
  off_t size = lseek(STDIN_FILENO, 0, SEEK_END);
  next_action = mmap(NULL, size, PROT_READ, MAP_PRIVATE | MAP_POPULATE, STDIN_FILENO, 0);
  if (next_action == MAP_FAILED) err(1, "mmap");
  actions_end = next_action + size;
  int count = atoi(words[2]);
  int poller = epoll_create1(0);
  Client *clients = calloc(count, sizeof(Client));
  if (!clients) err(1, "calloc");
  for (int index = 0; index < count; index++) connect_client(&clients[index], atoi(words[1]), poller);
  double start = now();
  deadline = start + atof(words[3]);
  int busy = 0;
  for (int index = 0; index < count; index++) busy += begin_action(&clients[index]);
  while (busy > 0) {
    struct epoll_event events[64];
    int ready = epoll_wait(poller, events, 64, 120000);
    if (ready == 0) errx(1, "the server doesn't answer");
    for (int index = 0; index < ready; index++) {
      Client *client = events[index].data.ptr;
      if (!receive(client)) continue;
      if (length_at(client->request)) {
        send_request(client);
      } else {
        printf("%f\n", now() - client->start);
        if (!begin_action(client)) busy--;
      }
    }
  }
  printf("%f\n", now() - start);
}
