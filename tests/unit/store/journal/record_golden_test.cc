// Fixes the bytes of every record type. The expected payloads were written by the hand-written
// codec that preceded the generated one. Never regenerate them: existing journals contain these
// bytes.
#include <gtest/gtest.h>

#include <array>
#include <cstdint>
#include <limits>
#include <string>
#include <string_view>
#include <vector>

#include <fmt/format.h>

#include "store/journal/format/record_codec.hh"
#include "tests/support/store/workload.hh"

namespace vxs::store::test {
namespace {

using namespace std::string_view_literals;
using protocol::Access;

constexpr std::uint64_t kMax64 = std::numeric_limits<std::uint64_t>::max();
constexpr std::array<std::uint8_t, 16> kHandle{0, 1, 2,  3,  4,  5,  6,  7,
                                               8, 9, 10, 11, 12, 13, 14, 255};
constexpr Origin kOrigin{.domid = 65535,
                         .incarnation = kMax64,
                         .connection = 300,
                         .pid = -1,
                         .uid = 0xFFFFFFFF,
                         .command = "\xff\x1b",
                         .ordinal = 7,
                         .started_by = "pid=1",
                         .first_seq = 8};

std::string to_hex(std::string_view bytes) {
  std::string hex;
  for (const char byte : bytes) hex += fmt::format("{:02x}", static_cast<unsigned char>(byte));
  return hex;
}

class RecordGolden : public testing::Test {
 protected:
  /// Checks that `record` is encoded as `hex`, and that decoding those bytes loses nothing.
  void expect_payload(const Record& record, std::uint16_t type, std::string_view hex) {
    const std::string payload = encode(record);
    EXPECT_EQ(static_cast<std::uint16_t>(RecordEncoder::type_of(record)), type);
    EXPECT_EQ(to_hex(payload), hex);
    const auto decoded = decoder_.decode(1, type, payload);
    ASSERT_TRUE(decoded.has_value());
    EXPECT_EQ(encode(**decoded), payload);

    // A reused encoder must not carry fields over from the previous record.
    std::size_t size = 0;
    ASSERT_TRUE(encoder_.measure(record, size));
    std::string reused(size, '\0');
    encoder_.write(reused.data());
    EXPECT_EQ(reused, payload);
  }
  void expect_state(const StateChange& change, std::uint16_t type, std::string_view hex) {
    expect_payload(StateRecord{1, 1000, change, {3, 300}}, type, hex);
  }
  PermRef perms(const std::vector<protocol::PermEntry>& entries) { return table_.intern(entries); }

  std::vector<Change> every_kind_of_change() {
    const PermRef a = perms({{0, Access{0}, 0}, {5, Access{1}, 2}, {6, Access{3}, 9}});
    const PermRef b = perms({{5, Access{2}, 2}, {5, Access{1}, kIncarnationStale}});
    return {{ChangeKind::kCreate, true, "/local", "", a},
            {ChangeKind::kCreate, true, "/local/domain", "", a},
            {ChangeKind::kCreate, false, "/local/domain/5", "\xff\0\x80"sv, a},
            {ChangeKind::kCreate, true, "/local/domain/5/data", "", b},
            {ChangeKind::kWrite, false, "/local/domain/5/data", "v", {}},
            {ChangeKind::kRemove, false, "/lx", "", {}},
            {ChangeKind::kSetPerms, false, "@releaseDomain", "", a}};
  }

