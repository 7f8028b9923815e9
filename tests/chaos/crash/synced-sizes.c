/*
 * Appends "SIZE PATH" to the file SYNCED_SIZES after each successful fsync: SIZE bytes survive a power failure. A journal
 * is pre-filled with zeros, so its SIZE is instead the end of the last group written before the fsync.
 * Preloaded into a broker (LD_PRELOAD) by power.ts.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <glob.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILES_MAX 65536
#define GROUP_MAGIC "OJG1"

/* For each file descriptor of a journal: the end position of the last group, and the journal's inode. */
static struct {
  _Atomic long end;
  _Atomic ino_t inode;
} groups[FILES_MAX];

static ssize_t write_with(const char *name, int fd, const void *bytes, size_t count, off_t position) {
  ssize_t (*real)(int, const void *, size_t, off_t) = (ssize_t(*)(int, const void *, size_t, off_t))dlsym(RTLD_NEXT, name);
  ssize_t written = real(fd, bytes, count, position);
  struct stat file;
  if (written >= 4 && memcmp(bytes, GROUP_MAGIC, 4) == 0) {
    if (fd >= FILES_MAX || fstat(fd, &file) != 0) abort();
    groups[fd].end = position + written;
    groups[fd].inode = file.st_ino;
  }
  return written;
}

ssize_t pwrite(int fd, const void *bytes, size_t count, off_t position) {
  return write_with("pwrite", fd, bytes, count, position);
}

ssize_t pwrite64(int fd, const void *bytes, size_t count, off64_t position) {
  return write_with("pwrite64", fd, bytes, count, position);
}

static void append(const char *notes, const char *lines, size_t bytes) {
  int file = open(notes, O_WRONLY | O_CREAT | O_APPEND, 0600);
  if (file < 0 || write(file, lines, bytes) != (ssize_t)bytes) abort();
  close(file);
}

static void note(int fd, long size, long groups_end) {
  char link[64], path[4096], line[4200];
  const char *notes = getenv("SYNCED_SIZES");
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(link, path, sizeof path - 1);
  if (!notes || length <= 0) return;
  path[length] = 0;
  if (strstr(path, "/.ottla_journal_")) size = groups_end;
  int bytes = snprintf(line, sizeof line, "%ld %s\n", size, path);
  append(notes, line, (size_t)bytes);
}

static int sync_with(const char *name, int fd) {
  int (*real)(int) = (int (*)(int))dlsym(RTLD_NEXT, name);
  struct stat before;
  int is_file = fstat(fd, &before) == 0 && S_ISREG(before.st_mode);
  long groups_end = is_file && fd < FILES_MAX && groups[fd].inode == before.st_ino ? groups[fd].end : 0;
  int result = real(fd);
  if (result == 0 && is_file) note(fd, (long)before.st_size, groups_end);
  return result;
}

int fsync(int fd) { return sync_with("fsync", fd); }

int fdatasync(int fd) { return sync_with("fdatasync", fd); }

/* Notes "+SIZE PATH" for each segment in SYNCED_DIRECTORY: at least the bytes that it had before the call survive. */
int syncfs(int fd) {
  int (*real)(int) = (int (*)(int))dlsym(RTLD_NEXT, "syncfs");
  const char *notes = getenv("SYNCED_SIZES"), *directory = getenv("SYNCED_DIRECTORY");
  if (!notes || !directory) return real(fd);
  char pattern[4096], *lines;
  size_t bytes;
  glob_t found = {0};
  struct stat segment;
  snprintf(pattern, sizeof pattern, "%s/*/*.log", directory);
  glob(pattern, 0, nullptr, &found);
  FILE *text = open_memstream(&lines, &bytes);
  for (size_t at = 0; at < found.gl_pathc; at++)
    if (stat(found.gl_pathv[at], &segment) == 0) fprintf(text, "+%ld %s\n", (long)segment.st_size, found.gl_pathv[at]);
  fclose(text);
  globfree(&found);
  int result = real(fd);
  if (result == 0) append(notes, lines, bytes);
  free(lines);
  return result;
}
