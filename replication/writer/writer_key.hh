// The value of a store's key `writer`: who may change the store in etcd. People read it with
// etcdctl.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "replication/etcd/etcd.hh"

namespace vxs::replication {

struct WriterKey {
  enum class State : std::uint8_t {
    kCopying,    ///< a host's own store, which nobody takes over
    kStopped,    ///< the same, after an orderly end of the replicator
    kRestoring,  ///< a shared store: the journal is being written back, nobody is served
    kServing,    ///< a shared store
    kResigned,   ///< stopped in order: the next one may begin at once
  };
  std::string host;         ///< is_name()
  std::string id;           ///< of one run of the replicator
  std::uint64_t epoch = 0;  ///< counts the writers of the store
  std::uint64_t beat = 0;   ///< counts a writer's transactions, so that no two values are equal
  Seq seq = 0;              ///< etcd has all records up to this one
  State state = State::kCopying;
  std::uint64_t ttl_ms = 0;  ///< a shared store: nobody takes it over earlier; 0: not said
  std::string time;          ///< the writer's clock, for people: "2026-12-19T23:00:01Z"

  friend bool operator==(const WriterKey&, const WriterKey&) = default;
};

/// Names of hosts and stores are parts of etcd's keys, and words of commands: letters, digits, '-',
/// '_' and '.', 64 at most.
[[nodiscard]] bool is_name(std::string_view text) noexcept;

/// Of a host's own store.
[[nodiscard]] constexpr bool is_copy(WriterKey::State state) noexcept {
  return state == WriterKey::State::kCopying || state == WriterKey::State::kStopped;
}
[[nodiscard]] std::string_view state_name(WriterKey::State state);

/// The key's name in etcd, and what all keys of the store's journal begin with.
[[nodiscard]] std::string writer_key_name(std::string_view store);
[[nodiscard]] std::string journal_prefix(std::string_view store);

/// "format=2 host=a id=5f3a term=12 heartbeat=34 seq=1234 state=serving time=2026-12-19T23:00:01Z"
[[nodiscard]] std::string to_text(const WriterKey& key);
/// Skips words that a later version may add. Nothing: it lacks host, id, epoch or state, or a
/// number is none.
[[nodiscard]] std::optional<WriterKey> parse_writer_key(std::string_view text);

/// Returns the request that reads the leader key of `store`. It also covers the store's keys that
/// sort after the leader key. Format 2 has none, so any such key (`writer` in format 1) shows that
/// the store exists in another format and must not be treated as missing.
[[nodiscard]] Read leader_request(std::string_view store);
/// Parses the reply to leader_request(). Returns nullopt if the store does not exist, and an error
/// message with advice if its format is not supported.
[[nodiscard]] tl::expected<std::optional<WriterKey>, std::string> parse_leader_reply(
    std::string_view store, const Page& page);

}  // namespace vxs::replication
