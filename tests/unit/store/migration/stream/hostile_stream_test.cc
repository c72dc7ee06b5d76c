// Tests handling of malformed and malicious state streams.
//
// IDs such as H8 in test names refer to docs/internals/conformance.md.
#include <gtest/gtest.h>

#include <array>
#include <bit>
#include <optional>

#include "store/base/bytes.hh"
#include "tests/support/protocol/bytes.hh"
#include "tests/unit/store/migration/stream/samples.hh"

namespace vxs::store::migration::stream::test {

using protocol::bytes;
namespace {

class StreamBuilder {
 public:
  explicit StreamBuilder(Version version = Version::k2)
      : writer_(bytes_, version, std::endian::little) {}

  StreamBuilder& record(std::uint32_t type, std::string_view body) {
    return raw_record(type, static_cast<std::uint32_t>(body.size()), body);
  }
  StreamBuilder& raw_record(std::uint32_t type, std::uint32_t length, std::string_view body) {
    for (const std::uint32_t number : {type, length}) {
      append_integer(bytes_, number, std::endian::little);
    }
    bytes_.append(body);
    bytes_.resize((bytes_.size() + 7) & ~std::size_t{7});
    return *this;
  }
  [[nodiscard]] std::string end() {
    EXPECT_TRUE(writer_.put(End{}));
    return bytes_;
  }

