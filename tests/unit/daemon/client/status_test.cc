// Tests the wire form of the daemon's and the replicator's status.
#include "daemon/client/status.hh"

#include <gtest/gtest.h>

#include <string>
#include <type_traits>

#include "protocol/wire.hh"

namespace vxs::client {
namespace {

/// Sets every field, and gives each number a different value.
template <typename AnyStatus>
AnyStatus full_status() {
  AnyStatus status;
  DomId n = 10'000;
  AnyStatus::for_each_field(status, [&]<typename T>(const Field&, std::optional<T>& value) {
    if constexpr (std::is_enum_v<T> || std::is_same_v<T, bool>) {
      value = static_cast<T>(1);
    } else if constexpr (std::is_same_v<T, Text>) {
      value = std::string("/var/lib/vxenstored/\xff\"\\\n") + '\0';
    } else if constexpr (std::is_same_v<T, Words>) {
      value = Words{"no-new-privs", "seccomp"};
    } else if constexpr (std::is_same_v<T, Counts>) {
      value = Counts(kReplyWaitBoundsUs.size() + 1, ++n);
    } else if constexpr (std::is_same_v<T, DomainList>) {
      value = DomainList{std::vector<DomId>(20, ++n), 3};
    } else if constexpr (std::is_same_v<T, Timestamp>) {
      value = Timestamp{1'700'000'000'000'000 + ++n};
    } else {
      value = ++n;
    }
  });
  return status;
}

TEST(StatusText, EveryFieldRoundTripsInOneReply) {
  EXPECT_EQ(parse_status(to_text(full_status<Status>())), full_status<Status>());
  const auto replicator = full_status<ReplicatorStatus>();
  EXPECT_EQ(parse_replicator_status(to_text(replicator)), replicator);
}

TEST(StatusText, OversizedStatusLosesOnlyItsLongestField) {
  auto status = full_status<Status>();
  status.trace_file = std::string(3000, 'x');
  const std::string text = to_text(status);
  EXPECT_LT(text.size(), protocol::kMaxPayload);
  status.trace_file.reset();
  EXPECT_EQ(parse_status(text), status);
}

TEST(StatusText, HasTheKeyThatTheEnableScriptMatches) {
  EXPECT_EQ(to_text(Status{.version = "1"}), "{\"version\":\"1\"}\n");
}

TEST(StatusText, EveryHistoryStateRoundTrips) {
  using enum HistoryState;
  std::string names;
  for (const auto state : {kOk, kStalled, kSuspended, kFailing, kCrashed, kUnavailable, kOff}) {
    const Status status{.history_state = state};
    EXPECT_EQ(parse_status(to_text(status)), status);
    names.append(to_text(state)).append(" ");
  }
  EXPECT_EQ(names, "ok stalled suspended failing crashed unavailable off ");
}

TEST(StatusText, MissingAndMalformedFieldsAreNotSet) {
  EXPECT_EQ(parse_status(R"({"new": 1, "seq": 1, "nodes": "many", "pid": -1, "disabled_guests": [],
                             "host_ring_state": "new", "host_ring_domid": 4294967296})"),
            (Status{.seq = 1, .host_ring_state = RingState::kUnknown}));
  for (const char* text : {"", "[]", "seq: 1", R"({"seq": 1)"}) {
    EXPECT_EQ(parse_status(text), Status());
    EXPECT_TRUE(parse_replicator_status(text).error);
  }
}

TEST(StatusText, DomainListNamesAtMost20Domains) {
  DomainList list;
  const auto received = [&] {
    return to_text(parse_status(to_text(Status{.disabled_guests = list})).disabled_guests.value());
  };
  for (DomId domid = 1; domid <= 20; ++domid) list.domids.push_back(domid);
  EXPECT_TRUE(received().ends_with(" dom19 dom20"));
  list.domids.push_back(21);
  EXPECT_TRUE(received().ends_with(" dom19 dom20 and 1 more"));
}

}  // namespace
}  // namespace vxs::client
