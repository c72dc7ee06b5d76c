// Tests the state stream reader and writer against golden files: model-labelled streams and a dump
// from the packaged C xenstored. See golden/README.md.
//
// IDs such as H8 in test names refer to docs/internals/conformance.md.
#include <gtest/gtest.h>

#include <bit>
#include <cstdlib>
#include <fstream>

#include "protocol/escape.hh"
#include "tests/unit/store/migration/stream/samples.hh"

namespace vxs::store::migration::stream::test {
namespace {

void expect_decodes_to(const std::string& stream, const Sample& sample) {
  const auto reader = StreamReader::open(stream);
  ASSERT_TRUE(reader) << describe(reader.error());
  EXPECT_EQ(reader->version(), sample.version);
  std::size_t index = 0;
  const auto result = for_each_record(stream, [&](const Record& record) {
    ASSERT_LT(index, sample.records.size());
    EXPECT_TRUE(record == sample.records[index]) << "record " << index + 1 << "\n"
                                                 << describe_stream(stream);
    ++index;
  });
  EXPECT_TRUE(result) << describe(result.error());
  EXPECT_EQ(index, sample.records.size());
}

TEST(GoldenStream, H8_ReadsVersion1AsSpecified) {
  expect_decodes_to(golden_bytes("version-1.hex"), sample_version_1());
}

TEST(GoldenStream, H8_ReadsVersion2AsSpecified) {
  expect_decodes_to(golden_bytes("version-2.hex"), sample_version_2());
}

TEST(GoldenStream, H8_ReadsBigEndianStream) {
  expect_decodes_to(golden_bytes("version-2-big.hex"), sample_version_2());
}

TEST(GoldenStream, H8_Version1OutputMatchesGoldenFile) {
  EXPECT_EQ(protocol::escaped(encode(sample_version_1(), std::endian::little)),
            protocol::escaped(golden_bytes("version-1.hex")));
}

TEST(GoldenStream, H11_L15_Version2OutputMatchesGoldenFiles) {
  EXPECT_EQ(protocol::escaped(encode(sample_version_2(), std::endian::little)),
            protocol::escaped(golden_bytes("version-2.hex")));
  EXPECT_EQ(protocol::escaped(encode(sample_version_2(), std::endian::big)),
            protocol::escaped(golden_bytes("version-2-big.hex")));
}

TEST(GoldenStream, H9_ReadsCXenstoredDump) {
  const std::string text = describe_stream(golden_bytes("xenstored-4.17.bin"));
  const char* const accept = std::getenv("VXS_ACCEPT");
  if (accept != nullptr && std::string_view(accept) == "1") {
    std::ofstream(golden_path("xenstored-4.17.txt"), std::ios::binary) << text;
  }
  EXPECT_EQ(text, golden_bytes("xenstored-4.17.txt"));
}

// Rewriting each record must reproduce C xenstored's bytes, including padding, lengths and order.
TEST(GoldenStream, H10_CXenstoredDumpRoundTripsExactly) {
  const std::string stream = golden_bytes("xenstored-4.17.bin");
  std::string rewritten;
  StreamWriter writer(rewritten, Version::k1, std::endian::little);
  ASSERT_TRUE(
      for_each_record(stream, [&](const Record& record) { ASSERT_TRUE(writer.put(record)); }));
  EXPECT_EQ(protocol::escaped(rewritten), protocol::escaped(stream));
}

TEST(GoldenStream, H11_Version1OmitsWatchDepth) {
  std::string out;
  StreamWriter writer(out, Version::k1);
  ASSERT_TRUE(writer.put(Watch{.connection = 1, .path = "/a", .token = "t", .depth = 2}));
  ASSERT_TRUE(writer.put(End{}));
  EXPECT_EQ(describe_stream(out), "WATCH_DATA connection=1 /a token=t\nEND\n");
}

TEST(GoldenStream, H10_Version1WritesFeaturesAsZero) {
  std::string out;
  StreamWriter writer(out, Version::k1, std::endian::little);
  ASSERT_TRUE(writer.put(Domain{.domid = 1, .features = 0xffffffff}));
  EXPECT_EQ(protocol::escaped(out.substr(kStreamHeaderBytes + kRecordHeaderBytes)),
            "\\x01\\0\\0\\0\\0\\0\\0\\0");
}

}  // namespace
}  // namespace vxs::store::migration::stream::test
