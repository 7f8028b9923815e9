/* kill-on-call CALL COMMAND...: runs the command under a seccomp filter that kills the process for one system call, as systemd's does. */
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

static const struct { const char *name; int number; } CALLS[] = {
  {"mincore", SYS_mincore}, {"memfd_create", SYS_memfd_create}, {"sendfile", SYS_sendfile}, {"cachestat", 451}, {"reboot", SYS_reboot},
  {"socketpair", SYS_socketpair}, {"sync_file_range", SYS_sync_file_range}, {"syncfs", SYS_syncfs},
};

int main(int count, char **words) {
  int number = -1;
  for (size_t i = 0; count > 2 && i < sizeof CALLS / sizeof *CALLS; i++)
    if (strcmp(CALLS[i].name, words[1]) == 0) number = CALLS[i].number;
  if (number < 0) return 2;
  struct sock_filter rules[] = {
    BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, number, 0, 1),
    BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_KILL_PROCESS),
    BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
  };
  struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
  if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 && prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) == 0)
    execvp(words[2], words + 2);
  perror("kill-on-call");
  return 2;
}
