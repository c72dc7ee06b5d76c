// Tests which paths fire watches after a request or a transaction, and in which order.
//
// IDs such as D11 in test names refer to docs/internals/conformance.md.

#include "transactions/fired.hh"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "transactions/branch.hh"

namespace vxs::transactions {
namespace {

class FiredTest : public ::testing::Test {
 protected:
  FiredTest() : head_(stats_, table_, store::Tree(stats_, perms(), perms(), perms()), 0) {}
  store::PermRef perms() {
    const std::vector<protocol::PermEntry> dom0{{.domid = 0}};
    return table_.intern(dom0);
  }
  void create_node(const std::string& path) {
    std::vector<store::Change> changes;
    const Operation mkdir{.kind = OperationKind::kMkdir, .path = path, .value = {}, .perms = {}};
    (void)evaluate(head_.tree(), table_, Caller{}, mkdir, changes, scratch_);
    ASSERT_TRUE(head_.commit(changes, ++seq_, 0));
  }
  void run_in(Branch& branch, OperationKind kind, std::string path) {
    Operation operation{.kind = kind, .path = path, .value = "v", .perms = {}};
    if (kind == OperationKind::kSetPerms) operation.perms = perms();
    (void)branch.execute(operation, scratch_);
  }
  /// Returns the paths that fire watches, in order. A removal has the suffix "-", and a node that
  /// may be transient has "?".
  std::vector<std::string> fired_paths(Branch& branch) {
    const Decision decision = branch.decide(head_);
    std::vector<FiredPath> out;
    fired_by_transaction(head_.tree(), decision.changes, branch.log(), out);
    std::vector<std::string> names;
    for (const auto& event : out)
      names.push_back(std::string(event.path) + (event.removed ? "-" : "") +
                      (event.may_be_transient ? "?" : ""));
    return names;
  }

  store::TreeStats stats_;
  store::PermTable table_;
  Head head_;
  Seq seq_ = 0;
  std::string scratch_;
};

using Names = std::vector<std::string>;

TEST_F(FiredTest, Watch_D11_FiresOncePerNodeInOrderOfFirstAccess) {
  create_node("/a");
  create_node("/b");
  Branch branch(1, head_, Caller{});
  run_in(branch, OperationKind::kRead, "/b");
  run_in(branch, OperationKind::kWrite, "/a");
  run_in(branch, OperationKind::kWrite, "/b");
  run_in(branch, OperationKind::kWrite, "/a");
  EXPECT_EQ(fired_paths(branch), (Names{"/b", "/a"}));
}

TEST_F(FiredTest, Watch_D12_ImplicitParentsAndRedundantMkdirDoNotFire) {
  create_node("/a");
  Branch branch(1, head_, Caller{});
  run_in(branch, OperationKind::kMkdir, "/a");
  run_in(branch, OperationKind::kWrite, "/x/y/z");
  EXPECT_EQ(fired_paths(branch), (Names{"/x/y/z"}));
}

TEST_F(FiredTest, Watch_D13_NewNodesMayBeTransientAfterAnyRemoval) {
  Branch branch(1, head_, Caller{});
  run_in(branch, OperationKind::kWrite, "/t/x");
  run_in(branch, OperationKind::kRm, "/t/x");
  run_in(branch, OperationKind::kWrite, "/t/y/z");
  run_in(branch, OperationKind::kRm, "/t/y");
  run_in(branch, OperationKind::kWrite, "/u");
  EXPECT_EQ(fired_paths(branch), (Names{"/t/x?", "/t/y/z?", "/t/y?", "/u?"}));
}

TEST_F(FiredTest, Watch_D4_WriteThenAncestorRemovalFiresBoth) {
  create_node("/a");
  create_node("/a/n");
  Branch branch(1, head_, Caller{});
  run_in(branch, OperationKind::kWrite, "/a/n");
  run_in(branch, OperationKind::kRm, "/a");
  EXPECT_EQ(fired_paths(branch), (Names{"/a/n", "/a-"}));
}

TEST_F(FiredTest, Watch_D13_RemovalThenRecreationFiresBoth) {
  create_node("/a");
  Branch branch(1, head_, Caller{});
  run_in(branch, OperationKind::kRm, "/a");
  run_in(branch, OperationKind::kWrite, "/a/n");
  EXPECT_EQ(fired_paths(branch), (Names{"/a-", "/a/n?"}));
}

TEST_F(FiredTest, Watch_D11_ReadOfMissingNodeAccessesNearestExistingAncestor) {
  create_node("/a");
  create_node("/a/b");
  create_node("/a/b/c");
  create_node("/z");
  Branch branch(1, head_, Caller{});
  run_in(branch, OperationKind::kRead,
         "/a/b/c/d");  // accesses /a/b/c, the nearest existing ancestor
  run_in(branch, OperationKind::kRm, "/a/b");
  run_in(branch, OperationKind::kRead, "/a/b/c/d");  // now accesses /a
  run_in(branch, OperationKind::kWrite, "/z");
  run_in(branch, OperationKind::kWrite, "/a");
  EXPECT_EQ(fired_paths(branch), (Names{"/a/b-", "/a", "/z"}));
}

TEST_F(FiredTest, Watch_D7_ReportsPermissionsBeforeChange) {
  create_node("/a");
  const store::PermRef before = head_.tree().find("/a")->perms();
  std::vector<store::Change> changes{store::Change{.kind = store::ChangeKind::kSetPerms,
                                                   .implicit = false,
                                                   .path = "/a",
                                                   .value = {},
                                                   .perms = perms()}};
  std::vector<FiredPath> out;
  fired_by_request(head_.tree(), changes, out);
  ASSERT_EQ(out.size(), 1U);
  EXPECT_EQ(out[0].old_perms, before);
}

TEST_F(FiredTest, SpecialNodesFireNothingInATransaction) {
  Branch branch(1, head_, Caller{});
  run_in(branch, OperationKind::kSetPerms, "@releaseDomain");
  run_in(branch, OperationKind::kWrite, "/a");
  run_in(branch, OperationKind::kWrite, "/b");
  EXPECT_EQ(fired_paths(branch), (std::vector<std::string>{"/a", "/b"}));
}

TEST_F(FiredTest, LongPathAccessesMoreAncestorsOnceTheyAreRemoved) {
  create_node("/a/b");
  const std::string path = "/a/b/" + std::string(40, 'c');
  Branch branch(1, head_, Caller{});
  run_in(branch, OperationKind::kRead, path);
  run_in(branch, OperationKind::kRm, "/a");
  run_in(branch, OperationKind::kRead, path);
  run_in(branch, OperationKind::kWrite, "/z");
  run_in(branch, OperationKind::kWrite, "/");
  EXPECT_EQ(fired_paths(branch), (std::vector<std::string>{"/a-", "/", "/z?"}));
}

TEST_F(FiredTest, ReplayedRemovalFiresChildrenFirstOnlyOutsideATransaction) {
  create_node("/a");
  const store::Change removal{.kind = store::ChangeKind::kRemove,
                              .implicit = false,
                              .path = "/a",
                              .value = {},
                              .perms = {}};
  using enum store::CommitKind;
  for (const auto kind : {kSingle, kTransaction, kMerge}) {
    store::CommitRecord record{};
    record.kind = kind;
    record.changes = {&removal, 1};
    std::vector<FiredPath> out;
    fired_by_record(head_.tree(), record, out);
    ASSERT_EQ(out.size(), 1U);
    EXPECT_EQ(out[0].children_first, kind == kSingle);
  }
}

}  // namespace
}  // namespace vxs::transactions
