// Tests Xenstore from inside a guest, through /dev/xen/xenbus and therefore over the guest's ring.
// Prints one line per test: "probe NAME ok (DURATION)" or "probe NAME FAILED (DETAILS)".
#include <errno.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>
#include <xenstore.h>

enum { kEventTimeoutMs = 20000, kNoEventTimeoutMs = 300 };

static int failures;

static double seconds_since_last_report(void) {
  static struct timespec last;
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  double seconds = (double)(now.tv_sec - last.tv_sec) + 1e-9 * (double)(now.tv_nsec - last.tv_nsec);
  last = now;
  return seconds;
}

static void report(const char* name, bool ok) {
  int error = errno;
  double seconds = seconds_since_last_report();
  if (ok) {
    printf("probe %s ok (%.3f s)\n", name, seconds);
  } else {
    printf("probe %s FAILED (errno %d, %.3f s)\n", name, error, seconds);
    ++failures;
  }
}

static bool write_node(struct xs_handle* xs, xs_transaction_t transaction, const char* path,
                       const char* value) {
  return xs_write(xs, transaction, path, value, (unsigned)strlen(value));
}

// Returns whether `path` has exactly this value or, if `value` is NULL, does not exist.
static bool has_value(struct xs_handle* xs, xs_transaction_t transaction, const char* path,
                      const char* value) {
  unsigned length = 0;
  char* actual = xs_read(xs, transaction, path, &length);
  bool ok = value ? actual && length == strlen(value) && memcmp(actual, value, length) == 0
                  : !actual && errno == ENOENT;
  free(actual);
  return ok;
}

static void test_basic_requests(struct xs_handle* xs, unsigned domid) {
  report("read", xs_read(xs, XBT_NULL, "domid", &(unsigned){0}) != NULL);
  report("write", write_node(xs, XBT_NULL, "data/probe/a", "1") &&
                      has_value(xs, XBT_NULL, "data/probe/a", "1"));

  // Larger than the ring (1,024 bytes), but within the node size quota (2,048 bytes).
  char large[1900];
  memset(large, 'x', sizeof large - 1);
  large[sizeof large - 1] = 0;
  bool round_trip_ok = write_node(xs, XBT_NULL, "data/probe/large", large) &&
                       has_value(xs, XBT_NULL, "data/probe/large", large);
  report("larger-than-ring", round_trip_ok);

  unsigned count = 0;
  char** children = xs_directory(xs, XBT_NULL, "data/probe", &count);
  report("list", children && count == 2);
  free(children);
  report("remove",
         xs_rm(xs, XBT_NULL, "data/probe/a") && has_value(xs, XBT_NULL, "data/probe/a", NULL));

  struct xs_permissions permissions[2] = {{.id = domid, .perms = XS_PERM_NONE},
                                          {.id = 0, .perms = XS_PERM_READ}};
  struct xs_permissions* actual = NULL;
  bool ok = xs_set_permissions(xs, XBT_NULL, "data/probe/large", permissions, 2) &&
            (actual = xs_get_permissions(xs, XBT_NULL, "data/probe/large", &count)) && count == 2 &&
            actual[0].id == domid && actual[1].id == 0 && actual[1].perms == XS_PERM_READ;
  free(actual);
  report("permissions", ok);

  errno = 0;
  report("forbidden", !write_node(xs, XBT_NULL, "/local/domain/0/probe", "1") && errno == EACCES);
}

static void test_transactions(struct xs_handle* xs) {
  write_node(xs, XBT_NULL, "data/probe/t", "before");
  xs_transaction_t t = xs_transaction_start(xs);
  bool visible_inside = t != XBT_NULL && write_node(xs, t, "data/probe/t", "inside") &&
                        has_value(xs, t, "data/probe/t", "inside");
  report("transaction-isolated",
         visible_inside && has_value(xs, XBT_NULL, "data/probe/t", "before"));
  report("transaction-committed",
         xs_transaction_end(xs, t, false) && has_value(xs, XBT_NULL, "data/probe/t", "inside"));

  t = xs_transaction_start(xs);
  write_node(xs, t, "data/probe/t", "never");
  report("transaction-aborted",
         xs_transaction_end(xs, t, true) && has_value(xs, XBT_NULL, "data/probe/t", "inside"));

  t = xs_transaction_start(xs);
  bool read_ok = has_value(xs, t, "data/probe/t", "inside");
  write_node(xs, XBT_NULL, "data/probe/t", "concurrent change");
  write_node(xs, t, "data/probe/derived", "from inside");
  errno = 0;
  bool conflicted = !xs_transaction_end(xs, t, false) && errno == EAGAIN;
  report("transaction-conflict",
         read_ok && conflicted && has_value(xs, XBT_NULL, "data/probe/derived", NULL));
}

// Returns the path of the next watch event, or an empty string on timeout.
static const char* next_event(struct xs_handle* xs, int timeout_ms) {
  static char path[256];
  path[0] = 0;
  struct pollfd ready = {.fd = xs_fileno(xs), .events = POLLIN};
  if (poll(&ready, 1, timeout_ms) == 1) {
    char** event = xs_check_watch(xs);
    if (event) snprintf(path, sizeof path, "%s", event[XS_WATCH_PATH]);
    free(event);
  }
  return path;
}

static void test_watches(struct xs_handle* xs) {
  bool registered = xs_watch(xs, "data/probe", "token");
  report("watch-first-event",
         registered && strcmp(next_event(xs, kEventTimeoutMs), "data/probe") == 0);
  write_node(xs, XBT_NULL, "data/probe/w/below", "1");
  report("watch-fires", strcmp(next_event(xs, kEventTimeoutMs), "data/probe/w/below") == 0);
  write_node(xs, XBT_NULL, "data/elsewhere", "1");
  report("watch-no-unrelated-event", next_event(xs, kNoEventTimeoutMs)[0] == 0);
  xs_unwatch(xs, "data/probe", "token");
  write_node(xs, XBT_NULL, "data/probe/w/below", "2");
  report("watch-removed", next_event(xs, kNoEventTimeoutMs)[0] == 0);
  xs_rm(xs, XBT_NULL, "data/elsewhere");
}

int main(void) {
  setvbuf(stdout, NULL, _IOLBF, 0);
  alarm(90);  // Abort if the daemon never replies.
  struct xs_handle* xs = xs_open(0);
  unsigned length = 0;
  char* domid = xs ? xs_read(xs, XBT_NULL, "domid", &length) : NULL;
  if (!domid) {
    printf("probe open FAILED (errno %d)\n", errno);
    return 1;
  }
  seconds_since_last_report();
  test_basic_requests(xs, (unsigned)atoi(domid));
  test_transactions(xs);
  test_watches(xs);
  xs_rm(xs, XBT_NULL, "data/probe");
  free(domid);
  xs_close(xs);
  return failures == 0 ? 0 : 1;
}
