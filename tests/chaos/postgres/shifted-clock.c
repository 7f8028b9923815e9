/* Adds the number of seconds in the file CLOCK_SHIFT to PostgreSQL's clock. Preloaded into a server (LD_PRELOAD) by faults.test.ts. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

int gettimeofday(struct timeval *restrict result, void *restrict zone) {
  char shift[32] = {0};
  struct timespec now;
  int fd = open(getenv("CLOCK_SHIFT"), O_RDONLY);
  if (fd < 0 || read(fd, shift, sizeof shift - 1) < 0) abort();
  close(fd);
  clock_gettime(CLOCK_REALTIME, &now);
  result->tv_sec = now.tv_sec + atol(shift);
  result->tv_usec = now.tv_nsec / 1000;
  return 0;
}
