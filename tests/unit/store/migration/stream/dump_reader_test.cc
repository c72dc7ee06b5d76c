// Tests parsing of oxenstored's text state dump, including malformed input.
//
// IDs such as H13 in test names refer to docs/internals/conformance.md.
#include "store/migration/stream/dump_reader.hh"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <vector>

namespace vxs::store::migration::stream {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

const std::string kHeader = "$xenstored-dump-format\n";

std::string hex(std::string_view bytes) {
  std::string text;
  for (const char c : bytes) {
    constexpr std::string_view kDigits = "0123456789abcdef";
    text += kDigits[static_cast<unsigned char>(c) >> 4U];
    text += kDigits[static_cast<unsigned char>(c) & 15U];
  }
  return text;
}
std::string node(std::string_view path, std::string_view perms, std::string_view value = "") {
  return "store," + hex(path) + "," + hex(perms) + "," + hex(value) + "\n";
}
std::string watch(const std::string& id, std::string_view path, std::string_view token) {
  return "watch," + id + "," + hex(path) + "," + hex(token) + "\n";
}

/// Parses a dump consisting of `lines` and returns the error message, or "" if the dump is valid.
std::string parse_error(const std::string& lines) {
  const std::string text = kHeader + lines;
  DumpReader reader(text);
  for (;;) {
    const auto record = reader.next();
    if (!record) {
      EXPECT_EQ(reader.next(), record) << "the error must be sticky";
      EXPECT_EQ(text.rfind('\n', record.error().offset), record.error().offset - 1);
      return describe(record.error());
    }
    if (std::holds_alternative<End>(*record)) return "";
  }
}

TEST(DumpReader, H13_ParsesOxenstoredDump) {
  EXPECT_TRUE(DumpReader::is_dump(kHeader));
  EXPECT_FALSE(DumpReader::is_dump("xenstore"));
  const std::string text = kHeader + "global,9\nevtchn-dev,7,15\n" + "dom,5,1043708,2,33\n" +
                           watch("5", "device", "t,1\n") + "socket,11\n" + watch("-11", "/a", "") +
                           node("/", std::string_view("n0")) +
                           node("/a", std::string_view("b5\0r0", 5), std::string_view("v\0", 2)) +
                           node("/@releaseDomain", "r0");
  DumpReader reader(text);
  EXPECT_EQ(reader.next(), Record(Global{.socket_fd = 9, .event_fd = 7}));
  EXPECT_EQ(reader.next(),
            Record(Connection{
                .id = 1,
                .spec = RingSpec{.domid = 5, .local_port = 33, .remote_port = 2, .gfn = 1043708}}));
  EXPECT_EQ(reader.next(), Record(Watch{.connection = 1, .path = "device", .token = "t,1\n"}));
  EXPECT_EQ(reader.next(), Record(Connection{.id = 2, .spec = SocketSpec{11}}));
  EXPECT_EQ(reader.next(), Record(Watch{.connection = 2, .path = "/a", .token = ""}));
  const std::vector<NodePerm> root_perms{{.domid = 0}};
  EXPECT_EQ(reader.next(), Record(Node{.perms = root_perms, .path = "/"}));
  const std::vector<NodePerm> guest_perms{{.domid = 5, .access = protocol::Access::kBoth},
                                          {.domid = 0, .access = protocol::Access::kRead}};
  EXPECT_EQ(reader.next(),
            Record(Node{.perms = guest_perms, .path = "/a", .value = std::string_view("v\0", 2)}));
  const std::vector<NodePerm> read_perms{{.domid = 0, .access = protocol::Access::kRead}};
  EXPECT_EQ(reader.next(), Record(Node{.perms = read_perms, .path = "@releaseDomain"}));
  EXPECT_EQ(reader.next(), Record(End{}));
  EXPECT_EQ(reader.next(), Record(End{}));
  EXPECT_THAT(reader.warnings(), IsEmpty());
}

TEST(DumpReader, H13_AcceptsAnythingThatGuestsChose) {
  const std::string text = kHeader + "dom,5,1,2,3\n" + watch("5", "@a b", "t") +
                           node("/n", std::string_view("n5\0r9223372036854775807\0b-1\0w6", 30)) +
                           node("/a b", "r70000") + "later,1\n";
  DumpReader reader(text);
  ASSERT_TRUE(reader.next());
  EXPECT_EQ(reader.next(), Record(Watch{.connection = 1, .path = "@a b", .token = "t"}));
  const std::vector<NodePerm> remaining_perms{{.domid = 5},
                                              {.domid = 6, .access = protocol::Access::kWrite}};
  EXPECT_EQ(reader.next(), Record(Node{.perms = remaining_perms, .path = "/n"}));
  const std::vector<NodePerm> dom0_only{{}};
  EXPECT_EQ(reader.next(), Record(Node{.perms = dom0_only, .path = "/a b"}));
  EXPECT_EQ(reader.next(), Record(End{}));
  EXPECT_THAT(reader.warnings(), ElementsAre(HasSubstr("line 5: assigned node /a b to dom0"),
                                             HasSubstr("line 6: skipped line of unknown type")));
}

TEST(DumpReader, H13_ParsesWatchDepthFromNewerVersions) {
  const std::string text =
      kHeader + "socket,4\nwatch,-4,2f61,74,2\nwatch,-4,2f61,75,99999\n" + "watch,-4,2f61,76,-1\n";
  DumpReader reader(text);
  ASSERT_TRUE(reader.next());
  EXPECT_EQ(reader.next(),
            Record(Watch{.connection = 1, .path = "/a", .token = "t", .depth = std::uint16_t{2}}));
  EXPECT_EQ(reader.next(), Record(Watch{.connection = 1, .path = "/a", .token = "u"}));
  EXPECT_EQ(reader.next(), Record(Watch{.connection = 1, .path = "/a", .token = "v"}));
}

TEST(DumpReader, H13_RejectsMalformedDump) {
  EXPECT_EQ(parse_error(node("/", "n0")), "");
  EXPECT_THAT(parse_error("global,x\n"), HasSubstr("line 2: missing or invalid numeric field"));
  EXPECT_THAT(parse_error("global,1\nevtchn-dev,\n"), HasSubstr("line 3"));
  for (const std::string line : {"dom,5,1\n", "dom,99999,1,2,3\n", "dom,5,1,2,x\n", "socket,\n",
                                 "socket,-1\n", "socket,11x\n"}) {
    EXPECT_THAT(parse_error(line), HasSubstr("invalid numeric field")) << line;
  }
  for (const std::string line : {"store,2f,6e30\n", "store,2,6e30,\n", "store,zz,6e30,\n"}) {
    EXPECT_THAT(parse_error(line), HasSubstr("invalid hexadecimal field")) << line;
  }
  EXPECT_THAT(parse_error("dom,5,1,2,3\nwatch,6,61,\n"),
              HasSubstr("does not belong to the preceding"));
  EXPECT_THAT(parse_error("watch,0,61,\n"), HasSubstr("does not belong to the preceding"));
  EXPECT_THAT(parse_error(node("a", "n0")), HasSubstr("invalid node path"));
  for (const char* const perms : {"", "x0", "n", "n0x"}) {
    EXPECT_THAT(parse_error(node("/a", perms)), HasSubstr("invalid node permissions")) << perms;
  }
  const std::string complete_line = node("/a", "n0", "v");
  for (std::size_t size = 1; size < complete_line.size(); ++size) {
    EXPECT_THAT(parse_error(complete_line.substr(0, size)), HasSubstr("unexpected end of file"))
        << size;
  }
}

}  // namespace
}  // namespace vxs::store::migration::stream