 private:
  std::string bytes_;
  StreamWriter writer_;
};

/// Returns the error from reading a stream that contains only the given record.
StreamError record_error(std::uint32_t type, std::string_view body) {
  const auto result =
      for_each_record(StreamBuilder().record(type, body).end(), [](const Record&) {});
  EXPECT_FALSE(result);
  return result ? StreamError{} : result.error();
}
Fault record_fault(std::uint32_t type, std::string_view body) {
  return record_error(type, body).fault;
}

TEST(HostileStream, H8_ErrorReportsRecordAndOffset) {
  std::string stream = golden_bytes("version-1.hex");
  const std::size_t offset = stream.find(std::string("r\1\6\0", 4));
  ASSERT_NE(offset, std::string::npos);
  stream[offset] = 'x';
  const auto result = for_each_record(stream, [](const Record&) {});
  ASSERT_FALSE(result);
  EXPECT_EQ(result.error().fault, Fault::kPermission);
  EXPECT_EQ(result.error().record, 9U);
  EXPECT_EQ(result.error().type, static_cast<std::uint32_t>(RecordType::kNode));
  EXPECT_EQ(result.error().offset, offset + 4);
  EXPECT_EQ(describe(result.error()),
            "record 9 (NODE_DATA), byte " + std::to_string(offset + 4) + ": invalid permissions");
}

TEST(HostileStream, H8_DetectsTruncationAtEveryOffset) {
  for (const char* name : {"version-1.hex", "version-2.hex", "version-2-big.hex"}) {
    const std::string stream = golden_bytes(name);
    for (std::size_t size = 0; size < stream.size(); ++size) {
      const auto result =
          for_each_record(std::string_view(stream).substr(0, size), [](const Record&) {});
      ASSERT_FALSE(result) << name << " " << size;
      EXPECT_EQ(result.error().fault, Fault::kTruncated) << name << " " << size;
      EXPECT_EQ(result.error().offset, size) << name;
    }
  }
}

// With a sanitizer, this detects out-of-bounds reads. Otherwise it only checks that the record
// count and the error offset are within the stream.
TEST(HostileStream, H8_HandlesCorruptionAtEveryOffset) {
  for (const char* name : {"version-1.hex", "version-2.hex", "xenstored-4.17.bin"}) {
    const std::string stream = golden_bytes(name);
    for (std::size_t offset = 0; offset < stream.size(); ++offset) {
      for (const int mask : {0x01, 0x80, 0xff}) {
        std::string corrupted = stream;
        corrupted[offset] = static_cast<char>(corrupted[offset] ^ mask);
        std::size_t records = 0;
        const auto result = for_each_record(corrupted, [&](const Record&) { ++records; });
        EXPECT_LE(records, stream.size() / kRecordHeaderBytes);
        EXPECT_TRUE(result || result.error().offset <= corrupted.size());
      }
    }
  }
}

TEST(HostileStream, H8_ValidatesHeader) {
  const std::string good = StreamBuilder().end();
  const auto fault = [&](std::size_t offset, char value) {
    std::string stream = good;
    stream[offset] = value;
    const auto reader = StreamReader::open(stream);
    return reader ? std::optional<Fault>() : reader.error().fault;
  };
  EXPECT_EQ(fault(0, 'X'), Fault::kBadMagic);
  EXPECT_EQ(fault(7, 'X'), Fault::kBadMagic);
  EXPECT_EQ(fault(11, 0), Fault::kVersion);
  EXPECT_EQ(fault(11, 3), Fault::kVersion);
  EXPECT_EQ(fault(8, 2), Fault::kVersion);
  EXPECT_EQ(fault(12, 1), Fault::kFlags);
  EXPECT_EQ(fault(15, 2), Fault::kFlags);
  EXPECT_EQ(fault(15, 3), Fault::kFlags);
  EXPECT_EQ(fault(15, 1), std::nullopt);
}

TEST(HostileStream, H8_ValidatesFieldLengthsAgainstRecordLength) {
  EXPECT_EQ(record_fault(1, bytes("1234567")), Fault::kRecordTooShort);
  EXPECT_EQ(record_fault(1, bytes("1234567812345678")), Fault::kExtraData);
  EXPECT_EQ(record_fault(3, bytes("\1\0\0\0\x03\0\x20\0/a\0t\0\0\0\0")), Fault::kRecordTooShort);
  EXPECT_EQ(record_fault(5, bytes("\0\0\0\0\0\0\0\0\2\0\xff\xff\0\0\1\0n\0\0\0/\0\0\0")),
            Fault::kRecordTooShort);
  EXPECT_EQ(record_fault(5, bytes("\0\0\0\0\0\0\0\0\2\0\0\0\0\0\xff\xffn\0\0\0/\0\0\0")),
            Fault::kRecordTooShort);
  EXPECT_EQ(record_fault(6, bytes("\xff\xff\xff\xff\0\0\0\0")), Fault::kRecordTooShort);
  EXPECT_EQ(record_fault(7, bytes("\1\0\1\0\0\0\0\0\5\0\0\0nodes!!!")), Fault::kRecordTooShort);
  EXPECT_EQ(record_fault(0, bytes("12345678")), Fault::kExtraData);
  StreamBuilder too_long;
  const auto result =
      for_each_record(too_long.raw_record(5, kMaxBodyBytes + 1, "").end(), [](const Record&) {});
  ASSERT_FALSE(result);
  EXPECT_EQ(result.error().fault, Fault::kRecordTooLong);
}

TEST(HostileStream, H8_RejectsDataAfterEndRecord) {
  std::string stream = golden_bytes("version-1.hex");
  const std::size_t size = stream.size();
  stream += std::string(8, '\0');
  const auto result = for_each_record(stream, [](const Record&) {});
  ASSERT_FALSE(result);
  EXPECT_EQ(result.error().fault, Fault::kDataAfterEnd);
  EXPECT_EQ(result.error().offset, size);
}

TEST(HostileStream, H9_RejectsInvalidConnections) {
  const auto connection = [](std::string_view prefix, std::string_view lengths) {
    std::string body(prefix);
    body += bytes("\5\0\xf4\x7f\1\0\0\0");
    body += lengths;
    return body + "12345678";
  };
  const std::string_view valid_lengths = bytes("\1\0\0\0\4\0\0\0");
  EXPECT_EQ(record_fault(2, connection(bytes("\0\0\0\0\0\0\0\0"), valid_lengths)),
            Fault::kConnection);
  EXPECT_EQ(record_fault(2, connection(bytes("\1\0\0\0\2\0\0\0"), valid_lengths)),
            Fault::kConnection);
  EXPECT_EQ(record_fault(2, connection(bytes("\1\0\0\0\0\0\2\0"), valid_lengths)),
            Fault::kConnection);
  EXPECT_EQ(record_fault(2, connection(bytes("\1\0\0\0\0\0\0\0"), bytes("\0\0\5\0\4\0\0\0"))),
            Fault::kConnection);
  EXPECT_EQ(
      record_fault(2, connection(bytes("\1\0\0\0\0\0\0\0"), bytes("\1\0\0\0\xff\xff\xff\xff"))),
      Fault::kRecordTooShort);
  EXPECT_EQ(record_fault(2, connection(bytes("\1\0\0\0\0\0\1\0"), valid_lengths)),
            Fault::kRecordTooShort);
}

TEST(HostileStream, H10_ValidatesPathTermination) {
  const auto node = [](std::string_view path_with_nul) {
    std::string body(8, '\0');
    body += static_cast<char>(path_with_nul.size());
    body += bytes("\0\0\0\0\0\1\0n\0\0\0");
    body += path_with_nul;
    return body;
  };
  for (const std::string_view bad :
       {bytes("a\0"), bytes("/a"), bytes("/\0a\0"), bytes("\0"), bytes("")}) {
    EXPECT_EQ(record_fault(5, node(bad)), Fault::kPath) << bad;
  }
  EXPECT_TRUE(
      for_each_record(StreamBuilder().record(5, node(bytes("/a\0"))).end(), [](const Record&) {}));
}

TEST(HostileStream, H10_ValidatesPermissions) {
  const std::string_view prefix = bytes("\0\0\0\0\0\0\0\0\2\0\0\0\0\0");
  EXPECT_EQ(record_fault(5, std::string(prefix) + std::string(bytes("\1\0x\0\0\0/\0"))),
            Fault::kPermission);
  EXPECT_EQ(record_fault(5, std::string(prefix) + std::string(bytes("\0\0/\0"))),
            Fault::kPermission);
  // A node that was removed in a transaction has no permissions.
  const std::string_view removed = bytes("\1\0\0\0\1\0\0\0\2\0\0\0\0\0\0\0/\0");
  EXPECT_TRUE(for_each_record(StreamBuilder().record(5, removed).end(), [](const Record&) {}));
}

TEST(HostileStream, H10_RejectsUnnamedQuota) {
  EXPECT_EQ(record_fault(7, bytes("\1\0\1\0\0\0\0\0\5\0\0\0\0\0\0\0")), Fault::kQuota);
}

TEST(HostileStream, H8_SkipsReservedRecordTypes) {
  const std::string stream =
      StreamBuilder().record(9, "12345678901234567890").record(0xffffffff, "").end();
  EXPECT_EQ(describe_stream(stream), "UNKNOWN type=9\nUNKNOWN type=4294967295\nEND\n");
}

TEST(HostileStream, H8_ErrorIsSticky) {
  const std::string stream = StreamBuilder().record(1, "").end();
  auto reader = StreamReader::open(stream);
  ASSERT_TRUE(reader);
  const auto first = reader->next();
  ASSERT_FALSE(first);
  EXPECT_EQ(reader->next().error(), first.error());
}

TEST(HostileStream, H8_WriterRejectsUnrepresentableRecords) {
  std::string out;
  StreamWriter writer(out, Version::k2);
  const std::size_t before = out.size();
  const std::string huge(65536, 'x');
  const std::array perms{NodePerm{}};
  const std::array unnamed_quota{QuotaValue{}};
  EXPECT_FALSE(writer.put(Connection{.id = 0}));
  EXPECT_FALSE(writer.put(Connection{.id = 1, .input = huge}));
  EXPECT_FALSE(writer.put(Connection{.id = 1, .output = "x", .partial = 2}));
  EXPECT_FALSE(writer.put(Watch{.connection = 1, .path = "/a", .token = bytes("a\0b")}));
  EXPECT_FALSE(writer.put(Watch{.connection = 1, .path = huge, .token = "t"}));
  EXPECT_FALSE(writer.put(Watch{.connection = 1, .path = "", .token = "t"}));
  EXPECT_FALSE(writer.put(Node{.perms = perms, .path = "/a", .value = huge}));
  EXPECT_FALSE(writer.put(Node{.perms = {}, .path = "/a"}));
  EXPECT_FALSE(writer.put(Domain{.domid = 1, .quotas = unnamed_quota}));
  EXPECT_FALSE(writer.put(Unknown{.type = 9}));
  EXPECT_EQ(out.size(), before);
}

}  // namespace
}  // namespace vxs::store::migration::stream::test
