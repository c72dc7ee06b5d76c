#include "daemon/checkpoint/checkpointer.hh"

#include <gtest/gtest.h>
#include <pthread.h>

#include <atomic>
#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <cstdlib>
#include <mutex>
#include <new>
#include <optional>
#include <string>
#include <vector>

#include "tests/support/eventually.hh"
#include "tests/support/store/fault_env.hh"
#include "tests/support/store/workload.hh"

namespace {
thread_local std::size_t freed_blocks = 0;     // number of blocks freed by this thread
thread_local bool exempt_from_faults = false;  // if set, allocations on this thread never fail
// Number of allocations that succeed before one throws std::bad_alloc. Negative values disable the
// fault.
std::atomic<int> allocations_until_failure = -1;
}  // namespace

void* operator new(std::size_t size) {
  if (!exempt_from_faults && allocations_until_failure.load() >= 0 &&
      allocations_until_failure.fetch_sub(1) == 0)
    throw std::bad_alloc();
  if (void* p = std::malloc(size)) return p;
  throw std::bad_alloc();
}
// Not inlined, because g++ would otherwise warn that free() receives the result of operator new.
[[gnu::noinline]] void operator delete(void* p) noexcept {
  ++freed_blocks;
  std::free(p);
}
void operator delete(void* p, std::size_t) noexcept { operator delete(p); }

namespace vxs::daemon {
namespace {

using store::test::FaultEnv;
using store::test::kDirectory;
using store::test::TestStore;

class CheckpointerTest : public ::testing::Test {
 protected:
  CheckpointerTest()
      : checkpointer(env, kDirectory,
                     {.post =
                          [this](auto task) {
                            const std::lock_guard lock(mutex);
                            tasks.push_back(std::move(task));
                            task_posted.notify_all();
                          },
                      .done = [this](Seq, const auto& r) { result = r; },
                      .now_us = [this] { return now_us; }}) {
    EXPECT_TRUE(system.apply(store::DomainDiscovered{7, 1, {}, 5}));
  }

  void start(Seq seq) {
    checkpointer.start(store::CheckpointMeta{.seq = seq, .boot_id = "b"}, test_store.tree, system);
  }
  bool wait_posted(std::chrono::milliseconds timeout) {
    std::unique_lock lock(mutex);
    return task_posted.wait_for(lock, timeout, [this] { return !tasks.empty(); });
  }
  void wait_done() {
    ASSERT_TRUE(wait_posted(support::kDefaultTimeout));
    for (const auto& task : tasks) task();
    tasks.clear();
    ASSERT_TRUE(result.has_value());
    EXPECT_FALSE(checkpointer.busy());
  }
  static std::string path(Seq seq) {
    // Uses append() because operator+ triggers a spurious warning in g++ 12 with TSan.
    std::string name(kDirectory);
    name.append("/checkpoint-").append(18, '0').append(std::to_string(seq));
    return name;
  }

