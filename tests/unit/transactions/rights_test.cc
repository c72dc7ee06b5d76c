// Tests the rights that a permission list grants to a caller.
//
// IDs such as C9 in test names refer to docs/internals/conformance.md.

#include "transactions/rights.hh"

#include <gtest/gtest.h>

#include <vector>

namespace vxs::transactions {
namespace {

using protocol::Access;
using protocol::PermEntry;

class Rights : public ::testing::Test {
 protected:
  vxs::transactions::Rights rights_for(const Caller& caller, std::vector<PermEntry> entries) {
    return rights_of(caller, *table_.intern(entries));
  }
  static Caller guest(DomId domid) { return Caller{.domid = domid, .privileged = false}; }

  store::PermTable table_;
};

TEST_F(Rights, Permissions_C9_PrivilegedCallerHasAllRights) {
  EXPECT_EQ(rights_for(Caller{}, {{.domid = 7, .access = Access::kNone}}), kRightAll);
}

TEST_F(Rights, Permissions_C17_OwnerHasAllRightsRegardlessOfAccessLetter) {
  EXPECT_EQ(rights_for(guest(7), {{.domid = 7, .access = Access::kNone}}), kRightAll);
}

TEST_F(Rights, Permissions_C9_StubDomainHasRightsOfTarget) {
  Caller stub = guest(8);
  stub.target = 7;
  EXPECT_EQ(rights_for(stub, {{.domid = 7}}), kRightAll);
  EXPECT_EQ(rights_for(stub, {{.domid = 0}, {.domid = 7, .access = Access::kRead}}), kRightRead);
}

TEST_F(Rights, Permissions_C9_OnlyFirstMatchingEntryApplies) {
  EXPECT_EQ(rights_for(guest(7), {{.domid = 0},
                                  {.domid = 7, .access = Access::kRead},
                                  {.domid = 7, .access = Access::kWrite}}),
            kRightRead);
  EXPECT_EQ(rights_for(guest(7), {{.domid = 0, .access = Access::kBoth},
                                  {.domid = 7, .access = Access::kNone}}),
            kRightNone);
}

TEST_F(Rights, Permissions_C9_DomIdAnyMatchesEveryGuest) {
  EXPECT_EQ(rights_for(guest(7), {{.domid = 0}, {.domid = kDomIdAny, .access = Access::kRead}}),
            kRightRead);
}

TEST_F(Rights, Permissions_C9_UnlistedDomainGetsDefaultAccess) {
  EXPECT_EQ(rights_for(guest(7), {{.domid = 0, .access = Access::kWrite}}), kRightWrite);
}

TEST_F(Rights, Permissions_C13_EntryForEarlierIncarnationNeverMatches) {
  Caller second = guest(7);
  second.incarnation = 2;
  EXPECT_EQ(rights_for(second, {{.domid = 7, .access = Access::kNone, .incarnation = 1}}),
            kRightNone);
  EXPECT_EQ(
      rights_for(second, {{.domid = 0}, {.domid = 7, .access = Access::kBoth, .incarnation = 1}}),
      kRightNone);
  EXPECT_EQ(
      rights_for(second, {{.domid = 0}, {.domid = 7, .access = Access::kBoth, .incarnation = 2}}),
      kRightRead | kRightWrite);
}

TEST_F(Rights, Permissions_XSA417_StaleEntryNeverMatches) {
  EXPECT_EQ(rights_for(guest(7),
                       {{.domid = 0},
                        {.domid = 7, .access = Access::kBoth, .incarnation = kIncarnationStale}}),
            kRightNone);
}

TEST_F(Rights, Permissions_XSA322_StaleTargetGrantsNoRights) {
  Caller stub = guest(8);
  stub.target = 7;
  stub.target_incarnation = 1;
  EXPECT_EQ(rights_for(stub, {{.domid = 7, .access = Access::kNone, .incarnation = 2}}),
            kRightNone);
}

}  // namespace
}  // namespace vxs::transactions
