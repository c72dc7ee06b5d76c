// Tests the conflict between two domains that are given one name. Each test also runs with the
// events that could hide the other commit from the transaction.
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "tests/support/transactions/resume_helpers.hh"
#include "transactions/branch.hh"

namespace vxs::transactions::test {
namespace {

class DomainNames : public testing::TestWithParam<std::string> {
 protected:
  static constexpr Caller kGuest{.domid = 9, .privileged = false};

  DomainNames() {
    give(9, "guest");
    run({}, {.kind = OperationKind::kSetPerms, .path = path(9), .value = {}, .perms = owner(9)});
  }
  static std::string path(int domid) { return "/local/domain/" + std::to_string(domid) + "/name"; }
  static Operation write(std::string_view node, std::string_view value) {
    return {.kind = OperationKind::kWrite, .path = node, .value = value, .perms = {}};
  }
  store::PermRef owner(DomId domid) {
    return table_.intern(std::vector<protocol::PermEntry>{{.domid = domid}});
  }
  Seq run(const Caller& caller, const Operation& operation) {
    std::vector<store::Change> changes;
    EXPECT_TRUE(evaluate(head_->tree(), table_, caller, operation, changes, scratch_).ok);
    EXPECT_TRUE(head_->commit(changes, head_->seq() + 1, caller.domid, 1, !caller.privileged));
    return head_->seq();
  }
  Seq give(int domid, std::string_view name, const Caller& caller = {}) {
    return run(caller, write(path(domid), name));
  }
  void begin(const Caller& caller = {}) {
    branch_ = std::make_unique<Branch>(kTxId, *head_, caller,
                                       BranchOptions{.start = {.wall_us = 1, .seq = head_->seq()}});
  }

  /// Writes a name after the event. Returns the commit that the transaction conflicts with, or 0.
  Seq finish(int domid, std::string_view name) {
    cause_event();
    EXPECT_TRUE(branch_->execute(write(path(domid), name), scratch_).ok);
    const Decision decision = branch_->decide(*head_);
    if (decision.kind == Decision::Kind::kCommit) return 0;
    EXPECT_TRUE(decision.conflict->is_duplicate_name);
    EXPECT_NE(decision.conflict->blocking_seq, 0U);
    return decision.conflict->blocking_seq;
  }

 private:
  void cause_event() {
    if (GetParam() == "Rebase") {
      branch_->rebase(*head_);
    } else if (GetParam() == "GuestFlood") {
      for (std::size_t i = 0; i <= RecentChanges::kCapacity; ++i)
        give(9, std::to_string(i), kGuest);
    } else if (GetParam() == "ManyNames") {
      for (std::size_t i = 0; i <= RecentNames::kCapacity; ++i) give(8, std::to_string(i));
    } else if (GetParam() == "Restart") {
      head_ = std::make_unique<Head>(stats_, table_, head_->tree(), head_->seq());
      branch_ = restore(start_entry(branch_->start()), *head_, branch_->caller(), {});
    }
  }

  store::TreeStats stats_;
  store::PermTable table_;
  std::unique_ptr<Head> head_ =
      std::make_unique<Head>(stats_, table_, store::Tree(stats_, owner(0), owner(0), owner(0)), 0);
  std::unique_ptr<Branch> branch_;
  std::string scratch_;
};

TEST_P(DomainNames, E4_ConcurrentDuplicateConflictsAndItsRetryCommits) {
  begin();
  const Seq other = give(1, "web");
  EXPECT_EQ(finish(2, "web"), other);
  begin();
  give(3, "db");
  EXPECT_EQ(finish(2, "web"), 0U);
}

TEST_P(DomainNames, OnlyAnotherDomainsNameConflicts) {
  begin();
  give(2, "web");
  for (const char* node : {"/vm/1/name", "/local/domain/1/data/name", "/local/domain/x/name",
                           "/local/domain/02/name", "/local/domain/name"})
    run({}, write(node, "web"));
  EXPECT_EQ(finish(2, "web"), 0U);
}

TEST_P(DomainNames, EmptyNamesDoNotConflict) {
  begin();
  give(1, "");
  EXPECT_EQ(finish(2, ""), 0U);
}

TEST_P(DomainNames, GuestCannotCauseAConflict) {
  begin();
  give(9, "web", kGuest);
  EXPECT_EQ(finish(2, "web"), 0U);
}

TEST_P(DomainNames, GuestCannotProbeForNames) {
  begin(kGuest);
  give(1, "web");
  EXPECT_EQ(finish(9, "web"), 0U);
}

INSTANTIATE_TEST_SUITE_P(After, DomainNames,
                         testing::Values("Nothing", "Rebase", "GuestFlood", "ManyNames", "Restart"),
                         [](const auto& test) { return test.param; });

/// The cases that the tree alone cannot decide.
class RecordedDomainNames : public DomainNames {};

TEST_P(RecordedDomainNames, RewritingAnExistingNameDoesNotConflict) {
  give(1, "web");
  begin();
  give(1, "web");
  EXPECT_EQ(finish(2, "web"), 0U);
}

TEST_P(RecordedDomainNames, GuestCannotHideItsName) {
  begin();
  const Seq other = give(9, "web");
  give(9, "hidden", kGuest);
  EXPECT_EQ(finish(2, "web"), other);
}

INSTANTIATE_TEST_SUITE_P(After, RecordedDomainNames,
                         testing::Values("Nothing", "Rebase", "GuestFlood"),
                         [](const auto& test) { return test.param; });

}  // namespace
}  // namespace vxs::transactions::test
