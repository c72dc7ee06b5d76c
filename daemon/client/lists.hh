// The lists that the daemon reports to `vxs watches`, `vxs quota` and `vxs top`.
//
// A reply has one line of JSON for each entry that fits: the array of the entry's columns(),
// without names because a reply holds only 4096 bytes. Add new columns at the end, where
// older readers ignore them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/result.hh"

namespace vxs::client {

/// The CONTROL command whose reply is a page of Watchers. Its arguments are a path and, optionally,
/// the index of the first watch to list.
inline constexpr const char* kWatchesCommand = "vxs-watches";

/// A watch and the client that registered it.
struct Watcher {
  /// Counts for all watches of the connection.
  struct Events {
    std::uint64_t sent = 0;
    std::uint64_t merged = 0;     ///< Into an identical queued event.
    std::uint64_t coalesced = 0;  ///< Replaced by an event for an ancestor.
    std::uint64_t dropped = 0;
    std::uint64_t unread = 0;
    static auto columns(auto& s) {
      return std::tie(s.sent, s.merged, s.coalesced, s.dropped, s.unread);
    }
    friend bool operator==(const Events&, const Events&) = default;
  };

  ConnectionId connection = 0;
  DomId domid = 0;
  std::int32_t pid = 0;   ///< 0 for a ring.
  std::string command{};  ///< The process name; arbitrary bytes.
  Events events{};
  bool is_descendant = false;  ///< The watch is below the requested path.
  std::string path{};
  std::string token{};  ///< Arbitrary bytes.
  static auto columns(auto& s) {
    return std::tie(s.connection, s.domid, s.pid, s.command, s.events, s.is_descendant, s.path,
                    s.token);
  }
  friend bool operator==(const Watcher&, const Watcher&) = default;
};

/// The CONTROL command whose reply is a page of DomainUsage, in domid order. Its optional argument
/// is the first domid to list.
inline constexpr const char* kQuotaCommand = "vxs-quota";

struct ResourceUsage {
  std::string name;  ///< The quota's name in the configuration, such as "nodes".
  std::uint64_t used = 0;
  std::uint64_t limit = 0;  ///< 0 means unlimited.
  std::uint64_t peak = 0;
  std::uint64_t exceeded_count = 0;    ///< Number of times that the domain exceeded the quota.
  std::uint64_t last_exceeded_us = 0;  ///< When it last did so, in microseconds since 1970.
  static auto columns(auto& s) {
    return std::tie(s.name, s.used, s.limit, s.peak, s.exceeded_count, s.last_exceeded_us);
  }
  friend bool operator==(const ResourceUsage&, const ResourceUsage&) = default;
};

/// The usage of one instance of a domain. A domid has several if earlier ones left orphaned nodes.
struct DomainUsage {
  /// The parts of the `memory` resource, in bytes.
  struct Memory {
    std::int64_t nodes = 0;
    std::int64_t transactions = 0;
    std::int64_t watches = 0;
    std::int64_t queue = 0;
    static auto columns(auto& s) { return std::tie(s.nodes, s.transactions, s.watches, s.queue); }
    friend bool operator==(const Memory&, const Memory&) = default;
  };

