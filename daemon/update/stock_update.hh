// CONTROL live-update to a C daemon, step by step: waits for transactions, lets everything come to
// rest, writes the stream, and ends for the supervisor to become the other program
// (daemon/update/).
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "daemon/host/config/config.hh"
#include "daemon/host/process/descriptor.hh"
#include "daemon/server/live_update.hh"
#include "daemon/server/server.hh"
#include "daemon/supervisor/client.hh"
#include "daemon/transport/ring_server.hh"
#include "daemon/transport/sessions.hh"
#include "daemon/xen/hypervisor.hh"
#include "store/env.hh"
#include "store/journal/checkpoint.hh"

namespace vxs::daemon {

/// The requester's `-s` is parked meanwhile. LiveUpdate::finish() answers it if this process goes
/// on; else the stream carries the reply. One thread, the loop's.
class StockUpdate {
 public:
  struct World {
    const config::Config& config;
    store::Env& env;
    Server& server;
    Sessions& sessions;
    supervisor::Client& supervisor;
    Hypervisor* hypervisor = nullptr;  ///< with rings, or neither
    RingServer* rings = nullptr;
    /// Error: why there can be no update now.
    std::function<tl::expected<void, std::string>()> may_update;
    /// Answers every request that was read, and waits until the answers are safe. Nothing is read
    /// afterwards.
    std::function<tl::expected<void, std::string>()> come_to_rest;
    /// Of a checkpoint at this Seq.
    std::function<store::CheckpointMeta(Seq)> meta;
    /// An empty store.
    std::function<store::Tree()> empty_tree;
  };
  explicit StockUpdate(World world) : world_(std::move(world)) {}

  /// Begins the update; pass() goes on with it. `binary` is order.file, open for reading and
  /// close-on-exec. Error: why the update was refused; nothing has changed.
  [[nodiscard]] tl::expected<void, std::string> begin(const UpdateOrder& order,
                                                      process::Descriptor binary);
  /// The requester gave it up, or is gone. Transactions may begin again, and no finish() follows.
  void cancel();
  /// At the end of each pass of the loop while the update is under way, all outboxes being flushed.
  /// False: it failed, and finish() was called. Once everything has come to rest this process ends:
  /// the supervisor becomes the other program, or starts this one again if it was not told to.
  [[nodiscard]] bool pass();

 private:
  /// False while open transactions are waited for. Error: they did not end in time.
  [[nodiscard]] tl::expected<bool, std::string> transactions_are_over() const;
  /// Hands over and ends the process. Returns only if that is refused, with the reason.
  [[nodiscard]] std::string go();
  [[nodiscard]] process::StartResult<void> write(const std::map<std::string, int>& numbers);
  /// Fails while a toolstack is making a domain. xenstored 4.17 does not survive its own updates
  /// then either.
  [[nodiscard]] tl::expected<void, std::string> check_no_half_made_domain() const;
  /// Of a ring that could not be attached since the last restart: the C daemon serves it if it can,
  /// and else keeps the domain in mind, to tell of its death. Nothing: it is no such ring's.
  [[nodiscard]] std::optional<store::migration::LiveConnection> waiting_ring(
      const SessionSlot& slot) const;
  [[nodiscard]] std::string long_transactions() const;
  void tell_next();
  [[noreturn]] static void end(int status);

  World world_;
  std::optional<UpdateOrder> order_;
  std::string identity_;  ///< of the order's file when it was examined
  std::int64_t begun_us_ = 0;
  process::Descriptor note_;
};

}  // namespace vxs::daemon
