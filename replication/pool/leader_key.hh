// The `leader` key of a store in etcd, which identifies the replicator that may modify the store.
// Its value is plain text, so that it is readable with etcdctl.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "replication/etcd/etcd.hh"
#include "replication/pool/members.hh"
#include "store/base/result.hh"

namespace vxs::replication {

struct LeaderKey {
  enum class State : std::uint8_t {
    kUp,          ///< a host is publishing its VM list; there is no failover
    kStopped,     ///< the agent has shut down cleanly
    kRestoring,   ///< HA store: the leader is downloading the journal and not serving yet
    kServing,     ///< HA store: the leader is serving clients
    kResigned,    ///< HA store: the leader has shut down cleanly; a successor need not wait
    kUploading,   ///< HA store: the journal in etcd is being replaced, and is incomplete
    kRecovering,  ///< HA store: etcd has lost data, and there is no leader
  };
  std::string host;             ///< satisfies is_valid_name()
  std::string id;               ///< unique ID of the replicator process
  std::uint64_t term = 0;       ///< incremented each time the key is acquired
  std::uint64_t heartbeat = 0;  ///< counts the transactions of a term, so that each value is unique
  Seq seq = 0;                  ///< etcd has all records up to this one
  State state = State::kUp;
  std::uint64_t ttl_ms = 0;  ///< HA store: minimum time before a failover; 0 if unspecified
  std::string time;          ///< the leader's wall clock, for display: "2026-12-19T23:00:01Z"

  // The remaining fields are only for an HA store, and are omitted from the value if unset.
  std::string journal_format{};  ///< a host must support this format to become the leader
  std::string address{};         ///< "HOST:PORT" to which the other members forward their clients
  /// kResigned: the host that should be the next leader. kRecovering: the host whose journal the
  /// administrator has selected; empty for the journal in etcd.
  std::string successor{};
  bool accepts_loss = false;  ///< kRecovering: the administrator has selected a journal
  /// The ByteBudget::overdraft() of the leader's uploads, by which the proxies slow down writes.
  std::uint32_t overdraft_ms = 0;

  friend bool operator==(const LeaderKey&, const LeaderKey&) = default;
};

/// Returns whether `state` belongs to a host's agent rather than to an HA store.
[[nodiscard]] constexpr bool is_agent(LeaderKey::State state) noexcept {
  return state == LeaderKey::State::kUp || state == LeaderKey::State::kStopped;
}
/// Returns whether the holder of a key in `state` has shut down cleanly.
[[nodiscard]] constexpr bool is_released(LeaderKey::State state) noexcept {
  return state == LeaderKey::State::kResigned || state == LeaderKey::State::kStopped;
}
/// Returns the name that users see.
[[nodiscard]] std::string_view state_name(LeaderKey::State state);

/// Returns "/vxs/store/<store>/", with which all of a store's keys start.
[[nodiscard]] std::string store_prefix(std::string_view store);

/// These return the name of a store's leader key in etcd, and the key prefix of its journal.
[[nodiscard]] std::string leader_key_name(std::string_view store);
[[nodiscard]] std::string journal_prefix(std::string_view store);

/// Formats the value of the key, for example:
/// "format=2 host=a id=5f3a term=12 heartbeat=34 seq=1234 state=serving time=2026-12-19T23:00:01Z"
[[nodiscard]] std::string format_leader_key(const LeaderKey& key);
/// Parses the value of the key, ignoring unknown fields that a later version may add. Returns
/// nullopt if the format version differs, if `host`, `id`, `term` or `state` is missing, or if a
/// field is invalid.
[[nodiscard]] std::optional<LeaderKey> parse_leader_key(std::string_view text);

/// Returns the request that reads the leader key of `store`. It also covers the store's keys that
/// sort after the leader key. Format 2 has none, so any such key shows that
/// the store exists in another format and must not be treated as missing.
[[nodiscard]] ReadRequest leader_request(std::string_view store);
/// Parses the reply to leader_request(). Returns nullopt if the store does not exist, and an error
/// message with advice if its format is not supported.
[[nodiscard]] Result<std::optional<LeaderKey>> parse_leader_reply(std::string_view store,
                                                                  const Page& page);

/// Formats seconds since the Unix epoch as a UTC timestamp, e.g. "2026-12-19T23:00:01Z".
[[nodiscard]] std::string format_timestamp(std::int64_t seconds);
/// The inverse of format_timestamp(). Returns nullopt if `text` is malformed.
[[nodiscard]] std::optional<std::int64_t> parse_timestamp(const std::string& text);

}  // namespace vxs::replication
