// One run of the daemon inside the fuzzer's process: the real server, transports, sessions and
// journal, on a simulated Xen, disk and clock. It stands in for daemon/app.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "daemon/recovery/recovery.hh"
#include "daemon/server/server.hh"
#include "daemon/transport/ring_server.hh"
#include "daemon/transport/socket_server.hh"
#include "tests/support/daemon/memory_hypervisor.hh"
#include "tests/support/store/fault_env.hh"

namespace vxs::fuzz {

inline constexpr std::uint64_t kJournalBudget = 16U << 20;

/// Everything that outlives a daemon process.
struct Machine final : daemon::Clock {
  std::int64_t wall_us() override { return now_us; }
  std::int64_t monotonic_us() override { return now_us; }

  std::int64_t now_us = 1'000'000;
  test::MemoryHypervisor xen;
  store::test::FaultEnv disk;
  std::uint64_t journal_bytes = 0;  ///< the size that the journal reports
  std::uint64_t start_count = 0;
  config::QuotaSettings configured_quotas;
  /// Hashes of the tree and the system state that the next start must recover, if they are known.
  std::optional<std::uint64_t> tree_hash;
  std::optional<std::uint64_t> system_hash;
  // The descriptors that the supervisor holds.
  Descriptor session_area;
  std::map<std::uint64_t, Descriptor> sockets;
};

/// Watches the daemon. Any method may throw, to simulate a crash.
class Probe : public daemon::Observer {
 public:
  /// Returns false to make the journal reject the record with EIO.
  virtual bool before_record(const store::Record& record) = 0;
  virtual void after_record(const store::Record& record) = 0;
  virtual void after_domain_scan() = 0;
};

/// To simulate a crash, stop using the object, but destroy it only after the last of its
/// successors.
class DaemonProcess {
 public:
  /// The arguments must outlive this object.
  DaemonProcess(Machine& machine, Probe& probe) : machine_(machine), probe_(probe) {}

  /// Recovers the state, the domains and the connections.
  void start(daemon::ServerOptions options);
  /// Runs one iteration of the event loop. Returns whether the next one has work to do.
  bool iterate();
  /// Returns the connection's ID.
  ConnectionId accept(Descriptor socket);
  void write_checkpoint() { write_checkpoint(domains_.state(), {}); }
  /// Corrupts the checkpoint that write_checkpoint() has just written.
  void damage_checkpoint(std::size_t position);
  /// Changes a quota in the configuration, and reloads it.
  void configure(config::Quota quota, std::uint32_t value);
  /// Updates the ring's session, as the traffic that led to these indices would have done.
  void set_ring_indices(ConnectionId id, std::uint32_t requests, std::uint32_t replies);
  /// Shuts down together with the supervisor, which closes all sockets and event channels.
  /// With `loses_journal`, the next start finds only the tree, as if it came from the history.
  void stop(bool loses_journal);

  [[nodiscard]] daemon::Server& server() { return *server_; }
  [[nodiscard]] daemon::RingServer& rings() { return *rings_; }

 private:
  void open_sessions();
  void open_journal();
  void write_checkpoint(const store::SystemState& state, std::string rings);
  void run_timers();
  void flush();

  Machine& machine_;
  Probe& probe_;
  std::int64_t last_tick_us_ = machine_.now_us;
  bool is_rebasing_ = false;
  Descriptor listener_{::eventfd(0, 0)};  ///< never readable
  store::PermTable perms_;
  store::TreeStats stats_;
  daemon::RecoveredState recovered_;
  daemon::Domains domains_{0, machine_.configured_quotas};
  daemon::EventLoop loop_;
  std::unique_ptr<daemon::Sessions> sessions_;
  std::optional<daemon::RingServer> rings_;
  std::optional<daemon::Server> server_;
  std::optional<daemon::SocketServer> sockets_;
};

}  // namespace vxs::fuzz
