// Tests detection of the three WATCH_DATA_EXTENDED layouts.
//
// IDs such as H11 in test names refer to docs/internals/conformance.md.
#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <bit>

#include "store/base/bytes.hh"
#include "store/migration/stream/watch_layout.hh"
#include "tests/unit/store/migration/stream/samples.hh"

namespace vxs::store::migration::stream::test {
namespace {

constexpr std::size_t padded(std::size_t size) { return (size + 7) & ~std::size_t{7}; }

struct WatchFields {
  std::string path;
  std::string token;
  std::uint16_t depth = 0;
};

template <typename Number>
void append(std::string& out, Number value) {
  append_integer(out, value, std::endian::native);
}

/// Encodes a complete record in `layout`, with the length field that a daemon using that layout
/// would write.
std::string make_record(const WatchFields& watch, WatchLayout layout) {
  const std::size_t string_bytes = watch.path.size() + 1 + watch.token.size() + 1;
  const std::size_t offset = layout == WatchLayout::kSpecified      ? 12
                             : layout == WatchLayout::kWithoutDepth ? 8
                                                                    : 10;
  std::string out;
  append(out, static_cast<std::uint32_t>(RecordType::kWatchExtended));
  // C xenstored 4.22 counts 12 bytes before the path in the record length, but writes only 8.
  const std::size_t declared_offset = layout == WatchLayout::kWithoutDepth ? 12 : offset;
  append(out, static_cast<std::uint32_t>(padded(declared_offset + string_bytes)));
  append(out, std::uint32_t{1});
  append(out, static_cast<std::uint16_t>(watch.path.size() + 1));
  append(out, static_cast<std::uint16_t>(watch.token.size() + 1));
  if (offset >= 10) append(out, watch.depth);
  if (offset >= 12) append(out, std::uint16_t{0});
  out += watch.path + '\0' + watch.token + '\0';
  out.resize(padded(out.size()));
  return out;
}

/// Returns a stream with the watch record between two other records, which verifies that the reader
/// finds the correct record boundaries.
std::string make_stream(const WatchFields& watch, WatchLayout layout) {
  std::string out;
  StreamWriter writer(out, Version::k2);
  EXPECT_TRUE(writer.put(Connection{.id = 1, .spec = SocketSpec{.fd = 3}}));
  out += make_record(watch, layout);
  EXPECT_TRUE(writer.put(Watch{.connection = 1, .path = "/second", .token = "b"}));
  EXPECT_TRUE(writer.put(End{}));
  return out;
}

void expect_round_trip(const WatchFields& watch, WatchLayout layout) {
  std::vector<Watch> watches;
  const std::string stream = make_stream(watch, layout);
  const auto result = for_each_record(stream, [&](const Record& record) {
    if (const auto* decoded = std::get_if<Watch>(&record)) watches.push_back(*decoded);
  });
  RC_ASSERT(result.has_value());
  RC_ASSERT(watches.size() == 2);
  RC_ASSERT(watches[0].path == watch.path);
  RC_ASSERT(watches[0].token == watch.token);
  RC_ASSERT(watches[0].layout == layout);
  const bool has_depth = layout != WatchLayout::kWithoutDepth && watch.depth != kUnlimitedDepth;
  RC_ASSERT(watches[0].depth == (has_depth ? std::optional(watch.depth) : std::nullopt));
  RC_ASSERT(watches[1].path == "/second");
}

/// Generates mostly short watches, for which the layouts are the hardest to distinguish.
rc::Gen<WatchFields> any_watch() {
  const auto path = rc::gen::map(
      rc::gen::container<std::string>(rc::gen::element('a', '/', '@', '-', ' ', '\xff')),
      [](const std::string& text) { return text.empty() ? "/" : text; });
  const auto token = rc::gen::container<std::string>(
      rc::gen::oneOf(rc::gen::element('a', '/', '\1', '\xff'), rc::gen::nonZero<char>()));
  const auto depth = rc::gen::oneOf(
      rc::gen::element<std::uint16_t>(0, 1, 0x2f, 0x2f2f, 0x612f, 0x2f61, 0x40, 0xffff),
      rc::gen::arbitrary<std::uint16_t>());
  return rc::gen::map(
      rc::gen::tuple(rc::gen::resize(8, path), rc::gen::resize(6, token), depth),
      [](const auto& parts) {
        return WatchFields{std::get<0>(parts), std::get<1>(parts), std::get<2>(parts)};
      });
}

RC_GTEST_PROP(WatchLayoutTest, H11_DetectsSpecifiedLayout, ()) {
  expect_round_trip(*any_watch(), WatchLayout::kSpecified);
}

RC_GTEST_PROP(WatchLayoutTest, H11_ReadsLayoutWrittenByXenstored422, ()) {
  expect_round_trip(*any_watch(), WatchLayout::kWithoutDepth);
}

RC_GTEST_PROP(WatchLayoutTest, H11_ReadsLayoutExpectedByXenstored422, ()) {
  expect_round_trip(*any_watch(), WatchLayout::kUnpadded);
}

// Covers all paths and tokens of up to three characters from a small alphabet, combined with depths
// whose bytes resemble those characters.
TEST(WatchLayoutTest, H11_ShortRecordsAreUnambiguous) {
  std::vector<std::string> candidates{""};
  for (std::size_t i = 0; candidates.size() < 1 + 3 + 9 + 27; ++i) {
    for (const char c : {'/', 'a', '@'}) candidates.push_back(candidates[i] + c);
  }
  std::size_t checked = 0;
  for (const std::string& path : candidates) {
    if (path.empty()) continue;
    for (const std::string& token : candidates) {
      for (const unsigned number :
           {0x0000U, 0x002fU, 0x2f2fU, 0x0061U, 0x612fU, 0x2f61U, 0x4040U}) {
        const auto depth = static_cast<std::uint16_t>(number);
        for (const auto layout :
             {WatchLayout::kSpecified, WatchLayout::kWithoutDepth, WatchLayout::kUnpadded}) {
          const std::string stream = make_stream({path, token, depth}, layout);
          bool found = false;
          const auto result = for_each_record(stream, [&](const Record& record) {
            const auto* decoded = std::get_if<Watch>(&record);
            found = found || (decoded != nullptr && decoded->path == path &&
                              decoded->token == token && decoded->layout == layout);
          });
          ASSERT_TRUE(result && found) << path << " " << token << " " << depth << "\n"
                                       << describe_stream(stream);
          ++checked;
        }
      }
    }
  }
  EXPECT_GT(checked, 10'000U);
}

TEST(WatchLayoutTest, H11_IgnoresNonZeroPadding) {
  std::string stream = make_stream({"/a", "t", 3}, WatchLayout::kSpecified);
  const std::size_t position = stream.find(std::string("/a\0t\0", 5));
  ASSERT_NE(position, std::string::npos);
  stream[position - 1] = '\x55';
  EXPECT_NE(describe_stream(stream).find("/a token=t depth=3"), std::string::npos)
      << describe_stream(stream);
}

TEST(WatchLayoutTest, H11_RejectsRecordMatchingNoLayout) {
  std::string stream = make_stream({"/abc", "t", 3}, WatchLayout::kSpecified);
  const std::size_t position = stream.find("/abc");
  ASSERT_NE(position, std::string::npos);
  stream[position] = '\0';
  const auto result = for_each_record(stream, [](const Record&) {});
  ASSERT_FALSE(result);
  EXPECT_EQ(result.error().fault, Fault::kPath);
  EXPECT_EQ(result.error().record, 2U);
}

}  // namespace
}  // namespace vxs::store::migration::stream::test
