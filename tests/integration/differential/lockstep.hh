// Executes each step on two daemons, the reference and the subject (the daemon under test), and
// compares their replies and watch events. Not thread-safe.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tests/integration/differential/step.hh"
#include "tests/integration/differential/step_filter.hh"
#include "tests/support/fake_machine.hh"
#include "tests/support/frame_client.hh"

namespace vxs::differential {

// A running daemon. The destructor terminates it.
class Server {
 public:
  virtual ~Server() = default;
  [[nodiscard]] virtual std::string socket_path() const = 0;
  // Returns the daemon's output, for diagnosing crashes.
  [[nodiscard]] virtual std::string output() const = 0;
  // Returns the fake machine that hosts the guests, or null in a socket-only run.
  [[nodiscard]] virtual support::FakeMachine* machine() { return nullptr; }
};
using StartServer = std::function<std::unique_ptr<Server>()>;

// The result of one step on one daemon. Values that may differ between correct implementations
// (transaction IDs and generation numbers) are normalised.
struct Observation {
  support::Frame reply;  // req_id and tx_id are set to 0.
  // How the reply's generation compares with the previous one for the same path: "first", "same" or
  // "new". Empty if there is no generation to compare.
  std::string generation;
  // A domain was destroyed or released since the previous generation was read, which may have
  // removed permission entries (C16).
  bool domain_destroyed_since_last_read = false;
  // The step refers to a domain that was shut down and resumed with no RESUME request since (F13).
  bool resumed_without_request = false;
  // The watch events received by each client, in order.
  std::array<std::vector<support::Event>, kClients> events;
  // If two domains were destroyed together, the absolute paths of the guests' events whose parent
  // node was removed as well (F9).
  std::set<std::string> paths_without_parent;
  // The clients that are connected after the step.
  std::array<bool, kClients> reachable{};
  size_t events_before_reply = 0;  // Number of events that the requester received before its reply.
  // An error message if the daemon closed the connection, violated the protocol or timed out.
  std::string failure;
};

// One daemon and its clients. Methods throw WireError if the daemon misbehaves.
class Side {
 public:
  explicit Side(const StartServer& start);

  // Sends the first request of `step`, or performs its hypervisor operation.
  void send(const Step& step);
  // Receives the reply. For kListAll, also requests and concatenates the remaining parts.
  void receive(const Step& step, Observation& observation);
  // Collects pending events in two phases: drain_send() sends a request with no side effects on
  // each connection, and drain_receive() gathers the events that precede its reply.
  void drain_send();
  void drain_receive(Observation& observation);
  void find_paths_without_parent(Observation& observation);

  // Executes an extra request using the client and transaction of `step`, and discards the reply
  // and all events.
  void execute_unobserved(const Step& step, uint32_t type, const std::string& payload);

  [[nodiscard]] std::string output() const { return server_->output(); }

  [[nodiscard]] GuestState guest_state();

 private:
  // Performs a hypervisor operation, then waits until the daemon has unmapped destroyed domains and
  // handled VIRQ_DOM_EXC.
  void run_machine_step(const Step& step);
  void settle(const std::vector<uint32_t>& destroyed);
  [[nodiscard]] uint32_t transaction_id(const Step& step) const;
  void receive_burst(const Step& step, Observation& observation);
  void receive_list(const Step& step, Observation& observation);
  void normalise_generation(const Step& step, Observation& observation);
  void record_transaction_id(const Step& step, Observation& observation);
  void reset_guest_ring(const Step& step);

  std::unique_ptr<Server> server_;
  std::vector<std::unique_ptr<support::FrameClient>> clients_;  // Null if the guest does not exist.
  std::array<bool, kClients>
      drain_requested_{};  // The clients that drain_send() sent a request on.
  std::array<std::array<uint32_t, kSlots>, kClients> transaction_ids_{};
  struct GenerationSample {
    std::string generation;
    std::size_t destroy_count;
  };
  std::map<std::string, GenerationSample, std::less<>>
      last_generations_;  // The last generation read for each path.
  std::array<bool, kClients> resumed_without_request_{};
  std::size_t destroy_count_ = 0;  // Number of destroy steps and successful RELEASE requests.
};

// A step on which the reference and the subject disagree, with both observations.
struct Difference {
  Step step;
  Observation reference;
  Observation subject;
  // Returns a short summary, used to recognise the same difference while shrinking a run.
  [[nodiscard]] std::string signature() const;
  // Returns a full, human-readable description.
  [[nodiscard]] std::string text() const;
};

class Lockstep {
 public:
  Lockstep(const StartServer& reference, const StartServer& subject);

  // Executes `step` on both daemons. Returns nullopt if the observations agree.
  std::optional<Difference> run(const Step& step);

  // Returns the reference's observation of the last step.
  [[nodiscard]] const Observation& last_observation() const { return last_observation_; }

  // Returns the guest state on the reference side.
  [[nodiscard]] GuestState guest_state() { return reference_.guest_state(); }

  [[nodiscard]] Side& reference() { return reference_; }
  [[nodiscard]] Side& subject() { return subject_; }

 private:
  Side reference_;
  Side subject_;
  Observation last_observation_;
};

// Returns true if the replies are equivalent. DIRECTORY_PART replies may be split at different
// points, because the split depends on the length of the generation number (B6).
bool replies_agree(const Step& step, const Observation& a, const Observation& b);
// Returns true if the events and their order match. For a burst, duplicates are ignored (D14).
bool events_agree(const Step& step, const Observation& a, const Observation& b);
// Returns `events` with only the first occurrence of each event (D14).
std::vector<support::Event> deduplicate(const std::vector<support::Event>& events);

std::string format_reply(const Observation& observation);

}  // namespace vxs::differential
