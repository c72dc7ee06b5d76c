// Floods the subtree below PATH with large transactions, to keep a backlog of watch events on the
// ring of a domain that watches PATH.
//
// usage: flood PATH
//
// In emulation a guest sends requests much more slowly than dom0 reads events. The program
// therefore fills ten transactions, which every daemon allows, and then commits them one after
// the other. It uses long paths, so that a few events fill the watcher's ring.
//
// dom0 controls it through two nodes:
//   data/flood     The program writes "ready" when the first transactions are filled. dom0 writes
//                  "run" to start the commits and "stop" to end them.
//   PATH/commits   The number of committed transactions. It is removed on a successful exit.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xenstore.h>

// The volume is limited on purpose. The backends' requests wait behind the backlog, and with five
// times the padding libxl's 10 s timeout for a backend can expire even with C xenstored.
enum { kTransactions = 10, kWrites = 100, kPadding = 200 };
enum { kPollUs = 200000, kCommitIntervalUs = 750000 };

static const char kControl[] = "data/flood";
static struct xs_handle* xs;
static const char* root;

static void require(bool ok, const char* action) {
  if (ok) return;
  fprintf(stderr, "flood: cannot %s: %m\n", action);
  exit(1);
}

static void write_node(xs_transaction_t transaction, const char* path, const char* value) {
  require(xs_write(xs, transaction, path, value, (unsigned)strlen(value)), "write a node");
}

static bool control_is(const char* expected) {
  char* const value = xs_read(xs, XBT_NULL, kControl, &(unsigned){0});
  require(value != NULL, "read the control node");
  const bool equal = strcmp(value, expected) == 0;
  free(value);
  return equal;
}

// Each transaction has a subtree of its own, so that the transactions do not conflict.
static const char* subtree(int slot) {
  static char path[256];
  snprintf(path, sizeof path, "%s/%d", root, slot);
  return path;
}

static xs_transaction_t fill(int slot) {
  const xs_transaction_t transaction = xs_transaction_start(xs);
  require(transaction != XBT_NULL, "start a transaction");
  for (int i = 0; i < kWrites; ++i) {
    char path[512];
    snprintf(path, sizeof path, "%s/%0*d/%d", subtree(slot), kPadding, 0, i);
    write_node(transaction, path, "");
  }
  return transaction;
}

int main(int argc, char** argv) {
  if (argc != 2) return 2;
  root = argv[1];
  xs = xs_open(0);
  require(xs != NULL, "connect to Xenstore");
  char counter[256];
  snprintf(counter, sizeof counter, "%s/commits", root);
  write_node(XBT_NULL, counter, "0");

  unsigned commits = 0;
  do {
    xs_transaction_t transactions[kTransactions];
    for (int slot = 0; slot < kTransactions; ++slot) write_node(XBT_NULL, subtree(slot), "");
    for (int slot = 0; slot < kTransactions; ++slot) transactions[slot] = fill(slot);
    if (commits == 0) write_node(XBT_NULL, kControl, "ready");
    while (control_is("ready")) usleep(kPollUs);
    for (int slot = 0; slot < kTransactions; ++slot) {
      require(xs_transaction_end(xs, transactions[slot], false), "commit a transaction");
      require(xs_rm(xs, XBT_NULL, subtree(slot)), "remove a subtree");  // stay within the quota
      char text[16];
      snprintf(text, sizeof text, "%u", ++commits);
      write_node(XBT_NULL, counter, text);
      usleep(kCommitIntervalUs);
    }
  } while (control_is("run"));
  require(xs_rm(xs, XBT_NULL, counter), "remove the counter");
  xs_close(xs);
  return 0;
}
