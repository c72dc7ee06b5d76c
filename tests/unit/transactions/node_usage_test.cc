// Checks incrementally updated usage against a full recount after random changes (G10, J5).
//
// IDs such as G10 in test names refer to docs/internals/conformance.md.
#include "transactions/node_usage.hh"

#include <gtest/gtest.h>
#include <rapidcheck.h>
#include <rapidcheck/gtest.h>

#include "transactions/head.hh"
#include "transactions/operation.hh"

namespace vxs::transactions {
namespace {

using protocol::PermEntry;

std::string path_from_bits(std::uint32_t bits) {
  std::string path;
  for (std::uint32_t depth = bits % 5; depth > 0; --depth) {
    bits /= 5;
    path += "/" + std::string(1 + bits % 3, static_cast<char>('a' + bits % 3));
  }
  return path.empty() ? "/" : path;
}

RC_GTEST_PROP(NodeUsageModel, G10_UsageMatchesRecountAfterRandomChanges, ()) {
  store::PermTable table;
  store::TreeStats stats;
  const auto make_perms = [&](DomId owner, Incarnation incarnation, std::size_t extra_entries) {
    std::vector<PermEntry> entries(1 + extra_entries, PermEntry{.domid = 9});
    entries[0] = {.domid = owner, .access = protocol::Access::kBoth, .incarnation = incarnation};
    return table.intern(entries);
  };
  Head head(stats, table,
            store::Tree(stats, make_perms(0, 0, 0), make_perms(0, 0, 0), make_perms(0, 0, 0)), 0);
  NodeUsage usage;
  usage.add_tree(head.tree());
  head.set_ledger(&usage);
  const auto steps = *rc::gen::arbitrary<std::vector<std::array<std::uint32_t, 4>>>();
  std::string scratch;
  for (const auto& step : steps) {
    static constexpr OperationKind kKinds[] = {OperationKind::kWrite, OperationKind::kMkdir,
                                               OperationKind::kRm, OperationKind::kSetPerms};
    const std::string path = path_from_bits(step[1]);
    const std::string value(step[2] % 100, 'v');
    const Caller caller{.domid = static_cast<DomId>(step[3] % 3),
                        .incarnation = step[3] / 3 % 2,
                        .privileged = step[3] % 3 == 0};
    std::vector<store::Change> changes;
    (void)evaluate(head.tree(), table, caller,
                   Operation{.kind = kKinds[step[0] % 4],
                             .path = path,
                             .value = value,
                             .perms = make_perms(static_cast<DomId>(step[2] % 3), step[2] / 3 % 2,
                                                 step[2] / 6 % 4)},
                   changes, scratch);
    NodeUsage request;
    request.record_request(head.tree(), changes);
    const auto before = usage.by_owner();
    RC_ASSERT(head.commit(changes, head.seq() + 1, caller.domid));
    for (const auto& [owner, delta] : request.by_owner()) {
      const auto found = before.find(owner);
      const auto current = usage.totals_for(owner);
      const auto previous = found == before.end() ? NodeUsage::Totals{} : found->second;
      RC_ASSERT(current.nodes - previous.nodes == delta.nodes);
      RC_ASSERT(current.bytes - previous.bytes == delta.bytes);
    }
  }
  NodeUsage recount;
  recount.add_tree(head.tree());
  RC_ASSERT(recount.by_owner() == usage.by_owner());
}

TEST(NodeUsage, G3_G6_ComputesSizeOfSingleNode) {
  store::PermTable table;
  store::TreeStats stats;
  const std::vector<PermEntry> two_entries(2, PermEntry{.domid = 3});
  const std::vector<PermEntry> one_entry(1);
  store::Tree tree(stats, table.intern(one_entry), table.intern(one_entry),
                   table.intern(one_entry));
  const store::Change dir{.kind = store::ChangeKind::kCreate,
                          .path = "/dir",
                          .value = "abc",
                          .perms = table.intern(two_entries)};
  const store::Change child{.kind = store::ChangeKind::kCreate,
                            .path = "/dir/child",
                            .value = {},
                            .perms = table.intern(one_entry)};
  NodeUsage usage;
  usage.record_change(tree, dir);
  ASSERT_TRUE(tree.apply(dir, 1));
  usage.record_change(tree, child);
  ASSERT_TRUE(tree.apply(child, 2));
  EXPECT_EQ(usage.totals_for({3, 0}).nodes, 1);
  EXPECT_EQ(usage.totals_for({3, 0}).bytes, 16 + 2 * 8 + 3 + 4);
  EXPECT_EQ(node_size(*tree.find("/dir")), 16U + 2 * 8 + 3);
}

TEST(NodeUsage, IgnoresInapplicableChanges) {
  store::PermTable table;
  store::TreeStats stats;
  const std::vector<PermEntry> one_entry(1);
  const auto perms = table.intern(one_entry);
  const store::Tree tree(stats, perms, perms, perms);
  NodeUsage usage;
  for (const auto kind : {store::ChangeKind::kCreate, store::ChangeKind::kWrite,
                          store::ChangeKind::kRemove, store::ChangeKind::kSetPerms}) {
    usage.record_change(tree, {.kind = kind, .path = "/no/parent", .value = "v", .perms = perms});
    usage.record_change(tree,
                        {.kind = kind, .path = "@releaseDomain", .value = "v", .perms = perms});
  }
  usage.record_change(tree,
                      {.kind = store::ChangeKind::kRemove, .path = "/", .value = {}, .perms = {}});
  EXPECT_TRUE(usage.by_owner().empty());
}

}  // namespace
}  // namespace vxs::transactions