  DomId domid = 0;
  bool has_quotas = false;                      ///< Quotas apply: the domain is a connected guest.
  std::vector<std::string> throttle_reasons{};  ///< Single words. Empty unless it is throttled.
  std::int64_t credits = 0;                     ///< Remaining write credits.
  Memory memory{};
  std::vector<ResourceUsage> resources{};
  static auto columns(auto& s) {
    return std::tie(s.domid, s.has_quotas, s.throttle_reasons, s.credits, s.memory, s.resources);
  }
  friend bool operator==(const DomainUsage&, const DomainUsage&) = default;
};

/// The CONTROL command whose reply is a list of OwnedSubtree, largest first. Its argument is the
/// domid. The list is empty unless the domain is a connected guest, and always fits into one reply.
inline constexpr const char* kNodesCommand = "vxs-nodes";

/// The listed subtrees do not overlap. The guest may own further nodes outside them.
struct OwnedSubtree {
  std::string path;
  std::uint64_t nodes = 0;     ///< The guest's nodes at or below `path`.
  std::uint64_t children = 0;  ///< The children of `path` whose subtrees contain such nodes.
  static auto columns(auto& s) { return std::tie(s.path, s.nodes, s.children); }
  friend bool operator==(const OwnedSubtree&, const OwnedSubtree&) = default;
};

/// The CONTROL command whose reply is a page of ClientActivity. Its optional argument is the
/// position of the first client to list.
inline constexpr const char* kClientsCommand = "vxs-clients";

/// A program that runs a command, with an estimate of its part of the command's requests.
struct CallerActivity {
  std::string command;   ///< Arbitrary bytes.
  std::int32_t pid = 0;  ///< In the latest sample; 0 if it runs on another host.
  std::uint64_t requests = 0;
  double requests_per_second = 0;
  static auto columns(auto& s) {
    return std::tie(s.command, s.pid, s.requests, s.requests_per_second);
  }
  friend bool operator==(const CallerActivity&, const CallerActivity&) = default;
};

/// One ring, or all socket connections with the same command name. The counters start at zero in
/// each daemon process.
struct ClientActivity {
  DomId domid = 0;
  Incarnation incarnation = 0;  ///< Rings only.
  std::string command{};        ///< Arbitrary bytes. Empty for a ring.
  std::uint64_t requests = 0;
  std::uint64_t errors = 0;        ///< All error replies, including ENOENT and EAGAIN.
  std::uint64_t refusals = 0;      ///< A guest's errors that were due to a permission or a quota.
  double requests_per_second = 0;  ///< Over the last 5 to 10 s.
  /// An estimate from a sample of the recent requests. Empty if no path stands out.
  std::string most_read_path{};
  std::vector<CallerActivity> callers{};
  static auto columns(auto& s) {
    return std::tie(s.domid, s.incarnation, s.command, s.requests, s.errors, s.refusals,
                    s.requests_per_second, s.most_read_path, s.callers);
  }
  friend bool operator==(const ClientActivity&, const ClientActivity&) = default;
};

/// The CONTROL command whose reply is a page of SocketHolder. Its optional argument is the position
/// of the first process to list.
inline constexpr const char* kSocketsCommand = "vxs-sockets";

/// The open socket connections of one process.
struct SocketHolder {
  std::int32_t pid = 0;
  std::string command{};  ///< Arbitrary bytes. Empty for connections that have made no request.
  std::uint64_t connections = 0;
  static auto columns(auto& s) { return std::tie(s.pid, s.command, s.connections); }
  friend bool operator==(const SocketHolder&, const SocketHolder&) = default;
};

/// The CONTROL command whose reply is a page of OpenTransaction. Its optional argument is the
/// position at which to continue, from Page::next.
inline constexpr const char* kTransactionsCommand = "vxs-transactions";

struct OpenTransaction {
  ConnectionId connection = 0;
  TxId id = 0;
  DomId domid = 0;
  std::int32_t pid = 0;         ///< 0 for a ring.
  std::string command{};        ///< The process name; arbitrary bytes.
  std::int64_t started_us = 0;  ///< In microseconds since 1970; 0 if unknown.
  std::int64_t age_us = 0;
  Seq start_seq = 0;
  std::uint64_t requests = 0;
  std::uint64_t writes = 0;   ///< Successful WRITE, MKDIR, RM and SET_PERMS requests.
  std::uint32_t attempt = 0;  ///< 0 unless it is inferred to be a retry.
  bool has_conflict = false;  ///< A conflict was already detected, so a commit will fail.
  std::string last_path{};    ///< The first 200 bytes of the path of the latest request.
  std::string host{};         ///< HA stores only: the member on which the process runs.
  static auto columns(auto& s) {
    return std::tie(s.connection, s.id, s.domid, s.pid, s.command, s.started_us, s.age_us,
                    s.start_seq, s.requests, s.writes, s.attempt, s.has_conflict, s.last_path,
                    s.host);
  }
  friend bool operator==(const OpenTransaction&, const OpenTransaction&) = default;
};

/// One reply. `Entry` is one of the types that to_text() accepts.
template <typename Entry>
struct Page {
  std::vector<Entry> entries;
  std::optional<std::uint64_t>
      next;  ///< The argument of the next request; nullopt on the last page.

  /// Errors: kIo if a line is malformed or lacks a column.
  [[nodiscard]] static Result<Page> parse(std::string_view text);
};

/// Each function returns one line, with its newline.
[[nodiscard]] std::string to_text(const Watcher& entry);
[[nodiscard]] std::string to_text(const DomainUsage& entry);
[[nodiscard]] std::string to_text(const OwnedSubtree& entry);
[[nodiscard]] std::string to_text(const ClientActivity& entry);
[[nodiscard]] std::string to_text(const SocketHolder& entry);
[[nodiscard]] std::string to_text(const OpenTransaction& entry);
/// Ends a page after which the list continues at `next`.
[[nodiscard]] std::string more_line(std::uint64_t next);
/// Stands for `count` further instances of the preceding domid.
[[nodiscard]] std::string omitted_instances_line(std::uint64_t count);

}  // namespace vxs::client
