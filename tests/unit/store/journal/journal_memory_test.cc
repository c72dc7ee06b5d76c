// Checks the journal's heap usage. After warm-up, neither appending nor tailing may allocate.
#include <gtest/gtest.h>

#include <atomic>
#include <cstdlib>
#include <new>

#include "record.pb.h"
#include "store/journal/format/record_codec.hh"
#include "store/journal/writer/open_journal.hh"
#include "tests/support/store/fault_env.hh"
#include "tests/support/store/local_tail.hh"
#include "tests/support/store/workload.hh"

namespace {
std::atomic<std::size_t> allocations{0};
std::atomic<std::size_t> largest_allocation{0};
std::atomic<std::size_t> deallocations{0};
}  // namespace

void* operator new(std::size_t size) {
  allocations.fetch_add(1, std::memory_order_relaxed);
  if (size > largest_allocation) largest_allocation = size;
  if (void* p = std::malloc(size)) return p;
  throw std::bad_alloc();
}
// Not inlined, because g++ would otherwise warn that free() receives the result of operator new.
[[gnu::noinline]] void operator delete(void* p) noexcept {
  if (p != nullptr) deallocations.fetch_add(1, std::memory_order_relaxed);
  std::free(p);
}
void operator delete(void* p, std::size_t) noexcept { operator delete(p); }

namespace vxs::store::test {
namespace {

TEST(JournalMemory, BogusAncestorCountDoesNotCauseLargeAllocation) {
  constexpr std::size_t kNodes = 100'000;
  pb::Commit message;
  message.set_kind(1);
  pb::PermList& list = *message.add_perm_lists();
  for (const unsigned value : {0U, 5U, 1U}) list.add_entries(value);  // dom5, incarnation 0
  pb::Change& change = *message.add_changes();
  change.set_kind(1);
  change.set_path('/' + std::string(kNodes, 'a'));
  change.set_perms(1);
  change.set_above(kNodes);
  const std::string commit = message.SerializeAsString();
  PermTable perms;
  RecordDecoder decoder(perms);
  largest_allocation = 0;
  EXPECT_FALSE(decoder.decode(1, 1, commit).has_value());
  EXPECT_LT(largest_allocation, commit.size());
}

TEST(JournalMemory, CodecReleasesTheMemoryOfALargeRecord) {
  const std::vector<Change> changes(5000, {ChangeKind::kWrite, false, "/a", "value", {}});
  const Record large = CommitRecord{.seq = 1, .changes = changes};
  const std::string small_payload = encode(CommitRecord{.seq = 2});
  std::string payload = encode(large);
  PermTable perms;
  RecordEncoder encoder;
  RecordDecoder decoder(perms);
  const auto live_blocks = [] { return allocations.load() - deallocations.load(); };
  const std::size_t before = live_blocks();

  std::size_t size = 0;
  ASSERT_TRUE(encoder.measure(large, size));
  encoder.write(payload.data());
  EXPECT_LT(live_blocks(), before + 100);

  ASSERT_TRUE(decoder.decode(1, 1, payload).has_value());
  ASSERT_TRUE(decoder.decode(2, 1, small_payload).has_value());
  EXPECT_LT(live_blocks(), before + 100);
}

TEST(JournalMemory, AppendAndTailDoNotAllocateInSteadyState) {
  FaultEnv env;
  JournalOptions options = small_options();
  options.segment_bytes = 1U << 20;
  TestStore store;
  RecoveryReport report;
  auto journal = open_journal(env, options, store.perms, store.tree, report);
  ASSERT_TRUE(journal.has_value());
  Change changes[2];
  changes[0].path = "/local/domain/1/name";
  changes[0].value = "01234567890123456789";
  changes[1].kind = ChangeKind::kSetPerms;
  changes[1].path = "/local/domain/1/name";
  changes[1].perms = make_perms(store.perms, 1, 2);
  const auto append = [&](Seq seq) {
    return (*journal)
        ->append(CommitRecord{.seq = seq, .kind = CommitKind::kSingle, .changes = changes})
        .has_value();
  };
  TestStore other;
  // Keep the list interned so that the tail does not have to allocate it.
  const PermRef interned = make_perms(other.perms, 1, 2);
  const auto tail = open_tail(env, **journal, other.perms, 1);
  const std::function<void(const Record&)> visit = [](const Record&) {};
  for (Seq seq = 1; seq <= 10; ++seq) {
    ASSERT_TRUE(append(seq));
    ASSERT_EQ(tail->next(visit), JournalTail::Next::kRecord);
  }
  const std::size_t before = allocations.load();
  bool ok = true;
  for (Seq seq = 11; seq <= 1000; ++seq) {
    ok = ok && append(seq);
    ok = ok && tail->next(visit) == JournalTail::Next::kRecord;
  }
  EXPECT_EQ(allocations.load() - before, 0U);
  EXPECT_TRUE(ok);
}

}  // namespace
}  // namespace vxs::store::test
