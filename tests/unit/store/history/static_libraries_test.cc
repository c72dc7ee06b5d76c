// Checks that the trimmed, statically linked libraries (tools/cmake/VxsLinkedIn.cmake) behave like
// the complete ones.
#include <fmt/format.h>
#include <git2.h>
#include <gtest/gtest.h>

#include <string>

#include "store/history/git/object_id.hh"

namespace vxs::store {
namespace {

// The network transports are stubbed out, and any call into them would terminate the process.
TEST(StaticLibraries, Libgit2InitialisesWithoutNetworkTransports) {
  EXPECT_GT(git_libgit2_init(), 0) << git_error_last()->message;
  EXPECT_GE(git_libgit2_shutdown(), 0);
}

TEST(StaticLibraries, FmtFormatsAllNumberTypes) {
  EXPECT_EQ(fmt::format("{} {} {:.2f} {:#x} {:>4}", 0.1, 1e300, 2.345F, 255, "é"),
            "0.1 1e+300 2.35 0xff    é");
}

// The expected values come from `printf abc | sha1sum` and `printf 'blob 3\0abc' | sha1sum`.
TEST(StaticLibraries, HashesMatchSha1sum) {
  ObjectHasher hasher;
  EXPECT_EQ(hasher.digest("abc").hex(), "a9993e364706816aba3e25717850c26c9cd0d89d");
  EXPECT_EQ(hasher.hash(ObjectType::kBlob, "abc").hex(),
            "f2ba8f84ab5c1bce84a7b441cb1959cfc7093b7f");
  EXPECT_EQ(hasher.hash_guest_blob("abc")->hex(), "f2ba8f84ab5c1bce84a7b441cb1959cfc7093b7f");
}

}  // namespace
}  // namespace vxs::store
