/*
 * Supplies the kernel with pages that were just in use, for a row that fills the page cache quickly.
 *
 *   warm-pages -n BYTES
 *
 * A virtual machine may return free pages to its host after a few seconds. The next write to such a page then waits for the host, which
 * can cost more than all the work of a broker. So this program touches BYTES of memory before the row, and frees them only as fast as
 * other processes consume free memory. The kernel allocates the most recently freed pages first.
 *
 * The program is a session (generator-session.ts): it prints {} when it holds the memory, and exits at the end of standard input.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sysinfo.h>
#include <unistd.h>

#include "wire.h"

#define STEP_BYTES (16UL * 1024 * 1024)
/* The amount of memory that is freed ahead of demand. It is more than any broker can fill in one interval. */
#define AHEAD_BYTES (8 * STEP_BYTES)
#define INTERVAL_MS 20

static size_t free_bytes(void) {
  struct sysinfo info;
  if (sysinfo(&info) != 0) fail("Cannot read the free memory: %s", strerror(errno));
  return info.freeram * info.mem_unit;
}

int main(int argc, char **argv) {
  if (getopt(argc, argv, "n:") != 'n') fail("-n is needed");
  size_t held = (size_t)number_argument('n', optarg, 1) + AHEAD_BYTES;
  /* Taking more would evict the page cache, or make the machine swap. */
  if (held > free_bytes() / 2) held = free_bytes() / 2;
  held -= held % STEP_BYTES;
  uint8_t *memory = mmap(nullptr, held, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (memory == MAP_FAILED) fail("Cannot map %zu bytes: %s", held, strerror(errno));
  madvise(memory, held, MADV_HUGEPAGE);
  memset(memory, 1, held);
  size_t free_bytes_min = free_bytes() + AHEAD_BYTES;
  puts("{}");
  fflush(stdout);
  do {
    while (held > 0 && free_bytes() < free_bytes_min) {
      held -= STEP_BYTES;
      munmap(memory + held, STEP_BYTES);
    }
  } while (poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, INTERVAL_MS) == 0);
  return 0;
}
