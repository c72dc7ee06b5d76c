// What a vxenstored of journal format 2 wrote, byte by byte: format-2.segment.
#include <cstdlib>

#include "tests/store/journal/recovery_fixture.hh"
#include "tests/support/contents.hh"

namespace vxs::store::test {
namespace {

class EarlierFormat : public RecoveryTest {
 protected:
  EarlierFormat() {
    env.put_file(first_, support::contents(std::string(std::getenv("VXS_SOURCE_DIR")) +
                                           "/tests/store/journal/format-2.segment"));
  }

  [[nodiscard]] std::uint32_t version_of(const std::string& segment) const {
    return load_le<std::uint32_t>(env.contents(segment).data() + 8);
  }

  const std::string first_ = std::string(kDirectory) + "/" + segment_name(1);
};

TEST_F(EarlierFormat, IsReadAndGoneOnFrom) {
  Workload w(env, small_options(Durability::kProcess), 1);
  ASSERT_TRUE(w.open()) << w.error.message;
  EXPECT_EQ(w.journal->last_seq(), 7U);
  const Node* node = w.world->tree.find("/local/domain/5/data/a");
  ASSERT_NE(node, nullptr);
  EXPECT_EQ(node->value(), "value");
  const std::vector<protocol::PermEntry> entries{
      {.domid = 5, .incarnation = 3},
      {.domid = 0, .access = protocol::Access::kRead},
      {.domid = 6, .access = protocol::Access::kRead, .incarnation = kIncarnationStale}};
  EXPECT_EQ(std::vector(node->perms()->entries().begin(), node->perms()->entries().end()), entries);
  EXPECT_EQ(w.world->tree.find("/local/domain/5/data")->value(), "later");
  EXPECT_EQ(w.world->tree.find("/local/domain")->perms()->entries().size(), 1U);
  EXPECT_TRUE(w.system.domains.contains(5));

  for (int i = 0; i < 20; ++i) ASSERT_TRUE(w.commit());
  ASSERT_TRUE(w.wait_safe());
  const std::uint64_t hash = w.world->tree.state_hash();
  kill(w);
  ASSERT_GE(segments().size(), 2U);
  EXPECT_EQ(version_of(first_), 2U);
  EXPECT_EQ(version_of(segments().back()), kJournalVersion);
  ASSERT_TRUE(w.open()) << w.error.message;
  EXPECT_EQ(w.world->tree.state_hash(), hash);
}

}  // namespace
}  // namespace vxs::store::test
