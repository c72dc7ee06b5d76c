// Tests for ObjectHasher.
#include <gtest/gtest.h>

#include "store/history/git/object_id.hh"

namespace vxs::store {
namespace {

// The expected values come from `printf abc | sha1sum` and `printf 'blob 3\0abc' | sha1sum`.
TEST(ObjectHasher, HashesMatchSha1sum) {
  ObjectHasher hasher;
  EXPECT_EQ(hasher.digest("abc").hex(), "a9993e364706816aba3e25717850c26c9cd0d89d");
  EXPECT_EQ(hasher.hash(ObjectType::kBlob, "abc").hex(),
            "f2ba8f84ab5c1bce84a7b441cb1959cfc7093b7f");
  EXPECT_EQ(hasher.hash_guest_blob("abc")->hex(), "f2ba8f84ab5c1bce84a7b441cb1959cfc7093b7f");
}

}  // namespace
}  // namespace vxs::store
