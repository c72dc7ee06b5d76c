// Tests for the requests that read and modify nodes (B1 to B7). IDs in test names refer to
// docs/internals/conformance.md.
#include "tests/integration/conformance/fixture.hh"

namespace vxs::conformance {
namespace {

using namespace std::string_literals;

class Store : public Conformance {};

/// Lists the children of `path` with DIRECTORY_PART, as a client would, and validates each reply.
std::vector<std::string> list_in_parts(Client& client, const std::string& path) {
  std::string names;
  for (;;) {
    const std::string reply = client.request(kDirectoryPart, {path, std::to_string(names.size())});
    EXPECT_LE(reply.size(), 4096U);
    const auto start = reply.find('\0');
    if (start == std::string::npos) return {"no generation in " + reply};
    std::string part = reply.substr(start + 1);
    const bool last = part == "\0"s || part.ends_with("\0\0"s);
    if (last) part.pop_back();
    if (part.empty() && !last) return {"reply has no names and no end marker"};
    names += part;
    if (last) break;
  }
  std::vector<std::string> result;
  for (std::size_t pos = 0; pos < names.size();) {
    const auto end = names.find('\0', pos);
    result.push_back(names.substr(pos, end - pos));
    pos = end + 1;
  }
  return result;
}

std::string generation(Client& client, const std::string& path, std::uint32_t tx = 0) {
  const std::string reply =
      client.request(kDirectoryPart, std::string_view(zstrings({path, "0"})), tx);
  return reply.substr(0, reply.find('\0'));
}

TEST_F(Store, Read_B1_ReturnsTheRawValue) {
  Client client = connect();
  const std::string value("a\0b\0\n\xff", 6);
  ASSERT_EQ(client.write(test_path(), value), kOk);
  EXPECT_EQ(client.read(test_path()), value);
  EXPECT_EQ(client.read(test_path("/missing")), "!ENOENT");
  EXPECT_EQ(client.read("/"), "");
}

TEST_F(Store, Read_B1_C3_SpecialPathsAreInvalid) {
  Client client = connect();
  for (const Type type : {kRead, kDirectory, kMkdir, kRm, kWrite}) {
    EXPECT_EQ(client.request(type, {"@releaseDomain"}), "!EINVAL") << type_name(type);
    EXPECT_EQ(client.request(type, {"@anything"}), "!EINVAL") << type_name(type);
  }
  EXPECT_EQ(client.request(kDirectoryPart, {"@releaseDomain", "0"}), "!EINVAL");
}

TEST_F(Store, Write_B2_RequiresOneNulAndAcceptsAnyValue) {
  Client client = connect();
  EXPECT_EQ(client.request(kWrite, test_path()), "!EINVAL");
  EXPECT_EQ(client.request(kWrite, ""), "!EINVAL");
  EXPECT_EQ(client.write(test_path(), ""), kOk);
  EXPECT_EQ(client.read(test_path()), "");
  EXPECT_EQ(client.request(kWrite, {test_path(), "arg", "arg2"}), kOk)
      << "L17: extra args are data";
  EXPECT_EQ(client.read(test_path()), "arg\0arg2\0"s);
}

TEST_F(Store, Write_B2_MissingAncestorsAreCreatedEmpty) {
  Client client = connect();
  ASSERT_EQ(client.write(test_path("/a/b/c"), "v"), kOk);
  EXPECT_EQ(client.read(test_path("/a")), "");
  EXPECT_EQ(client.read(test_path("/a/b")), "");
  EXPECT_EQ(client.list(test_path("/a")), "b");
}

TEST_F(Store, Write_B2_ImplicitAncestorsFireNoEvents) {
  Client client = connect();
  ASSERT_EQ(client.watch("/", "t"), kOk);
  ASSERT_EQ(client.write(test_path("/a/b"), "v"), kOk);
  EXPECT_THAT(client.take_event_paths(), ElementsAre(test_path("/a/b")));
}

TEST_F(Store, Write_B2_RootIsWritable) {
  Client client = connect();
  ASSERT_EQ(client.write("/", "root"), kOk);
  EXPECT_EQ(client.read("/"), "root");
  ASSERT_EQ(client.write("/", ""), kOk);
}

TEST_F(Store, Write_B2_SameValueChangesGenerationAndFiresEvent) {
  Client client = connect();
  ASSERT_EQ(client.write(test_path(), "v"), kOk);
  ASSERT_EQ(client.watch(test_path(), "t"), kOk);
  const std::string before = generation(client, test_path());
  ASSERT_EQ(client.write(test_path(), "v"), kOk);
  EXPECT_NE(generation(client, test_path()), before);
  EXPECT_THAT(client.take_event_paths(), ElementsAre(test_path()));
}

TEST_F(Store, Mkdir_B3_ExistingNodeIsNoOp) {
  Client client = connect();
  ASSERT_EQ(client.mkdir(test_path("/a/b")), kOk);
  ASSERT_EQ(client.write(test_path("/a/b"), "v"), kOk);
  ASSERT_EQ(client.watch(test_path(), "t"), kOk);
  const std::string before = generation(client, test_path("/a/b"));
  EXPECT_EQ(client.mkdir(test_path("/a/b")), kOk);
  EXPECT_EQ(client.mkdir("/"), kOk);
  EXPECT_EQ(client.read(test_path("/a/b")), "v");
  EXPECT_EQ(generation(client, test_path("/a/b")), before);
  EXPECT_THAT(client.take_event_paths(), IsEmpty());
}

TEST_F(Store, Rm_B4_RemovesSubtreeRegardlessOfOwner) {
  Client client = connect();
  ASSERT_EQ(client.write(test_path("/a/b/c"), "v"), kOk);
  ASSERT_EQ(client.set_perms(test_path("/a/b"), "n7"), kOk);
  ASSERT_EQ(client.rm(test_path("/a")), kOk);
  EXPECT_EQ(client.read(test_path("/a")), "!ENOENT");
  EXPECT_EQ(client.read(test_path("/a/b/c")), "!ENOENT");
  EXPECT_EQ(client.list(test_path()), "");
}

TEST_F(Store, Rm_B4_RootIsEinvalAndRemovesNothing) {
  Client client = connect();
  EXPECT_EQ(client.rm("/"), "!EINVAL");
  EXPECT_EQ(client.list("/tool"), "xenstored");
  EXPECT_EQ(client.perms("@releaseDomain"), "n0 r32757");
}

TEST_F(Store, Rm_B4_L6_MissingNodeIsOkIfItsParentExists) {
  Client client = connect();
  ASSERT_EQ(client.mkdir(test_path()), kOk);
  ASSERT_EQ(client.watch(test_path(), "t"), kOk);
  EXPECT_EQ(client.rm(test_path("/missing")), kOk);
  EXPECT_EQ(client.rm(test_path("/missing/child")), "!ENOENT");
  EXPECT_THAT(client.take_event_paths(), IsEmpty());
}

TEST_F(Store, Rm_B4_SucceedsWhenParentExceedsNodeSizeQuota) {
  Client client = connect();
  ASSERT_EQ(client.mkdir(test_path("/child")), kOk);
  ASSERT_EQ(client.write(test_path(), std::string(4000, 'v')), kOk);
  ASSERT_EQ(client.set_perms(test_path(), "n9"), kOk);
  EXPECT_EQ(client.rm(test_path("/child")), kOk);
}

TEST_F(Store, Directory_B5_ListsChildrenInCreationOrder) {
  Client client = connect();
  for (const char* name : {"/z", "/a", "/m", "/b"})
    ASSERT_EQ(client.mkdir(test_path() + name), kOk);
  EXPECT_EQ(client.list(test_path()), "z a m b");
  ASSERT_EQ(client.rm(test_path("/a")), kOk);
  EXPECT_EQ(client.list(test_path()), "z m b");
  ASSERT_EQ(client.mkdir(test_path("/a")), kOk);
  EXPECT_EQ(client.list(test_path()), "z m b a");
}

TEST_F(Store, Directory_B5_SpecialNodesAreNotListed) {
  EXPECT_THAT(connect().list("/"), testing::Not(HasSubstr("@")));
}

TEST_F(Store, DirectoryPart_B6_K2_RequiresExactlyTwoStrings) {
  Client client = connect();
  for (const auto& payload : {""s, "/\0"s, "/\0000"s, "/\0000\0001\0"s}) {
    EXPECT_EQ(client.request(kDirectoryPart, payload), "!EINVAL");
  }
  EXPECT_EQ(client.request(kDirectoryPart, {test_path("/missing"), "0"}), "!ENOENT");
  EXPECT_EQ(client.request(kDirectoryPart, {"/bad//path", "0"}), "!EINVAL");
}

TEST_F(Store, DirectoryPart_B6_OneExtraNulEndsTheList) {
  Client client = connect();
  ASSERT_EQ(client.mkdir(test_path("/a")), kOk);
  ASSERT_EQ(client.mkdir(test_path("/bc")), kOk);
  const std::string gen = generation(client, test_path()) + '\0';
  EXPECT_EQ(client.request(kDirectoryPart, {test_path(), "0"}), gen + "a\0bc\0\0"s);
  EXPECT_EQ(client.request(kDirectoryPart, {test_path(), "2"}), gen + "bc\0\0"s);
  EXPECT_EQ(client.request(kDirectoryPart, {test_path(), "3"}), gen + "c\0\0"s)
      << "offset inside a name";
  EXPECT_EQ(client.request(kDirectoryPart, {test_path(), "5"}), gen + "\0"s);
  EXPECT_EQ(client.request(kDirectoryPart, {test_path(), "999999"}), gen + "\0"s);
  EXPECT_EQ(client.request(kDirectoryPart, {test_path("/a"), "0"}),
            generation(client, test_path("/a")) + "\0\0"s);
}

TEST_F(Store, DirectoryPart_B6_SplitsLongListsAtNameBoundaries) {
  Client client = connect();
  std::vector<std::string> names;
  for (int i = 0; i < 700; ++i) {
    names.push_back("child" + std::string(static_cast<std::size_t>(i % 40), 'x') +
                    std::to_string(i));
    ASSERT_EQ(client.mkdir(test_path("/") + names.back()), kOk);
  }
  EXPECT_EQ(client.request(kDirectory, {test_path()}), "!E2BIG");
  EXPECT_EQ(list_in_parts(client, test_path()), names);
}

TEST_F(Store, DirectoryPart_B6_GenerationChangesOnEveryModification) {
  Client client = connect();
  ASSERT_EQ(client.write(test_path("/n"), "v"), kOk);
  std::string last = generation(client, test_path("/n"));
  const auto changed = [&] {
    const std::string current = generation(client, test_path("/n"));
    return current != std::exchange(last, current);
  };
  EXPECT_FALSE(changed());
  ASSERT_EQ(client.write(test_path("/n"), "w"), kOk);
  EXPECT_TRUE(changed());
  ASSERT_EQ(client.set_perms(test_path("/n"), "r0"), kOk);
  EXPECT_TRUE(changed());
  ASSERT_EQ(client.mkdir(test_path("/n/child")), kOk);
  EXPECT_TRUE(changed());
  ASSERT_EQ(client.rm(test_path("/n/child")), kOk);
  EXPECT_TRUE(changed());
  ASSERT_EQ(client.write(test_path("/neighbour"), "w"), kOk);
  EXPECT_FALSE(changed());
}

TEST_F(Store, GetPerms_B7_LettersAndDomids) {
  Client client = connect();
  ASSERT_EQ(client.mkdir(test_path()), kOk);
  EXPECT_EQ(client.perms(test_path()), "n0");
  EXPECT_EQ(client.perms("/"), "n0");
  ASSERT_EQ(client.set_perms(test_path(), "b5 w7 r8 n9"), kOk);
  EXPECT_EQ(client.perms(test_path()), "b5 w7 r8 n9");
  EXPECT_EQ(client.perms(test_path("/missing")), "!ENOENT");
}

TEST_F(Store, GetPerms_B7_D19_WorksOnlyOnPredefinedSpecialNodes) {
  Client client = connect();
  EXPECT_EQ(client.perms("@introduceDomain"), "n0");
  EXPECT_EQ(client.perms("@releaseDomain"), "n0 r32757");
  EXPECT_EQ(client.perms("@foo"), "!ENOENT");
}

}  // namespace
}  // namespace vxs::conformance
