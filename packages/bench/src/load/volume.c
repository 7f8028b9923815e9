/*
 * A device in memory whose reads and writes take time, as on a network volume. They overlap, and have no cap.
 *
 *   volume -n BYTES -m DIRECTORY
 *
 * It mounts a FUSE file system with one file, DIRECTORY/disk, from which volume.ts makes a loop device. The program is a session
 * (generator-session.ts). A line of standard input has the time of a read or write in µs, which is 0 at first.
 */
#define _FILE_OFFSET_BITS 64
#define _GNU_SOURCE
#define FUSE_USE_VERSION 312
#include <errno.h>
#include <fuse3/fuse.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "wire.h"

#define CONCURRENCY_MAX 64

static char *memory;
static size_t capacity;
static atomic_uint trip_microseconds;

static int describe(const char *path, struct stat *status, struct fuse_file_info *file) {
  (void)file;
  *status = (struct stat){.st_mode = (strcmp(path, "/") == 0 ? S_IFDIR : S_IFREG) | 0700, .st_nlink = 1, .st_size = (off_t)capacity};
  return 0;
}

/* The loop device accesses nothing beyond the end of the file. */
static int transfer(void *to, const void *from, size_t size) {
  double done = monotonic_seconds() + trip_microseconds / 1e6;
  memcpy(to, from, size);
  sleep_until(done);
  return (int)size;
}

static int read_disk(const char *path, char *bytes, size_t size, off_t at, struct fuse_file_info *file) {
  (void)path, (void)file;
  return transfer(bytes, memory + at, size);
}

static int write_disk(const char *path, const char *bytes, size_t size, off_t at, struct fuse_file_info *file) {
  (void)path, (void)file;
  return transfer(memory + at, bytes, size);
}

static void *configure(struct fuse_conn_info *connection, struct fuse_config *config) {
  connection->max_background = connection->congestion_threshold = CONCURRENCY_MAX;
  config->attr_timeout = 1e6;
  return nullptr;
}

static void *serve(void *fuse) {
  struct fuse_loop_config *config = fuse_loop_cfg_create();
  fuse_loop_cfg_set_max_threads(config, CONCURRENCY_MAX);
  if (fuse_loop_mt(fuse, config) != 0) fail("The file system has failed");
  return nullptr;
}

int main(int argc, char **argv) {
  const char *directory = nullptr;
  for (int option; (option = getopt(argc, argv, "n:m:")) != -1;) {
    if (option == 'n') capacity = (size_t)number_argument('n', optarg, 1);
    else if (option == 'm') directory = optarg;
    else fail("See the header comment of volume.c for the options");
  }
  if (capacity == 0 || directory == nullptr) fail("-n and -m are needed");
  /* The pages are touched now, so that no round pays for their first use. */
  memory = mmap(nullptr, capacity, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);
  if (memory == MAP_FAILED) fail("Cannot allocate the device: %s", strerror(errno));
  /* By default, the kernel may extend a sleep by 50 µs of timer slack. */
  prctl(PR_SET_TIMERSLACK, 1);

  struct fuse_operations operations = {.init = configure, .getattr = describe, .read = read_disk, .write = write_disk};
  struct fuse_args arguments = FUSE_ARGS_INIT(1, argv);
  struct fuse *fuse = fuse_new(&arguments, &operations, sizeof operations, nullptr);
  pthread_t thread;
  if (fuse == nullptr || fuse_mount(fuse, directory) != 0) fail("Cannot mount \"%s\". It needs root and /dev/fuse", directory);
  if (pthread_create(&thread, nullptr, serve, fuse) != 0) fail("Cannot start a thread");
  for (unsigned given = 0; puts("{}") >= 0 && fflush(stdout) == 0 && scanf("%u", &given) == 1;) trip_microseconds = given;
  return 0;
}
