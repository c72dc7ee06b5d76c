// A soak test client. Generates random requests on one connection according to its profile, checks
// every reply and watch event, and checks that the daemon does not close the connection.
#pragma once

#include <memory>
#include <optional>
#include <random>
#include <string>

#include "tests/crash/kept/board.hh"
#include "tests/crash/kept/conversation.hh"
#include "tests/crash/kept/link.hh"
#include "tests/crash/kept/own_tree.hh"
#include "tests/crash/kept/pair_work.hh"
#include "tests/crash/kept/pauses.hh"
#include "tests/crash/kept/watching.hh"

namespace vxs::test::kept {

enum class Manner : std::uint8_t {
  kBusy,     // Always has several requests in flight.
  kCalm,     // Sends one request at a time, with pauses.
  kVisitor,  // Disconnects and reconnects frequently.
  kSlow,     // Requests a lot of data and delays reading the replies.
  kHalting,  // Pauses in the middle of requests.
};

struct ClientSetting {
  std::size_t number = 0;
  Manner manner = Manner::kBusy;
  bool numbered = true;      // If false, every request has req_id 0.
  bool depths = true;        // The daemon supports the depth argument of WATCH.
  bool lone_starts = false;  // Send nothing after a TRANSACTION_START until its reply arrives.
  bool kept = true;          // A closed connection is a violation.
  bool guest = false;        // The client uses a ring, and its domain may be destroyed.
  bool reconnects = true;    // A guest may also reconnect its ring (A20).
  std::uint64_t seed = 1;
  std::string root_perms;
};

class Client {
 public:
  // Dumps a subtree over a separate connection. Returns nullopt if the daemon is unavailable.
  using Dump = std::function<std::optional<StoreDump>(const std::string& root)>;

  /// `shared` and `pauses` must outlive the client.
  Client(ClientSetting setting, Board& board, Pauses& pauses, Connect connect, Dump dump);

  [[nodiscard]] std::size_t number() const { return setting_.number; }
  [[nodiscard]] bool is_guest() const { return setting_.guest; }
  [[nodiscard]] const OwnTree& tree() const { return tree_; }

  // Receives replies, generates requests and sends them, without blocking. Throws Violation.
  void step(Time now);
  // Returns -1 if the client is not connected.
  [[nodiscard]] int fd() const { return link_ ? link_->fd() : -1; }
  // Entries for poll(). The descriptor is -1 if the client is not waiting in that direction.
  [[nodiscard]] pollfd for_input(Time now) const;
  [[nodiscard]] pollfd for_output(Time now) const;
  // Time at which step() must be called even if no descriptor is ready.
  [[nodiscard]] Time due() const { return due_; }

  // Returns an error message if a reply or event is overdue, otherwise "". Time before `from` does
  // not count.
  [[nodiscard]] std::string late(Time from, Time now) const;
  // True if the client has been waiting for a reply since before `time`.
  [[nodiscard]] bool waits_since(Time time) const {
    return talk_ && talk_->waiting_since().value_or(Time::max()) < time;
  }
  // Records a kill of the daemon in the transcript.
  void killed(Time now);

  // While quiescing, the client ends its open transactions and generates no new load, but stays
  // connected.
  void set_quiet(bool quiet);
  [[nodiscard]] bool is_quiet() const;

  [[nodiscard]] std::string name() const;
  [[nodiscard]] std::string history() const;

  struct Counts {
    std::uint64_t answers = 0, events = 0, visits = 0, lost = 0;
    std::uint64_t deaths = 0;
    OwnTree::Counts tree;
    PairWork::Counts pair;
    Watching::Counts watches;
    Counts& operator+=(const Counts& other);
  };
  [[nodiscard]] Counts counts() const;
  [[nodiscard]] std::size_t watches() const { return watching_.count(); }

 private:
  void connect(Time now);
  void disconnect(Time now);
  void lost(Time now);
  void receive(Time now);
  void send(Time now);
  void plan(Time now);
  void ask_one(Time now);
  void ask_in_transaction(Time now);
  void read_late(Time now);
  void end_what_is_open(Time now);
  void ping();
  void begin_to_leave();
  void leave(Time now);
  void set_due(Time now);
  [[nodiscard]] std::size_t most_unanswered() const;
  [[nodiscard]] bool may_leave() const;
  Time in(std::uint64_t shortest_us, std::uint64_t longest_us, Time now);
  std::uint64_t below(std::uint64_t n) { return random_() % n; }

  ClientSetting setting_;
  Board& board_;
  Pauses& pauses_;
  Connect connect_;
  Dump dump_;
  std::mt19937_64 random_;
  OwnTree tree_;
  PairWork pair_;
  Watching watching_;
  std::unique_ptr<Link> link_;
  std::optional<Conversation> talk_;
  std::string past_;  // Transcript of the previous connection, for failure reports.
  bool quiet_ = false, leaving_ = false, abandons_ = false;
  bool dies_ = false;  // The coming disconnect destroys the domain.
  bool dead_ = false;  // The guest has no domain yet, or its domain was destroyed.
  // Number of kills before the daemon that accepted this connection.
  std::uint64_t kills_survived_ = 0;
  std::size_t transaction_left_ = 0;  // Operations left in the current transaction.
  Time connect_at_{}, leave_at_{}, next_ask_{}, deaf_until_{}, due_{}, end_transaction_at_{};
  Counts counts_;
};

}  // namespace vxs::test::kept
