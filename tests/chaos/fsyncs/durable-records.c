/*
 * A preloaded library that notes which records are durable: an fsync that began after a record was written to a segment
 * or to the journal has succeeded. It recognizes a record by its value, such as "#R0000123.". The file that
 * DURABLE_RECORDS names has one `struct record` for each number, and outlives the process, like the page cache.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { VALUE_BYTES = 10, EVERY_FILE = 0 };
enum place { SEGMENT, JOURNAL, ELSEWHERE };

static struct record {
  uint64_t is_durable;
  struct copy {
    uint64_t inode, written_ns;
  } copies[2];
} *records;
static size_t record_count;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

[[gnu::constructor]] static void map_records(void) {
  struct stat file;
  int fd = open(getenv("DURABLE_RECORDS"), O_RDWR);
  if (fd < 0 || fstat(fd, &file) != 0) abort();
  records = mmap(nullptr, file.st_size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  if (records == MAP_FAILED) abort();
  record_count = file.st_size / sizeof *records;
  close(fd);
}

static uint64_t now_ns(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * 1000000000ull + time.tv_nsec;
}

static uint64_t inode_of(int fd) {
  struct stat file;
  return fstat(fd, &file) == 0 ? file.st_ino : UINT64_MAX;
}

static enum place place_of(int fd) {
  char link[64], path[4096] = "";
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(link, path, sizeof path - 1);
  if (length > 4 && strcmp(path + length - 4, ".log") == 0) return SEGMENT;
  return strstr(path, "/.ottla_journal_") ? JOURNAL : ELSEWHERE;
}

static ssize_t write_with(const char *name, int fd, const char *bytes, size_t count, off64_t position) {
  ssize_t (*real)(int, const void *, size_t, off64_t) = dlsym(RTLD_NEXT, name);
  enum place place = place_of(fd);
  ssize_t written = real(fd, bytes, count, position);
  if (written <= 0 || place == ELSEWHERE) return written;
  struct copy copy = {inode_of(fd), now_ns()};
  pthread_mutex_lock(&lock);
  for (const char *at = bytes, *end = bytes + written; (at = memmem(at, end - at, "#R", 2)); at += 2) {
    if (end - at < VALUE_BYTES || at[VALUE_BYTES - 1] != '.' || strspn(at + 2, "0123456789") != VALUE_BYTES - 3) continue;
    size_t number = atol(at + 2);
    if (number >= record_count) abort();
    /* A record that is written to a segment again was truncated or deleted, so its earlier copies do not count. */
    if (place == SEGMENT) records[number] = (struct record){0};
    records[number].copies[place] = copy;
  }
  pthread_mutex_unlock(&lock);
  return written;
}

static int sync_with(const char *name, int fd, uint64_t inode) {
  int (*real)(int) = dlsym(RTLD_NEXT, name);
  uint64_t start_ns = now_ns();
  if (real(fd) != 0) return -1;
  pthread_mutex_lock(&lock);
  for (struct record *record = records; record < records + record_count; record++) {
    for (struct copy *copy = record->copies; copy < record->copies + 2; copy++) {
      int is_covered = inode == EVERY_FILE ? copy->inode != 0 : copy->inode == inode;
      if (is_covered && copy->written_ns <= start_ns) record->is_durable = 1;
    }
  }
  pthread_mutex_unlock(&lock);
  return 0;
}

ssize_t pwrite(int fd, const void *bytes, size_t count, off_t position) {
  return write_with("pwrite", fd, bytes, count, position);
}

ssize_t pwrite64(int fd, const void *bytes, size_t count, off64_t position) {
  return write_with("pwrite64", fd, bytes, count, position);
}

int fsync(int fd) { return sync_with("fsync", fd, inode_of(fd)); }

int fdatasync(int fd) { return sync_with("fdatasync", fd, inode_of(fd)); }

int syncfs(int fd) { return sync_with("syncfs", fd, EVERY_FILE); }
