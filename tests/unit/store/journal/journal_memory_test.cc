// Checks the journal's heap usage. After warm-up, neither appending nor tailing may allocate.
#include <gtest/gtest.h>

#include <atomic>
#include <cstdlib>
#include <new>

#include "store/journal/record_codec.hh"
#include "store/journal/tail.hh"
#include "store/journal/wire_fields.hh"
#include "tests/support/store/fault_env.hh"
#include "tests/support/store/workload.hh"

namespace {
std::atomic<std::size_t> allocations{0};
std::atomic<std::size_t> largest_allocation{0};
}  // namespace

void* operator new(std::size_t size) {
  allocations.fetch_add(1, std::memory_order_relaxed);
  if (size > largest_allocation) largest_allocation = size;
  if (void* p = std::malloc(size)) return p;
  throw std::bad_alloc();
}
void operator delete(void* p) noexcept { std::free(p); }
void operator delete(void* p, std::size_t) noexcept { std::free(p); }

namespace vxs::store::test {
namespace {

std::string number_field(unsigned field, std::uint64_t value) {
  std::string text(16, '\0');
  text.resize(static_cast<std::size_t>(wire::put_number(text.data(), field, value) - text.data()));
  return text;
}
std::string bytes_field(unsigned field, std::string_view value) {
  std::string text(value.size() + 16, '\0');
  text.resize(static_cast<std::size_t>(wire::put_bytes(text.data(), field, value) - text.data()));
  return text;
}

TEST(JournalMemory, BogusAncestorCountDoesNotCauseLargeAllocation) {
  constexpr std::size_t kNodes = 100'000;
  const std::string change = number_field(1, 1) + bytes_field(3, '/' + std::string(kNodes, 'a')) +
                             number_field(5, 1) + number_field(6, kNodes);
  const std::string commit = number_field(1, 2) + number_field(3, 1) + bytes_field(7, change);
  PermTable perms;
  RecordDecoder decoder(perms);
  largest_allocation = 0;
  EXPECT_FALSE(decoder.decode(1, 1, commit).has_value());
  EXPECT_LT(largest_allocation, commit.size());
}

TEST(JournalMemory, AppendAndTailDoNotAllocateInSteadyState) {
  FaultEnv env;
  env.set_memory_file_system(true);
  JournalOptions options = small_options(Durability::kProcess);
  options.segment_bytes = 1U << 20;
  TestStore store;
  RecoveryReport report;
  auto journal = open_journal(env, options, store.perms, store.tree, report, [] {});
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
