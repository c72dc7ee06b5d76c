// Tests for path syntax, path limits and the initial tree (conformance chapter C). IDs in test
// names refer to docs/internals/conformance.md.
#include "tests/integration/conformance/fixture.hh"

namespace vxs::conformance {
namespace {

using namespace std::string_literals;

class Paths : public Conformance {
 protected:
  Client client_ = connect();
};

TEST_F(Paths, C1_L19_AcceptsOnlyValidCharacters) {
  for (int byte = 1; byte < 256; ++byte) {
    const char c = static_cast<char>(byte);
    if (c == '/') continue;
    const bool allowed = (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') ||
                         (c >= '0' && c <= '9') || c == '-' || c == '_' || c == '@';
    EXPECT_EQ(client_.write(test_path("/x") + c + "y", "v"), allowed ? kOk : "!EINVAL") << byte;
  }
  EXPECT_EQ(client_.read(test_path("/x@y")), "v");
}

TEST_F(Paths, C2_J23_MalformedPathsAreEinvalForEveryRequest) {
  for (const char* path : {"", "//", "/a//b", "/a/", "/local/domain/", "a//b", "a/", "//a"}) {
    for (const Type type : {kRead, kWrite, kMkdir, kRm, kDirectory, kGetPerms}) {
      EXPECT_EQ(client_.request(type, {path}), "!EINVAL") << type_name(type) << " " << path;
    }
    EXPECT_EQ(client_.request(kWatch, {path, "t"}), "!EINVAL") << path;
    EXPECT_EQ(client_.request(kUnwatch, {path, "t"}), "!EINVAL") << path;
    EXPECT_EQ(client_.request(kSetPerms, {path, "n0"}), "!EINVAL") << path;
    EXPECT_EQ(client_.request(kDirectoryPart, {path, "0"}), "!EINVAL") << path;
  }
}

TEST_F(Paths, C4_L3_RelativePathsResolveAgainstStoreDomain) {
  ASSERT_EQ(client_.write("relative/key", "v"), kOk);
  EXPECT_EQ(client_.read("/local/domain/0/relative/key"), "v");
  EXPECT_EQ(client_.list("relative"), "key");
}

TEST_F(Paths, C5_L4_SocketPathLimitIs3072Bytes) {
  const std::string longest = "/" + std::string(3071, 'p');
  EXPECT_EQ(client_.write(longest, "v"), kOk);
  EXPECT_EQ(client_.read(longest), "v");
  EXPECT_EQ(client_.write(longest + "p", "v"), "!EINVAL");
  EXPECT_EQ(client_.rm(longest), kOk);
}

TEST_F(Paths, C5_LimitAppliesToResolvedRelativePath) {
  const std::string base = "/local/domain/0/";
  const std::string relative(3072 - base.size(), 'p');
  EXPECT_EQ(client_.write(relative, "v"), kOk);
  EXPECT_EQ(client_.read(base + relative), "v");
  EXPECT_EQ(client_.write(relative + "p", "v"), "!EINVAL");
  EXPECT_EQ(client_.rm(relative), kOk);
}

TEST_F(Paths, C7_I12_InitialTreeContainsOnlyToolDirectory) {
  const VxenstoredProcess fresh({.parent_dir = "/dev/shm"});
  Client client(fresh.socket_path());
  EXPECT_EQ(client.list("/"), "tool");
  EXPECT_EQ(client.list("/tool"), "xenstored");
  EXPECT_EQ(client.read("/tool/xenstored"), "");
  EXPECT_EQ(client.list("/tool/xenstored"), "") << "K13: a domid node indicates a stub domain";
  EXPECT_EQ(client.perms("/"), "n0");
  EXPECT_EQ(client.perms("/tool/xenstored"), "n0");
  EXPECT_EQ(client.perms("@introduceDomain"), "n0");
}

TEST_F(Paths, C8_L8_ReleaseDomainIsReadableByAll) {
  EXPECT_EQ(client_.perms("@releaseDomain"), "n0 r32757");
}

TEST_F(Paths, C9_C15_SocketsBypassPermissions) {
  ASSERT_EQ(client_.write(test_path("/a/b"), "v"), kOk);
  ASSERT_EQ(client_.set_perms(test_path("/a"), "n5"), kOk);
  ASSERT_EQ(client_.set_perms(test_path("/a/b"), "n6 n0"), kOk);
  EXPECT_EQ(client_.read(test_path("/a/b")), "v");
  EXPECT_EQ(client_.write(test_path("/a/b"), "w"), kOk);
}

TEST_F(Paths, C14_PrivilegedClientsGetEnoentForMissingNodes) {
  EXPECT_EQ(client_.read(test_path("/a/b/c/d")), "!ENOENT");
  EXPECT_EQ(client_.perms(test_path("/a/b/c/d")), "!ENOENT");
}

}  // namespace
}  // namespace vxs::conformance
