// A preloaded library that makes a race between two xl commands repeatable. It holds commit number
// $HOLD_COMMIT of the first command until the second has exited or is waiting for a file lock.
// scenarios/xl-pairs.sh is the other end of the files in /tmp/pair.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xenstore.h>

// Hotplug scripts must not inherit the library.
__attribute__((constructor)) static void hide_from_children(void) { unsetenv("LD_PRELOAD"); }

static void append_line(const char* path) {
  const int fd = open(path, O_WRONLY | O_APPEND);
  if (write(fd, "\n", 1) != 1) abort();
  close(fd);
}

static bool has_lock_waiter(void) {
  char locks[4096] = "";
  const int fd = open("/proc/locks", O_RDONLY);
  if (read(fd, locks, sizeof locks - 1) < 0) abort();
  close(fd);
  return strstr(locks, "->") != NULL;
}

bool xs_transaction_end(struct xs_handle* store, xs_transaction_t id, bool is_abort) {
  static int commits;
  __typeof__(xs_transaction_end)* const end = dlsym(RTLD_NEXT, "xs_transaction_end");
  if (is_abort) return end(store, id, true);
  append_line("/tmp/pair/commits");
  if (++commits != atoi(getenv("HOLD_COMMIT"))) return end(store, id, false);

  append_line("/tmp/pair/start-second");
  while (access("/tmp/pair/second-done", F_OK) != 0 && !has_lock_waiter()) usleep(50000);
  if (end(store, id, false)) return true;
  const int error = errno;
  if (error == EAGAIN) append_line("/tmp/pair/conflict");
  errno = error;
  return false;
}
