// A simulated toolstack that manages the domains of the soak's guests. It creates, introduces,
// shuts down, destroys and releases domains, and reuses their domids either immediately or later.
// Rings are reset by the guest's reconnection handshake (A20) or by a repeated INTRODUCE (F3).
//
// The toolstack checks that a new domain inherits nothing from a dead one, and that
// @introduceDomain and @releaseDomain fire for every domain.
#pragma once

#include <memory>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include "tests/crash/preserved/link.hh"
#include "tests/crash/preserved/request_tracker.hh"
#include "tests/crash/preserved/shared_state.hh"
#include "tests/support/fake_guest.hh"

namespace vxs::test::preserved {

struct ToolstackConfig {
  std::size_t first_index = 0;  // Client index of the first guest.
  std::size_t guests = 0;
  std::uint64_t seed = 1;
  // Use only what C xenstored 4.17 supports: special watch events carry no domid, ring pages have
  // no feature bits, INTRODUCE is not repeated, and a domid is reused only after the daemon has
  // noticed that the domain died.
  bool stock_compatible = false;
};

class Toolstack {
 public:
  // Number of watches that the toolstack registers.
  static constexpr std::size_t kWatches = 2;

  // `connect` must return a privileged connection that survives kills. The caller must create each
  // guest's root and heartbeat node. `machine` and `shared` must outlive the toolstack, which must
  // outlive the links that it returns.
  Toolstack(const ToolstackConfig& config, fakexen::Machine& machine, SharedState& shared,
            const Connect& connect);
  ~Toolstack();

  // Returns a link to the ring of the guest with this client index, or null if the ring is not
  // ready yet.
  std::unique_ptr<Link> connect(std::size_t client);

  // Performs any work that is due. Throws Violation with the toolstack's transcript.
  void run_once(Time now);
  [[nodiscard]] int fd() const { return link_->fd(); }
  // How long the caller may wait before the next call to run_once().
  [[nodiscard]] std::chrono::milliseconds max_wait() const;

  // True if every guest is connected and all expected special watch events have arrived.
  [[nodiscard]] bool is_quiesced() const;
  // Describes a guest that has not quiesced, with the toolstack's transcript.
  [[nodiscard]] std::string describe_busy() const;

  struct Counts {
    // Number of domains created, and how many of them reused the domid of the previous domain.
    std::uint64_t created = 0, reused = 0;
    std::uint64_t destroyed = 0, shut_down = 0, released = 0;
    std::uint64_t reconnected = 0, reintroduced = 0;  // Ring resets.
    std::uint64_t while_down = 0;  // Operations performed while the daemon was down.
  };
  [[nodiscard]] const Counts& counts() const { return counts_; }
  [[nodiscard]] std::string format_statistics() const;

 private:
  enum class Phase : std::uint8_t {
    kAwaitingRemoval,  // Waiting for the daemon to notice that the old domain is gone.
    kAbsent,           // The domain has not been created yet.
    kIntroducing,      // INTRODUCE or its follow-up requests are in flight.
    kReady,            // The ring is ready, but the client has not connected yet.
    kConnected,
    kReconnecting,  // The guest has requested a reconnection.
    kShutDown,      // Shut down but not yet destroyed.
    kReleasing,
  };
  struct Guest {
    std::size_t client = 0;
    Phase phase = Phase::kAbsent;
    Time since{};  // Time at which the guest entered this phase.
    Time due{};
    std::uint32_t domid = 0;
    std::uint32_t previous_domid = 0;  // Domid of the most recently destroyed or released domain.
    std::unique_ptr<support::FakeGuest> ring;
    // Set while a special watch event is expected, to the time at which the wait began.
    std::optional<Time> awaiting_introduce_event, awaiting_release_event;
    bool query_in_flight = false;  // IS_DOMAIN_INTRODUCED is in flight.
  };

  void exchange_messages(Time now);
  void advance(Guest& guest, Time now);
  // Returns an error message if an operation or event is overdue, otherwise "". Time before `from`
  // does not count.
  [[nodiscard]] std::string check_overdue(const Guest& guest, Time from, Time now) const;
  void set_phase(Guest& guest, Phase phase, Time now, std::uint64_t max_delay_ms = 0);
  void on_guest_disconnect(Guest& guest, bool domain_dies);
  void poll_removal(Guest& guest, Time now);
  void create_domain(Guest& guest, Time now);
  void introduce(Guest& guest, bool is_new_domain);
  void clear_subtree(Guest& guest);
  void verify_subtree(Guest& guest);
  void reconnect(Guest& guest, Time now);
  void soft_reset(Guest& guest, Time now);
  void destroy(Guest& guest, Time now);
  void release(Guest& guest, Time now);
  void queue_expecting_ok(std::uint32_t type, std::string payload,
                          std::function<void()> on_success);
  void on_event(const support::Event& event);
  void on_event_without_domid(const std::string& special);
  void count_operation(std::uint64_t& counter);
  [[nodiscard]] Guest* find_guest(std::uint32_t domid);
  std::uint64_t random_below(std::uint64_t n) { return random_() % n; }

  fakexen::Machine& machine_;
  SharedState& shared_;
  std::mt19937_64 random_;
  std::size_t first_index_;
  bool stock_compatible_;
  std::vector<Guest> guests_;
  std::uint64_t handle_counter_ = 0;
  std::unique_ptr<Link> link_;
  // Tokens of the toolstack's watches whose initial event has arrived.
  std::vector<std::string> initial_events_;
  RequestTracker tracker_;
  Counts counts_;
};

}  // namespace vxs::test::preserved
