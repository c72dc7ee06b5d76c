// Property tests that write random records and read them back.
//
// IDs such as H8 in test names refer to docs/internals/conformance.md.
#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <bit>
#include <deque>

#include "store/migration/stream/watch_layout.hh"
#include "tests/unit/store/migration/stream/samples.hh"

namespace vxs::store::migration::stream::test {
namespace {

/// Generates random records. The generator owns their strings and lists.
class RecordGenerator {
 public:
  explicit RecordGenerator(Version version) : version_(version) {}

  Record next_record() {
    switch (*rc::gen::inRange(0, 8)) {
      case 0:
        return Global{.socket_fd = *rc::gen::arbitrary<std::int32_t>(),
                      .event_fd = *rc::gen::arbitrary<std::int32_t>()};
      case 1:
        return connection();
      case 2:
      case 3:
        return watch();
      case 4:
        return Transaction{.connection = 1 + *rc::gen::inRange<std::uint32_t>(0, 1000),
                           .id = *rc::gen::arbitrary<std::uint32_t>()};
      case 5:
        return node();
      case 6:
        return GlobalQuota{.domain = quotas(), .global = quotas()};
      default: {
        Domain domain{.domid = *rc::gen::arbitrary<DomId>(), .quotas = quotas()};
        if (version_ == Version::k2) domain.features = *rc::gen::arbitrary<std::uint32_t>();
        return domain;
      }
    }
  }

 private:
  std::string_view store_string(std::string text) { return strings_.emplace_back(std::move(text)); }
  std::string_view random_bytes(int size_limit) {
    const int size = *rc::gen::inRange(0, size_limit);
    return store_string(*rc::gen::container<std::string>(static_cast<std::size_t>(size),
                                                         rc::gen::arbitrary<char>()));
  }
  std::string_view path() {
    std::string path;
    for (int i = *rc::gen::inRange(1, 4); i > 0; --i) {
      path += "/" + *rc::gen::nonEmpty(rc::gen::container<std::string>(
                        rc::gen::element('a', 'Z', '0', '-', '_', '@')));
    }
    return store_string(*rc::gen::inRange(0, 5) == 0 ? "/" : path);
  }
  Connection connection() {
    Connection record{.id = 1 + *rc::gen::inRange<std::uint32_t>(0, 1000),
                      .input = random_bytes(50),
                      .output = random_bytes(50)};
    record.partial =
        static_cast<std::uint16_t>(*rc::gen::inRange<std::size_t>(0, record.output.size() + 1));
    if (*rc::gen::arbitrary<bool>()) {
      record.spec = RingSpec{.domid = *rc::gen::arbitrary<DomId>(),
                             .target = *rc::gen::arbitrary<DomId>(),
                             .local_port = *rc::gen::arbitrary<std::uint32_t>()};
    } else {
      record.spec = SocketSpec{.fd = *rc::gen::arbitrary<std::int32_t>()};
    }
    if (*rc::gen::arbitrary<bool>()) record.unique_id = *rc::gen::arbitrary<std::uint64_t>();
    return record;
  }
  Watch watch() {
    Watch record{.connection = 1, .path = path()};
    if (record.path.size() > 1 && *rc::gen::arbitrary<bool>()) record.path.remove_prefix(1);
    record.token = store_string(*rc::gen::container<std::string>(rc::gen::nonZero<char>()));
    if (version_ == Version::k2 && *rc::gen::arbitrary<bool>()) {
      record.depth = *rc::gen::inRange<std::uint16_t>(0, kUnlimitedDepth);
    }
    return record;
  }
  Node node() {
    auto& perms = perms_.emplace_back();
    for (int i = *rc::gen::inRange(1, 5); i > 0; --i) {
      perms.push_back({.domid = *rc::gen::arbitrary<DomId>(),
                       .access = static_cast<protocol::Access>(*rc::gen::inRange(0, 4)),
                       .stale = *rc::gen::arbitrary<bool>()});
    }
    return Node{.perms = perms, .path = path(), .value = random_bytes(60)};
  }
  std::span<const QuotaValue> quotas() {
    auto& quotas = quotas_.emplace_back();
    for (int i = *rc::gen::inRange(0, 4); i > 0; --i) {
      quotas.push_back({.name = store_string(*rc::gen::nonEmpty(
                            rc::gen::container<std::string>(rc::gen::nonZero<char>()))),
                        .value = *rc::gen::arbitrary<std::uint32_t>()});
    }
    return quotas;
  }

  Version version_;
  std::deque<std::string> strings_;
  std::deque<std::vector<NodePerm>> perms_;
  std::deque<std::vector<QuotaValue>> quotas_;
};

void check_round_trip(Version version, std::endian order) {
  RecordGenerator generator(version);
  Sample sample{version, {}};
  for (int i = *rc::gen::inRange(0, 12); i > 0; --i)
    sample.records.push_back(generator.next_record());
  sample.records.emplace_back(End{});
  const std::string stream = encode(sample, order);
  RC_ASSERT(stream.size() % 8 == 0);
  std::size_t index = 0;
  const auto result = for_each_record(stream, [&](const Record& record) {
    RC_ASSERT(index < sample.records.size());
    RC_ASSERT(record == sample.records[index]);
    ++index;
  });
  RC_ASSERT(result.has_value());
  RC_ASSERT(index == sample.records.size());
}

RC_GTEST_PROP(StreamProperties, H8_Version1RoundTrips, ()) {
  check_round_trip(Version::k1, std::endian::native);
}

RC_GTEST_PROP(StreamProperties, H8_Version2RoundTrips, ()) {
  check_round_trip(Version::k2, *rc::gen::element(std::endian::little, std::endian::big));
}

// A caller may flush and clear the output buffer after any complete record.
RC_GTEST_PROP(StreamProperties, H8_OutputCanBeFlushedBetweenRecords, ()) {
  RecordGenerator generator(Version::k2);
  std::string buffer;
  std::string whole;
  std::string flushed;
  StreamWriter reference_writer(whole, Version::k2);
  StreamWriter incremental_writer(buffer, Version::k2);
  for (int i = *rc::gen::inRange(0, 12); i > 0; --i) {
    const Record record = generator.next_record();
    RC_ASSERT(reference_writer.put(record));
    RC_ASSERT(incremental_writer.put(record));
    if (*rc::gen::arbitrary<bool>()) {
      flushed += buffer;
      buffer.clear();
    }
  }
  RC_ASSERT(flushed + buffer == whole);
}

}  // namespace
}  // namespace vxs::store::migration::stream::test
