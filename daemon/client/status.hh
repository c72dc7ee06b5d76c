// The status that the daemon and the replicator report to `vxs status` and `vxs metrics`.
//
// daemon_status.def and replicator_status.def define each field once:
//
//   VXS_FIELD(name, type, presence, metric, help)
//
// The struct members, the wire form, `vxs status --all`, `vxs status --json` and the metrics are
// derived from these definitions.
//
// The reader may be older or newer than the writer, so every member is optional: it is nullopt if
// the field does not apply, is missing or is malformed.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"

namespace vxs::client {

/// The CONTROL command whose reply is a Status. It also makes the daemon publish its history,
/// unless it has the argument kNoPublishArgument.
inline constexpr const char* kStatusCommand = "vxs-status";
inline constexpr const char* kNoPublishArgument = "no-publish";

/// Whether a status query makes the daemon publish its history. That writes to the disk, so
/// periodic monitoring uses kNo.
enum class Publish : bool { kNo, kYes };

// A state that only a newer daemon defines is parsed as kUnknown.
enum class JournalState : std::uint8_t { kUnknown, kOk, kFailing };
enum class SupervisorState : std::uint8_t { kUnknown, kRunning, kNone };
enum class RingState : std::uint8_t {
  kUnknown,
  kOk,
  kDisabled,    ///< The domain violated the ring protocol.
  kUnattached,  ///< The daemon cannot attach the ring.
};
enum class HistoryState : std::uint8_t {
  kUnknown,
  kOk,
  kStalled,
  kSuspended,
  kFailing,
  kCrashed,
  kUnavailable,
  kOff
};
[[nodiscard]] std::string_view to_text(JournalState state);
[[nodiscard]] std::string_view to_text(SupervisorState state);
[[nodiscard]] std::string_view to_text(RingState state);
[[nodiscard]] std::string_view to_text(HistoryState state);

using Count = std::uint64_t;
using Text = std::string;  ///< Arbitrary bytes.
using Words = std::vector<std::string>;
using Counts = std::vector<std::uint64_t>;

/// The upper bounds of the buckets of `reply_wait_counts`. Its last bucket has none.
inline constexpr std::array<std::int64_t, 7> kReplyWaitBoundsUs{
    10, 100, 1'000, 10'000, 100'000, 1'000'000, 10'000'000};

struct Timestamp {
  std::int64_t us = 0;  ///< Wall-clock microseconds since 1970.
  friend bool operator==(const Timestamp&, const Timestamp&) = default;
};

/// Only the first 20 domains are transferred, because a reply has a size limit.
struct DomainList {
  std::vector<DomId> domids;
  std::uint64_t omitted = 0;  ///< The number of further domains.
  friend bool operator==(const DomainList&, const DomainList&) = default;
};
/// Returns "dom5 dom7", "dom5 dom7 and 3 more" or "none".
[[nodiscard]] std::string to_text(const DomainList& list);

struct Field {
  /// `vxs status` reports a problem if the daemon omits a kAlways field.
  enum Presence : std::uint8_t { kAlways, kOptional };
  /// The Prometheus metric of a number, or of the length of a DomainList. The name lacks the prefix
  /// `vxenstored_`, and ends in the unit.
  struct Metric {
    const char *name, *type;
  };
  static constexpr Metric kNoMetric{nullptr, nullptr};
  static constexpr Metric gauge(const char* metric) { return {metric, "gauge"}; }
  static constexpr Metric counter(const char* metric) { return {metric, "counter"}; }

  const char* name;
  Presence presence;
  Metric metric;
  const char* help;
};

// NOLINTBEGIN(bugprone-macro-parentheses)
#define VXS_DECLARE_FIELD(name, type, ...) std::optional<type> name{};
#define VXS_VISIT_FIELD(name, type, presence, metric, help) \
  visit(Field{#name, Field::presence, Field::metric, help}, self.name);
// NOLINTEND(bugprone-macro-parentheses)

/// The daemon's status. Counters start at zero in each daemon process, unless noted otherwise.
struct Status {
#define VXS_FIELD VXS_DECLARE_FIELD
#include "daemon/client/daemon_status.def"
#undef VXS_FIELD

  /// Calls `visit(field, member)` for each field of `self`, which may be const.
  static void for_each_field(auto& self, const auto& visit) {
#define VXS_FIELD VXS_VISIT_FIELD
#include "daemon/client/daemon_status.def"
#undef VXS_FIELD
  }
  friend bool operator==(const Status&, const Status&) = default;
};

/// Returns the file to which the replicator writes its status every second. `run_directory` holds
/// the store's socket.
[[nodiscard]] std::string replicator_status_path(const std::string& run_directory);

struct ReplicatorStatus {
  static constexpr const char* kEtcdOk = "ok";
  static constexpr const char *kLeader = "leader", *kStandby = "standby", *kAgent = "agent";

#define VXS_FIELD VXS_DECLARE_FIELD
#include "daemon/client/replicator_status.def"
#undef VXS_FIELD

  /// Calls `visit(field, member)` for each field of `self`, which may be const.
  static void for_each_field(auto& self, const auto& visit) {
#define VXS_FIELD VXS_VISIT_FIELD
#include "daemon/client/replicator_status.def"
#undef VXS_FIELD
  }
  friend bool operator==(const ReplicatorStatus&, const ReplicatorStatus&) = default;

  [[nodiscard]] bool is_ha_member() const { return role == kLeader || role == kStandby; }
  /// Whether the replicator is running and knows a host that serves the HA store.
  [[nodiscard]] bool has_leader() const { return is_ha_member() && !error && !no_leader_seconds; }
  /// Whether this host serves the HA store.
  [[nodiscard]] bool is_serving() const { return has_leader() && role == kLeader; }
};

#undef VXS_DECLARE_FIELD
#undef VXS_VISIT_FIELD

/// Returns a JSON object of the fields that are set. If a Status does not fit into a reply, its
/// longest fields are omitted.
[[nodiscard]] std::string to_text(const Status& status);
[[nodiscard]] std::string to_text(const ReplicatorStatus& status);

/// Ignores unknown and malformed fields. No field is set unless `text` is a JSON object.
[[nodiscard]] Status parse_status(std::string_view text);
[[nodiscard]] ReplicatorStatus parse_replicator_status(std::string_view text);

/// Returns the replicator's status, or nullopt if no replicator is running for the store at
/// `socket`.
[[nodiscard]] std::optional<ReplicatorStatus> read_replicator_status(const std::string& socket);

}  // namespace vxs::client
