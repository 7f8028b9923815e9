// A preloaded library that delays fsync and fdatasync. The file that SLOW_DISKS names has a line "MILLISECONDS DIRECTORY" for each slow
// directory. Concurrent calls do not wait for each other, as on a network volume. At -1, a call hangs until that line changes.
#define _GNU_SOURCE
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

// Returns whether the disk hangs.
static int delay_once(int fd) {
  FILE *delays = fopen(getenv("SLOW_DISKS"), "re");
  if (delays == nullptr) return 0;
  int hangs = 0;
  char link[64], path[4096] = "", directory[4096];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  if (readlink(link, path, sizeof path - 1) > 0) {
    for (int ms; fscanf(delays, "%d %4095[^\n]", &ms, directory) == 2;) {
      size_t length = strlen(directory);
      if (strncmp(path, directory, length) != 0 || (path[length] != '/' && path[length] != '\0')) continue;
      if (ms < 0) hangs = 1;
      else usleep(ms * 1000);
    }
  }
  fclose(delays);
  return hangs;
}

static void delay(int fd) {
  while (delay_once(fd)) usleep(100000);
}

int fsync(int fd) {
  delay(fd);
  return syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
  delay(fd);
  return syscall(SYS_fdatasync, fd);
}
