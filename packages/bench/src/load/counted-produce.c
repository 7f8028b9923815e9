/*
 * Sends a given number of prebuilt Produce requests as fast as possible, so that a broker and its floors do exactly the same work.
 *
 *   counted-produce -b HOST:PORT -f FRAMES -e ERROR_AT [-c CONNECTIONS] [-d DEPTH] [-s]
 *
 * FRAMES is a frame file (wire.h), whose frames are sent in turn. -s uses TLS. The program is a session (generator-session.ts): it
 * prints {} when it has connected. For each number on standard input it sends that many requests, and prints {"seconds":…}.
 */
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "channel.h"

#define CONNECTIONS_MAX 1024
#define STALL_MS_MAX 30000

struct load {
  struct frame *frames;
  size_t frame_count;
  size_t error_at;
  size_t depth;
  size_t connections;
  struct channel channels[CONNECTIONS_MAX];
  size_t sent;
};

static void send_more(struct load *load, struct channel *channel, size_t requests) {
  while (flush_channel(channel) && channel->in_flight < load->depth && load->sent < requests) {
    begin_request(channel, &load->frames[load->sent++ % load->frame_count]);
  }
}

static void run_round(struct load *load, int epoll, size_t requests) {
  struct epoll_event events[CONNECTIONS_MAX];
  load->sent = 0;
  for (size_t i = 0; i < load->connections; i++) send_more(load, &load->channels[i], requests);
  for (size_t responses = 0; responses < requests;) {
    int ready = epoll_wait(epoll, events, CONNECTIONS_MAX, STALL_MS_MAX);
    if (ready == 0) fail("No response arrived within %d ms", STALL_MS_MAX);
    for (int i = 0; i < ready; i++) {
      responses += receive_responses(events[i].data.ptr, load->error_at);
      send_more(load, events[i].data.ptr, requests);
    }
  }
}

int main(int argc, char **argv) {
  static struct load load = {.connections = 1, .depth = 1};
  const char *address = NULL;
  int uses_tls = 0;
  for (int option; (option = getopt(argc, argv, "b:f:e:c:d:s")) != -1;) {
    if (option == 'b') address = optarg;
    else if (option == 'f') load.frame_count = read_frames(optarg, &load.frames);
    else if (option == 'e') load.error_at = (size_t)number_argument('e', optarg, 8);
    else if (option == 'c') load.connections = (size_t)number_argument('c', optarg, 1);
    else if (option == 'd') load.depth = (size_t)number_argument('d', optarg, 1);
    else if (option == 's') uses_tls = 1;
    else fail("See the header comment of counted-produce.c for the options");
  }
  if (address == NULL || load.frames == NULL || load.error_at == 0) fail("-b, -f and -e are needed");
  if (load.connections > CONNECTIONS_MAX) fail("At most %d connections", CONNECTIONS_MAX);
  int epoll = epoll_create1(EPOLL_CLOEXEC);
  for (size_t i = 0; i < load.connections; i++) open_channel(&load.channels[i], epoll, address, uses_tls);
  setlinebuf(stdout);
  puts("{}");
  for (size_t requests; scanf("%zu", &requests) == 1;) {
    double start = monotonic_seconds();
    run_round(&load, epoll, requests);
    printf("{\"seconds\":%.6f}\n", monotonic_seconds() - start);
  }
  return 0;
}
