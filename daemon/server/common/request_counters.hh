// Counts the requests of each client, for `vxs top`. A client is a ring, or all socket connections
// with the same command name. Counting reads no clock and examines only a sample of the requests.
// Main thread only.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/client/lists.hh"
#include "daemon/server/common/peer.hh"
#include "protocol/wire.hh"

namespace vxs::daemon {

/// Returns true for the requests that read a node's value, children or permissions.
[[nodiscard]] constexpr bool reads_node(protocol::MessageType type) noexcept {
  using enum protocol::MessageType;
  return type == kRead || type == kDirectory || type == kDirectoryPart || type == kGetPerms;
}

/// The counters of one client.
class ClientCounters {
 public:
  std::uint64_t requests = 0;
  std::uint64_t errors = 0;    ///< All error replies, including ENOENT and EAGAIN.
  std::uint64_t refusals = 0;  ///< The errors that RefusalRecorder has recorded or omitted.

  /// Returns the path that the client has read most in its recent requests, or "" if it has made
  /// too few reads or no path stands out. It is an estimate, and may be truncated.
  [[nodiscard]] std::string_view most_read_path() const noexcept;

  /// Returns true if the latest request was chosen as a sample of the programs that run this
  /// command. The transport then looks up the program, and calls add_caller().
  [[nodiscard]] bool needs_caller() const noexcept { return caller_sample_weight_ != 0; }
  /// `command` is empty if the caller is unknown.
  void add_caller(std::string_view command, std::int32_t pid);

 private:
  friend class RequestCounters;
  struct Candidate {
    std::string path;
    std::uint32_t weight = 0;  ///< A lower bound on its recent samples; 0 if the slot is free.
  };
  /// The numbers of requests that samples stand for: in all, in `window_` and in the one before.
  struct Weights {
    std::uint64_t total = 0, current = 0, previous = 0;
  };
  struct Caller {
    std::string command;
    std::int32_t pid = 0;
    Weights weights{};
  };
  void add_sample(std::string_view path);

  std::uint64_t next_sample_ = 0;  ///< The value of `requests` at which to take a sample.
  std::uint64_t window_ = 0;       ///< The window of the latest request.
  /// The value of `requests` at the start of `window_` and of the window before it.
  std::uint64_t window_base_ = 0, previous_window_base_ = 0;
  std::array<Candidate, 4> candidates_{};

  std::vector<Caller> callers_;
  Weights all_callers_;             ///< Includes unknown and evicted callers.
  double until_caller_sample_ = 1;  ///< In units of the mean distance between samples.
  std::uint64_t caller_sample_weight_ = 0;
};

class RequestCounters {
 public:
  /// Rates are averaged over the current window and the previous one.
  static constexpr std::int64_t kWindowUs = 5'000'000;
  /// Beyond this, a new command replaces the least active one that is not connected. If all are
  /// connected, it is counted as kOtherCommands.
  static constexpr std::size_t kMaxCommands = 128;
  /// Longer than any process name, so that no process can have it.
  static constexpr std::string_view kOtherCommands = "(other commands)";
  /// For each command. Beyond this, a new caller replaces the least active one.
  static constexpr std::size_t kMaxCallers = 8;
  /// For all commands together. A sample can cost several reads from /proc.
  static constexpr std::uint32_t kMaxCallerSamplesPerWindow = 500;

  /// Times are monotonic, in microseconds.
  explicit RequestCounters(std::int64_t now_us)
      : window_start_us_(now_us), previous_window_start_us_(now_us) {}

  /// Returns the counters for a connection. Call this at its first request, when its command is
  /// known. A ring gets new counters, which this object does not keep.
  [[nodiscard]] std::shared_ptr<ClientCounters> open(const Peer& peer);

  /// Counts one request. `payload` may be hostile.
  void count_request(ClientCounters& client, const Peer& peer, const protocol::Header& header,
                     std::string_view payload) {
    ++totals_.requests;
    if (client.window_ != window_) enter_window(client);
    if (++client.requests >= client.next_sample_) sample(client, peer, header, payload);
    if (!peer.ring) choose_caller_sample(client);
  }
  /// `is_denied` means that a permission or a quota stopped a guest, for Totals::refusals.
  void count_error(ClientCounters& client, bool is_denied) noexcept;

  /// Starts a new window if one is due. Call this at least every ten seconds.
  void advance(std::int64_t now_us) noexcept;
  /// Returns the client's requests per second over the last 5 to 10 s, or up to 20 s if advance()
  /// is called rarely.
  [[nodiscard]] double rate(const ClientCounters& client, std::int64_t now_us) const noexcept;
  /// Divides the client's requests and rate among its callers, in proportion to their samples.
  [[nodiscard]] std::vector<client::CallerActivity> callers(const ClientCounters& counters,
                                                            std::int64_t now_us) const;

  /// The sums over all clients, including those that no longer exist.
  struct Totals {
    std::uint64_t requests = 0, errors = 0, refusals = 0;
  };
  [[nodiscard]] const Totals& totals() const noexcept { return totals_; }

  using Commands = std::map<std::string, std::shared_ptr<ClientCounters>, std::less<>>;
  /// The socket clients, by command name.
  [[nodiscard]] const Commands& commands() const noexcept { return commands_; }

 private:
  void enter_window(ClientCounters& client) const noexcept;
  void sample(ClientCounters& client, const Peer& peer, const protocol::Header& header,
              std::string_view payload);
  void choose_caller_sample(ClientCounters& client) noexcept;
  /// Returns false if every command is connected.
  bool evict_command();

  Totals totals_;
  Commands commands_;
  std::uint64_t window_ = 0;
  std::uint32_t caller_samples_ = 0;  ///< In `window_`.
  std::int64_t window_start_us_, previous_window_start_us_;
  std::string path_scratch_;
};

}  // namespace vxs::daemon
