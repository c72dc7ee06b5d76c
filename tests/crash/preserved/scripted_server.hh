// A minimal in-process Xenstore server that injects one kind of fault. Used to test the soak's
// checkers.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tests/crash/model.hh"
#include "tests/crash/preserved/link.hh"
#include "tests/crash/preserved/scripted_ring.hh"

namespace vxs::test::preserved {

enum class Fault : std::uint8_t {
  kNone,
  // Faults that the checkers must detect.
  kLoseReply,
  kDuplicateReply,
  kSwapReplies,
  kWrongRequestId,
  kLoseByte,
  kHang,   // Stop serving one client.
  kClose,  // Close one connection.
  kDropInitialEvent,
  kDropEvent,
  kSpuriousEvent,        // Send an event for a watch that was never registered.
  kLoseWrite,            // Acknowledge a write without applying it.
  kStaleCounter,         // Return the previous value of a counter.
  kDirtyRead,            // Expose a transaction's writes before it commits.
  kPartialCommit,        // Apply half of a commit to a private subtree.
  kPartialPairCommit,    // Apply half of a commit to a counter pair.
  kCommitDespiteEagain,  // Apply a commit but return EAGAIN.
  kNoConflicts,          // Let two commits write the same counter value.
  kRepeatCommit,         // Apply a commit again later.
  kLoseWatches,          // Drop watches on a kill.
  kLoseWatchDepths,      // Drop watch depths on a kill.
  kLoseTransactions,     // Drop open transactions on a kill.
  // Faults that affect guests.
  kNoNotification,  // Stop notifying a guest of new data in its ring.
  kDisableRing,     // Disable a ring for no reason.
  kBadIndices,      // Corrupt a ring's indices.
  kKeepNodes,       // Keep the nodes of a dead domain.
  kKeepDomain,      // Miss the death of a domain.
  kKeepPage,        // Keep a dead domain's page mapped.
  kNoIntroduceEvent,
  kNoReleaseEvent,
  kIgnoreReconnect,
  kKeepWatches,  // Keep watches across a ring reset.
  kKeepInput,    // Keep partial input across a ring reset.
  // Permitted behaviour that the checkers must accept.
  kDuplicateEvents,
  kDoomTransactions,  // Doom open transactions on a kill.
};

class ScriptedServer {
 public:
  // Injects `fault` at one in every `period` opportunities.
  ScriptedServer(Fault fault, std::uint64_t period);
  ~ScriptedServer();
  ScriptedServer(const ScriptedServer&) = delete;
  ScriptedServer& operator=(const ScriptedServer&) = delete;

  // Allows the domains of `machine` to be introduced.
  void serve_guests(fakexen::Machine& machine);

  // Starts injecting the fault. The server behaves correctly until then.
  void enable_fault() { fault_enabled_ = true; }
  // Returns the client end of a new connection.
  std::unique_ptr<Link> connect();
  // Processes all requests received so far.
  void serve();
  // Simulates a kill and a restart. If `close_sockets`, connections are not preserved and their
  // unprocessed requests are lost.
  void kill(bool close_sockets);

  // Returns the nodes of a subtree.
  [[nodiscard]] StoreDump dump(const std::string& root) const;
  [[nodiscard]] std::uint64_t faults_injected() const { return faults_injected_; }

 private:
  struct Watch {
    std::string path;
    std::optional<std::uint32_t> depth;
  };
  struct Transaction {
    Model view;
    std::vector<ModelRequest> changes;
    std::map<std::string, std::string> reads;
    bool doomed = false;
  };
  struct Peer {
    int fd = -1;
    std::unique_ptr<ScriptedRing> ring;  // Null for a socket client.
    bool skip_notify = false;            // Set by Fault::kNoNotification.
    bool death_ignored = false;          // Set by Fault::kKeepDomain.
    bool hung = false;
    std::string in, out, held_reply;
    std::map<std::string, Watch> watches;  // Keyed by token.
    std::map<std::uint32_t, Transaction> transactions;
    std::uint32_t next_tx = 1;
  };
  bool should_inject(Fault fault);
  void serve(Peer& peer);
  void handle(Peer& peer, const support::Frame& frame);
  std::string execute(Peer& peer, const support::Frame& frame, support::Frame& reply);
  std::string read(Peer& peer, const support::Frame& frame, support::Frame& reply);
  std::string modify(Peer& peer, const support::Frame& frame);
  std::string end_transaction(Peer& peer, const support::Frame& frame);
  std::string watch(Peer& peer, const support::Frame& frame);
  std::string unwatch(Peer& peer, const support::Frame& frame);
  std::string introduce(const support::Frame& frame);
  std::string release(const support::Frame& frame);
  [[nodiscard]] Peer* find_guest(std::uint32_t domid);
  void poll_guests();
  void reset_ring(Peer& peer);
  void remove_domain(Peer& peer);
  void fire_special(const std::string& name, std::uint32_t domid);
  void apply(const ModelRequest& request, std::uint32_t creator);
  void fire(const std::string& path);
  static void queue_event(Peer& peer, const std::string& path, const std::string& token);
  void queue_reply(Peer& peer, support::Frame reply);
  static void close(Peer& peer);

  Fault fault_;
  bool fault_enabled_ = false;
  std::uint64_t period_, opportunities_ = 0, faults_injected_ = 0;
  Model store_;
  fakexen::Machine* machine_ = nullptr;
  int evtchn_fd_ = -1;
  std::uint32_t evtchn_handle_ = 0;  // Handle of the event channel device.
  std::vector<std::unique_ptr<Peer>> peers_, new_peers_;
  std::vector<ModelRequest> repeated_commit_;  // The commit to repeat for Fault::kRepeatCommit.
  std::string new_watch_token_;                // Token of the watch that the current request added.
};

}  // namespace vxs::test::preserved
