#include "replication/pool/members.hh"

#include <gmock/gmock.h>

namespace vxs::test {
namespace {

TEST(PoolMembers, AddressHasDefaultPort) {
  EXPECT_EQ(replication::parse_address("10.0.0.1").value(), "10.0.0.1:2390");
  EXPECT_EQ(replication::parse_address("a.example:7").value(), "a.example:7");
  EXPECT_EQ(replication::parse_address("[fd00::1]").value(), "[fd00::1]:2390");
  EXPECT_EQ(replication::parse_address("[fd00::1]:7").value(), "[fd00::1]:7");
}

TEST(PoolMembers, RejectsInvalidAddresses) {
  for (const char* text : {"", ":7", "a:", "a:0", "a:65536", "fd00::1", "[]", "[", "[::1",
                           "unix:/run/socket", "https://a:7", "a b", "a\x1b"}) {
    EXPECT_FALSE(replication::parse_address(text)) << text;
  }
}

TEST(PoolMembers, HostWithInvalidValueRemainsAMember) {
  using replication::Member;
  using replication::member_key_name;
  const Member first{"a", "10.0.0.1:7", 2};
  const auto members =
      replication::parse_members({.keys = {{member_key_name("a"), "address=10.0.0.1:7", 2},
                                           {member_key_name("a/b"), "address=x", 3},
                                           {member_key_name("b"), "rack=1 address=b\n", 4},
                                           {member_key_name("c"), "address=\xff", 5},
                                           {member_key_name("d"), "", 6}}});
  EXPECT_THAT(members, testing::ElementsAre(first, Member{"b", "b:2390", 4}, Member{"c", "", 5},
                                            Member{"d", "", 6}));
  EXPECT_EQ(find_member(members, "b"), &members.at(1));
  EXPECT_EQ(find_member(members, "e"), nullptr);
}

}  // namespace
}  // namespace vxs::test