  PermTable table_;
  RecordEncoder encoder_;
  RecordDecoder decoder_{table_};
};

TEST_F(RecordGolden, Commit) {
  const std::vector<Change> changes = every_kind_of_change();
  expect_payload(CommitRecord{1, -5, kOrigin, CommitKind::kMerge, 0xFFFFFFFF, 6, changes, "note"},
                 1,
                 "0809123208ffff0310ffffffffffffffffff0118ac0220ffffffffffffffffff0128ffff"
                 "ffff0f3202ff1b380742057069643d314808180320ffffffff0f2806320b1a0900000105"
                 "05030b060a32061a04060d05003a1c08011a0f2f6c6f63616c2f646f6d61696e2f352203"
                 "ff0080280130023a0f080110011a052f646174612802380f3a07080222017638143a0708"
                 "031a032f6c783a1408041a0e4072656c65617365446f6d61696e280142046e6f7465");
  expect_payload(CommitRecord{.seq = 1}, 1, "12001801");
}

TEST_F(RecordGolden, ShortPermissionListsRepeatTheirDomains) {
  const Change change{ChangeKind::kSetPerms, false, "/a", "",
                      perms({{5, Access{0}, 2}, {5, Access{1}, 2}})};
  expect_payload(CommitRecord{.seq = 1, .changes = {&change, 1}}, 1,
                 "1200180132081a060005030505033a0808041a022f612801");
}

TEST_F(RecordGolden, CommitWithManyPermissionLists) {
  std::vector<Change> changes;
  for (DomId i = 0; i < 22; ++i) {
    const auto domid = static_cast<DomId>(i % 19);
    changes.push_back({ChangeKind::kSetPerms, false, "/a", "", perms({{domid, Access{0}, 0}})});
  }
  expect_payload(CommitRecord{.seq = 1, .changes = changes}, 1,
                 "1200180132051a0300000132051a0304010132051a0308020132051a030c030132051a03"
                 "10040132051a0314050132051a0318060132051a031c070132051a0320080132051a0324"
                 "090132051a03280a0132051a032c0b0132051a03300c0132051a03340d0132051a03380e"
                 "0132051a033c0f0132051a0340100132051a0344110132051a034812013a0808041a022f"
                 "6128013a0808041a022f6128023a0808041a022f6128033a0808041a022f6128043a0808"
                 "041a022f6128053a0808041a022f6128063a0808041a022f6128073a0808041a022f6128"
                 "083a0808041a022f6128093a0808041a022f61280a3a0808041a022f61280b3a0808041a"
                 "022f61280c3a0808041a022f61280d3a0808041a022f61280e3a0808041a022f61280f3a"
                 "0808041a022f6128103a0808041a022f6128113a0808041a022f6128123a0808041a022f"
                 "6128133a0808041a022f6128013a0808041a022f6128023a0808041a022f612803");
}

TEST_F(RecordGolden, SharedPrefixIsAtMost127Bytes) {
  const std::string path = '/' + std::string(129, 'p');
  const std::vector<Change> changes(2, {ChangeKind::kRemove, false, path, "", {}});
  expect_payload(CommitRecord{.seq = 1, .changes = changes}, 1,
                 "120018013a870108031a82012f7070707070707070707070707070707070707070707070"
                 "707070707070707070707070707070707070707070707070707070707070707070707070"
                 "707070707070707070707070707070707070707070707070707070707070707070707070"
                 "707070707070707070707070707070707070707070707070707070707070707070703a09"
                 "08031a03707070387f");
}

TEST_F(RecordGolden, Conflict) {
  const std::vector<Change> changes = every_kind_of_change();
  expect_payload(AttemptRecord{1, 5, kOrigin, 3, 4, changes, "/p", 9, kDomIdInvalid, "READ"}, 2,
                 "080a123208ffff0310ffffffffffffffffff0118ac0220ffffffffffffffffff0128ffff"
                 "ffff0f3202ff1b380742057069643d31480820032804320b1a090000010505030b060a32"
                 "061a04060d05003a1c08011a0f2f6c6f63616c2f646f6d61696e2f352203ff0080280130"
                 "023a0f080110011a052f646174612802380f3a07080222017638143a0708031a032f6c78"
                 "3a1408041a0e4072656c65617365446f6d61696e280142022f70480950f4ff015a045245"
                 "4144");
  expect_payload(AttemptRecord{.seq = 1}, 2, "1200");
}

TEST_F(RecordGolden, Start) {
  expect_payload(StartRecord{1, -1, "boot", 77, "0.1", {true, 900}}, 3,
                 "08011204626f6f74184d2203302e312801308407");
  expect_payload(StartRecord{.seq = 1}, 3, "");
}

TEST_F(RecordGolden, WatchesAndConnections) {
  expect_state(WatchAdded{4, "/a", "\xff", 0xFFFFFFFF, true}, 10,
               "08d00f10041a022f612201ff28ffffffff0f3001600368ac02");
  expect_state(WatchAdded{.path = "@releaseDomain"}, 10,
               "08d00f1a0e4072656c65617365446f6d61696e600368ac02");
  expect_state(WatchRemoved{kMax64, "/a", "t"}, 11,
               "08d00f10ffffffffffffffffff011a022f61220174600368ac02");
  expect_state(ConnectionReset{4, true}, 12, "08d00f10041801600368ac02");
}

TEST_F(RecordGolden, Domains) {
  expect_state(DomainDiscovered{5, 2, kHandle, kMax64}, 30,
               "08d00f100518022210000102030405060708090a0b0c0d0eff28ffffffffffffffffff01"
               "600368ac02");
  expect_state(DomainDiscovered{}, 30, "08d00f600368ac02");
  expect_state(DomainIntroduced{5, 2, 4, 0xFEFFC, 17, kHandle}, 31,
               "08d00f10051802200428fcdf3f30113a10000102030405060708090a0b0c0d0eff600368"
               "ac02");
  expect_state(DomainIntroduced{}, 31, "08d00f600368ac02");
  expect_state(DomainRemoved{65535}, 32, "08d00f10ffff03600368ac02");
  expect_state(DomainShutdown{5, true, 0}, 33, "08d00f100518012000600368ac02");
  expect_state(DomainShutdown{}, 33, "08d00f600368ac02");
  expect_state(DomainTarget{5, 6}, 34, "08d00f10051806600368ac02");
  expect_state(DomainTarget{5, 0}, 34, "08d00f1005600368ac02");
  expect_state(RequestRefused{5, 6, "RM", "E", "/a", "q", 7, 8}, 35,
               "08d00f100518062202524d2a014532022f613a017140074808600368ac02");
  expect_state(DomainFeatures{5, 0xFFFFFFFF}, 41, "08d00f100518ffffffff0f600368ac02");
}

TEST_F(RecordGolden, Quotas) {
  expect_state(QuotaSet{0, "nodes", 1000, false}, 40, "08d00f10001a056e6f64657320e807600368ac02");
  expect_state(QuotaSet{{}, "nodes", 0, true}, 40, "08d00f1a056e6f6465732801600368ac02");
}

}  // namespace
}  // namespace vxs::store::test