  FaultEnv env;
  TestStore test_store;
  store::SystemState system;
  std::int64_t now_us = 1'000'000;
  std::mutex mutex;
  std::condition_variable task_posted;
  std::vector<std::function<void()>> tasks;
  std::optional<Result<void>> result;
  Checkpointer checkpointer;
};

TEST_F(CheckpointerTest, CompletesOnlyOnceItsSeqIsDurable) {
  start(42);
  checkpointer.set_durable_seq(41);
  EXPECT_FALSE(wait_posted(std::chrono::milliseconds(100)));
  EXPECT_FALSE(env.exists(path(42)));
  system = {};  // the checkpoint must contain the state captured by start()
  checkpointer.set_durable_seq(42);
  wait_done();
  EXPECT_TRUE(result->has_value());
  store::SystemState loaded;
  ASSERT_TRUE(
      store::load_checkpoint(env, path(42), test_store.perms, test_store.tree, loaded).has_value());
  EXPECT_TRUE(loaded.domains.contains(7));
}

TEST_F(CheckpointerTest, FinalCheckpointDoesNotWaitForPendingOne) {
  start(42);
  ASSERT_TRUE(checkpointer.write_now(store::CheckpointMeta{.seq = 43, .boot_id = "b"},
                                     test_store.tree, system));
  EXPECT_EQ(env.names(), std::vector<std::string>{path(43)});
}

// Regression test: on a full disk, the daemon captured the state, started a thread and logged an
// error every 250 ms.
TEST_F(CheckpointerTest, Bug_BacksOffAfterFailure) {
  EXPECT_FALSE(checkpointer.backing_off());
  env.fail(store::test::kAnyModification, 1, ENOSPC, true);
  start(42);
  checkpointer.set_durable_seq(42);
  wait_done();
  ASSERT_FALSE(result->has_value());
  now_us += Checkpointer::kBackoffUs - 1;
  EXPECT_TRUE(checkpointer.backing_off());
  ++now_us;
  EXPECT_FALSE(checkpointer.backing_off());
  env.clear_faults();
  start(43);
  checkpointer.set_durable_seq(43);
  wait_done();
  EXPECT_TRUE(result->has_value());
  EXPECT_FALSE(checkpointer.backing_off());
}

// Regression test: failure to create the thread threw an uncaught std::system_error on the event
// loop.
TEST_F(CheckpointerTest, Bug_ReportsThreadCreationFailureAsError) {
  pthread_attr_t default_attr;
  ASSERT_EQ(pthread_getattr_default_np(&default_attr), 0);
  pthread_attr_t huge_stack_attr;
  ASSERT_EQ(pthread_attr_init(&huge_stack_attr), 0);
  ASSERT_EQ(pthread_attr_setstacksize(&huge_stack_attr, std::size_t{1} << 46), 0);
  ASSERT_EQ(pthread_setattr_default_np(&huge_stack_attr), 0);
  start(42);
  ASSERT_EQ(pthread_setattr_default_np(&default_attr), 0);
  (void)pthread_attr_destroy(&huge_stack_attr);
  (void)pthread_attr_destroy(&default_attr);
  ASSERT_TRUE(result.has_value());
  ASSERT_FALSE(result->has_value());
  EXPECT_EQ(result->error().code, EAGAIN);
  EXPECT_FALSE(checkpointer.busy());
  EXPECT_TRUE(checkpointer.backing_off());
  result.reset();
  start(43);
  checkpointer.set_durable_seq(43);
  wait_done();
  EXPECT_TRUE(result->has_value());
}

// Regression test: std::bad_alloc on the checkpoint thread terminated the daemon. The restarted
// daemon crashed in the same way, because the checkpoint was still due.
TEST_F(CheckpointerTest, Bug_ReportsAllocationFailureAsError) {
#if defined(VXS_TSAN) && defined(__clang__)
  GTEST_SKIP() << "clang's TSan runtime overrides this test's operator new";
#endif
  tasks.reserve(10);  // so that posting to the event loop does not allocate
  exempt_from_faults = true;
  int failure_count = 0;
  for (int blocks = 0; blocks < 1'000'000; blocks += 1 + blocks / 8) {
    const Seq seq = 10 + static_cast<Seq>(blocks);
    result.reset();
    allocations_until_failure = blocks;
    start(seq);
    checkpointer.set_durable_seq(seq);
    wait_done();
    allocations_until_failure = -1;
    if (result->has_value()) break;
    ++failure_count;
    EXPECT_EQ(result->error().code, ENOMEM);
    EXPECT_TRUE(checkpointer.backing_off());
    for (const auto& name : env.names()) EXPECT_EQ(name.find(".tmp"), std::string::npos) << name;
  }
  exempt_from_faults = false;
  EXPECT_GT(failure_count, 5);
  EXPECT_TRUE(result->has_value()) << "must succeed once no allocation fails";
}

// Regression test: the captured watches, up to a million map nodes, were freed on the event loop.
TEST_F(CheckpointerTest, Bug_CompletionDoesNotFreeWatchesOnEventLoop) {
  for (int i = 0; i < 1000; ++i) {
    const std::string path = "/a/" + std::to_string(i);
    ASSERT_TRUE(system.apply(store::WatchAdded{.connection = 5, .path = path, .token = "t"}));
  }
  start(42);
  checkpointer.set_durable_seq(42);
  ASSERT_TRUE(wait_posted(support::kDefaultTimeout));
  freed_blocks = 0;
  wait_done();
  EXPECT_LT(freed_blocks, 100U);
}

}  // namespace
}  // namespace vxs::daemon
