// A soak test client. Generates random requests on one connection according to its profile, checks
// every reply and watch event, and checks that the daemon does not close the connection.
#pragma once

#include <memory>
#include <optional>
#include <random>
#include <string>

#include "tests/crash/preserved/counter_workload.hh"
#include "tests/crash/preserved/link.hh"
#include "tests/crash/preserved/pause_recorder.hh"
#include "tests/crash/preserved/private_tree.hh"
#include "tests/crash/preserved/request_tracker.hh"
#include "tests/crash/preserved/shared_state.hh"
#include "tests/crash/preserved/watch_workload.hh"

namespace vxs::test::preserved {

enum class ClientProfile : std::uint8_t {
  kBusy,        // Always has several requests in flight.
  kLight,       // Sends one request at a time, with pauses.
  kTransient,   // Disconnects and reconnects frequently.
  kSlowReader,  // Requests a lot of data and delays reading the replies.
  kStalling,    // Pauses in the middle of requests.
};

struct ClientConfig {
  std::size_t index = 0;
  ClientProfile profile = ClientProfile::kBusy;
  bool unique_req_ids = true;   // If false, every request has req_id 0.
  bool use_watch_depth = true;  // The daemon supports the depth argument of WATCH.
  // Send nothing after a TRANSACTION_START until its reply arrives.
  bool wait_for_tx_start = false;
  bool preserve_connections = true;  // A closed connection is a violation.
  bool guest = false;                // The client uses a ring, and its domain may be destroyed.
  bool allow_reconnect = true;       // A guest may also reconnect its ring (A20).
  std::uint64_t seed = 1;
  std::string root_perms;
};

class Client {
 public:
  // Dumps a subtree over a separate connection. Returns nullopt if the daemon is unavailable.
  using DumpFunction = std::function<std::optional<StoreDump>(const std::string& root)>;

  /// `shared` and `pauses` must outlive the client.
  Client(ClientConfig config, SharedState& shared, PauseRecorder& pauses, Connect connect,
         DumpFunction dump);

  [[nodiscard]] std::size_t index() const { return config_.index; }
  [[nodiscard]] bool is_guest() const { return config_.guest; }
  [[nodiscard]] PrivateTree& tree() { return tree_; }

  // Receives replies, generates requests and sends them, without blocking. Throws Violation.
  void step(Time now);
  // Returns -1 if the client is not connected.
  [[nodiscard]] int fd() const { return link_ ? link_->fd() : -1; }
  // Entries for poll(). The descriptor is -1 if the client is not waiting in that direction.
  [[nodiscard]] pollfd input_pollfd(Time now) const;
  [[nodiscard]] pollfd output_pollfd(Time now) const;
  // Time at which step() must be called even if no descriptor is ready.
  [[nodiscard]] Time next_wakeup() const { return next_wakeup_; }

  // Returns an error message if a reply or event is overdue, otherwise "". Time before `from` does
  // not count.
  [[nodiscard]] std::string check_overdue(Time from, Time now) const;
  // True if the client has been waiting for a reply since before `time`.
  [[nodiscard]] bool is_waiting_since(Time time) const {
    return tracker_ && tracker_->waiting_since().value_or(Time::max()) < time;
  }
  // Records a kill of the daemon in the transcript.
  void on_killed(Time now);

  // While quiescing, the client ends its open transactions and generates no new load, but stays
  // connected.
  void set_quiescing(bool quiescing);
  [[nodiscard]] bool is_quiesced() const;
  // True while the client deliberately does not read.
  [[nodiscard]] bool is_stalled(Time now) const { return now < stall_reads_until_; }

  [[nodiscard]] std::string name() const;
  [[nodiscard]] std::string transcript() const;

  struct Counts {
    std::uint64_t replies = 0, events = 0, connections = 0, lost_connections = 0;
    std::uint64_t domain_deaths = 0;
    PrivateTree::Counts tree;
    CounterWorkload::Counts counters;
    WatchWorkload::Counts watches;
    Counts& operator+=(const Counts& other);
  };
  [[nodiscard]] Counts counts() const;
  [[nodiscard]] std::size_t watches() const { return watches_.count(); }

 private:
  void connect(Time now);
  void disconnect(Time now);
  void on_connection_lost(Time now);
  void receive(Time now);
  void send(Time now);
  void generate_requests(Time now);
  void queue_random_request(Time now);
  void queue_transaction_request(Time now);
  void flood_and_stall(Time now);
  void end_open_transactions(Time now);
  void ping();
  void begin_disconnect();
  void finish_disconnect(Time now);
  void update_wakeup(Time now);
  [[nodiscard]] std::size_t max_in_flight() const;
  [[nodiscard]] bool can_disconnect() const;
  Time random_time(std::uint64_t min_us, std::uint64_t max_us, Time now);
  std::uint64_t random_below(std::uint64_t n) { return random_() % n; }

  ClientConfig config_;
  SharedState& shared_;
  PauseRecorder& pauses_;
  Connect connect_;
  DumpFunction dump_;
  std::mt19937_64 random_;
  PrivateTree tree_;
  CounterWorkload counters_;
  WatchWorkload watches_;
  std::unique_ptr<Link> link_;
  std::optional<RequestTracker> tracker_;
  std::string previous_transcript_;  // Transcript of the previous connection, for failure reports.
  bool quiescing_ = false, disconnecting_ = false, abandon_transactions_ = false;
  bool destroy_on_disconnect_ = false;  // The coming disconnect destroys the domain.
  bool domain_dead_ = false;            // The guest has no domain yet, or its domain was destroyed.
  // Value of SharedState::kills while the daemon that accepted this connection was running.
  std::uint64_t kills_at_connect_ = 0;
  std::size_t operations_left_ = 0;  // Operations left in the current transaction.
  Time connect_at_{}, disconnect_at_{}, next_request_at_{}, stall_reads_until_{}, next_wakeup_{},
      end_transaction_at_{};
  Counts counts_;
};

}  // namespace vxs::test::preserved
