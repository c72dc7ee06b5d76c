// Runs all clients of a soak test in one thread. A client is stepped when its connection is ready
// or its timer expires.
#pragma once

#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "tests/crash/preserved/client.hh"
#include "tests/support/eventually.hh"

namespace vxs::test::preserved {

struct ClientPoolConfig {
  // Socket clients. They take the lowest indices, followed by the guests.
  std::size_t clients = 32;
  std::size_t guests = 0;
  bool preserve_connections = true;
  bool use_watch_depth = true;
  bool wait_for_tx_start = false;
  bool allow_reconnect = true;  // Guests also use ring reconnection (A20).
  std::uint64_t seed = 1;
  Clock::duration timeout = support::kDefaultTimeout;
  std::string root_perms;  // Permissions of each client's root, in GET_PERMS format.
};

class ClientPool {
 public:
  using GuestConnect = std::function<std::unique_ptr<Link>(std::size_t index)>;

  // `guest_connect` returns a link to a guest's ring, or null if the ring is not ready yet.
  ClientPool(const ClientPoolConfig& config, const Connect& connect,
             const Client::DumpFunction& dump, const GuestConnect& guest_connect = {});

  [[nodiscard]] SharedState& shared_state() { return shared_; }
  [[nodiscard]] PauseRecorder& pauses() { return pauses_; }
  [[nodiscard]] PauseRecorder& guest_pauses() { return guest_pauses_; }
  [[nodiscard]] const std::vector<std::unique_ptr<Client>>& clients() const { return clients_; }

  // Polls for at most `max_wait_time`, then steps the clients that are ready. The wait also ends
  // when one of `extra_fds` becomes readable. Throws Violation with the client's name and
  // transcript.
  void run_once(std::chrono::milliseconds max_wait_time, const std::vector<int>& extra_fds = {});

  // True if a reply or event is overdue. Frequent kills could be the cause, so the caller should
  // stop killing the daemon. It becomes a Violation once the daemon has been up for the full
  // timeout.
  [[nodiscard]] bool has_overdue_operation() const {
    return has_overdue_client_ || shared_.toolstack_overdue;
  }

  // True if any client has been waiting for a reply since before `crash_time`.
  [[nodiscard]] bool is_waiting_since(Time crash_time) const;

  void on_killed(Time now);
  // Records that the daemon is serving again after a kill.
  void on_recovered(Time now);

  // Makes all clients end their open transactions and stop generating load. is_quiesced() becomes
  // true once they have done so and every watcher has observed the latest heartbeats.
  void set_quiescing(bool quiescing);
  [[nodiscard]] bool is_quiesced() const;
  // Describes a client or watch that has not quiesced, for timeout reports.
  [[nodiscard]] std::string describe_busy() const;

  // Number of connected socket clients, and of connected guests.
  [[nodiscard]] std::size_t connected_socket_count() const { return count_connected(false); }
  [[nodiscard]] std::size_t connected_guest_count() const { return count_connected(true); }
  [[nodiscard]] std::size_t watches() const;
  // Totals for all clients, and for the guests only.
  [[nodiscard]] Client::Counts counts() const;
  [[nodiscard]] Client::Counts guest_counts() const;
  // Formats the totals: "12345 replies and …".
  [[nodiscard]] std::string format_statistics() const;

 private:
  void step_client(Client& client, Time now);
  void check_timeouts(Time now);
  [[nodiscard]] std::string check_overdue(const Client& client, Time from, Time now) const;

  [[nodiscard]] std::size_t count_connected(bool guests) const;

  SharedState shared_;
  PauseRecorder pauses_, guest_pauses_;
  std::vector<std::unique_ptr<Client>> clients_;
  Time last_check_{};
  bool has_overdue_client_ = false;
};

}  // namespace vxs::test::preserved
