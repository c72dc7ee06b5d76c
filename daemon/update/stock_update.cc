#include "daemon/update/stock_update.hh"

#include <fmt/format.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>

#include "daemon/host/logging/log.hh"
#include "daemon/host/process/daemon_form.hh"
#include "daemon/host/process/file_lock.hh"
#include "daemon/host/process/instance.hh"
#include "daemon/host/version.hh"
#include "daemon/server/live_update_words.hh"
#include "daemon/supervisor/message.hh"
#include "daemon/update/give_back.hh"
#include "daemon/update/slot_stream.hh"
#include "daemon/update/take_over.hh"
#include "daemon/update/update_note.hh"
#include "daemon/xen/xen_hypervisor.hh"
#include "store/crash_point.hh"

namespace vxs::daemon {

using process::start_error;
using process::StartResult;
using store::migration::LiveConnection;

namespace {

/// Returns the error for a binary that cannot load the state stream. -F does not override this
/// check: it only concerns transactions, and the host would be left without a store.
std::string no_successor() {
  const std::string names = swap::installed_daemons();
  return fmt::format(
      "The file is not a xenstored binary that can take over: all connections and the contents of "
      "the store would be lost. oxenstored and wrapper scripts are not supported. Specify the C "
      "xenstored binary itself{}{}.",
      names.empty() ? "" : ", matching the running Xen version: ", names);
}

}  // namespace

tl::expected<void, std::string> StockUpdate::begin(const UpdateOrder& order,
                                                   process::Descriptor binary) {
  if (!swap::takes_over(binary.get())) return tl::unexpected(no_successor());
  if (world_.hypervisor == nullptr) {
    return tl::make_unexpected(
        "The daemon is running without Xen, which C xenstored requires: all connections and the "
        "contents of the store would be lost.");
  }
  if (order.version == 2U && !swap::reads_version_2(binary.get()))
    return tl::make_unexpected(kVersionNotSupported);
  struct stat status {};
  if (::fstat(binary.get(), &status) != 0) return tl::make_unexpected("File not accessible.");
  if (auto may = world_.may_update(); !may) return may;
  // The transaction may belong to another process, because the dom0 kernel multiplexes all its
  // clients over one ring.
  const Connection* requester = world_.server.find_connection(order.connection);
  if (!order.force && requester != nullptr && !requester->branches.empty()) {
    return tl::make_unexpected(
        "This connection has an open transaction, which cannot finish while the update is pending. "
        "Try again.");
  }
  order_ = order;
  identity_ = supervisor::identity_of(status);
  begun_us_ = world_.server.clock().monotonic_us();
  world_.server.admission().hold_starts(true);
  VXS_CRASH_POINT("swap-begun");
  return {};
}

void StockUpdate::cancel() {
  order_.reset();
  world_.server.admission().hold_starts(false);
}

/// The wording matches C xenstored.
std::string StockUpdate::long_transactions() const {
  const std::int64_t now = world_.server.clock().monotonic_us();
  std::string text;
  for (const auto& [connection, since] : world_.server.open_transactions()) {
    const std::int64_t seconds = (now - since) / 1'000'000;
    if (seconds < order_->timeout_s) continue;
    if (text.empty()) text = "Domains with long running transactions:";
    text += fmt::format("\nDomain {}: {} s", connection->caller().domid, seconds);
  }
  return text.empty() ? "Overlapping transactions" : text;
}

bool StockUpdate::pass() {
  const auto over = transactions_are_over();
  if (over && !*over) return true;
  const std::string refusal = over ? go() : over.error();
  cancel();
  world_.server.live_update().finish(refusal);
  return false;
}

tl::expected<bool, std::string> StockUpdate::transactions_are_over() const {
  const auto open = world_.server.open_transactions();
  const std::int64_t now = world_.server.clock().monotonic_us();
  const std::int64_t timeout_us = std::int64_t{order_->timeout_s} * 1'000'000;
  const bool all_are_long = std::all_of(
      open.begin(), open.end(), [&](const auto& one) { return now - one.second >= timeout_us; });
  if (!open.empty() && !(order_->force && all_are_long)) {
    if (now < begun_us_ + timeout_us) return false;
    if (!order_->force) return tl::unexpected(long_transactions());
  }
  return true;
}

/// Until the daemon is quiesced, the handover can be rejected without side effects.
std::string StockUpdate::go() {
  struct stat status {};
  if (::stat(order_->file.c_str(), &status) != 0 || supervisor::identity_of(status) != identity_) {
    return "The file has changed since it was validated. Try again.";
  }
  if (const auto checked = check_no_half_made_domain(); !checked) return checked.error();
  // The event channel ports stay bound only while a descriptor for their handle remains open.
  if (world_.hypervisor != nullptr)
    world_.supervisor.keep(kEventsName, world_.hypervisor->event_fd());
  const auto numbers = world_.supervisor.hold();
  if (!numbers) {
    world_.supervisor.go_on();  // The supervisor may still process the HOLD.
    return numbers.error().text;
  }
  VXS_CRASH_POINT("swap-held");
  auto done = world_.come_to_rest();
  VXS_CRASH_POINT("swap-quiesced");
  if (done) done = check_no_half_made_domain();
  if (done) done = write(*numbers).map_error([](const auto& error) { return error.text; });
  if (done) {
    spdlog::info("live update: exiting; the supervisor will execute {}", order_->file);
    // Release the locks explicitly. C xenstored exits if it cannot lock the pid file, and the
    // service manager may hold copies of the locked descriptors for a little longer.
    for (const char* lock : {process::kStateLock, process::kJournalLock, process::kPidFileLock,
                             process::kSocketLock}) {
      process::FileLock::release(world_.supervisor.kept(lock));
    }
    end(EXIT_SUCCESS);
  }
  spdlog::error("live update: {}; restarting the daemon", done.error());
  if (!world_.supervisor.await_supervisor()) {
    world_.supervisor.managed()
        ? spdlog::error(
              "live update: the supervisor has exited; the service manager will restart both "
              "processes")
        : spdlog::critical("live update: cannot restart the daemon: no supervisor is running");
  }
  end(EXIT_FAILURE);
}

StartResult<void> StockUpdate::write(const std::map<std::string, int>& numbers) {
  supervisor::HandOver order{
      .file = order_->file,
      .identity = identity_,
      .arguments = swap::stock_command(world_.config, !process::supervisor_in_daemon_form(),
                                       order_->file, order_->command_line),
      .descriptors = {},
      .renames = {}};
  const auto pass_on = [&](const std::string& name) {
    const auto found = numbers.find(name);
    if (found == numbers.end()) return -1;
    order.descriptors.push_back(name);
    return found->second;
  };
  const auto listener = std::find_if(numbers.begin(), numbers.end(), [](const auto& one) {
    return one.first.starts_with(supervisor::kListenPrefix);
  });
  // A daemon that reads version 1 streams offers no features to guests, and no C xenstored offers
  // reconnection.
  const std::uint32_t features = order_->version == 2U ? kOfferedFeatures & ~kFeatureReconnect : 0;
  swap::Estate estate{
      .config = world_.config,
      .env = world_.env,
      .tree = world_.server.head().tree(),
      .system = world_.server.domains().state(),
      .connections = {},
      .descriptors = {.socket_fd = listener == numbers.end() ? -1 : pass_on(listener->first)},
      .version = order_->version == 2U ? protocol::migration::Version::k2
                                       : protocol::migration::Version::k1,
      .features = features};
  if (world_.hypervisor != nullptr) estate.descriptors.event_fd = pass_on(kEventsName);
  if (world_.rings != nullptr) estate.connections = world_.rings->hand_over(features);
  VXS_CRASH_POINT("swap-rings-released");
  for (const SessionSlot* slot : world_.sessions.open_slots()) {
    if (slot->kind() == SessionKind::kRing) {
      if (auto live = waiting_ring(*slot)) estate.connections.push_back(std::move(*live));
      continue;
    }
    if (swap::owes_long_reply(*slot)) {
      spdlog::warn(
          "live update: disconnecting pid {}: its unread large directory reply cannot be "
          "transferred",
          slot->peer().pid);
      continue;
    }
    LiveConnection live = swap::read_slot(*slot);
    live.fd = pass_on(supervisor::client_name(slot->descriptor()));
    if (live.fd >= 0) estate.connections.push_back(std::move(live));
  }
  for (LiveConnection& one : estate.connections) {
    const auto& request = world_.server.live_update().parked();
    if (one.id == order_->connection && request) swap::answer_ok(*request, one);
  }
  const auto exported = swap::write_stream(estate);
  if (!exported) return tl::unexpected(exported.error());
  for (const auto& loss : exported->losses) {
    spdlog::warn("live update: not transferred: {}", store::migration::describe(loss));
  }
  spdlog::info(
      "live update: wrote {} (nodes: {}, connections: {}, watches: {}, not transferred: {})",
      swap::stream_path(), exported->nodes, exported->connections, exported->watches,
      exported->losses.size());
  auto renaming =
      swap::prepare_end(world_.env, world_.config.journal_dir,
                        world_.meta(world_.server.journal().last_seq() + 1), world_.empty_tree());
  if (!renaming) return tl::unexpected(renaming.error());
  order.renames.push_back(std::move(*renaming));
  VXS_CRASH_POINT("swap-end-prepared");
  tell_next();
  VXS_CRASH_POINT("swap-marker-stored");
  auto handed_over = world_.supervisor.hand_over(order);
  // Remove the staged checkpoint, or the next start would conclude that the daemon crashed while
  // writing it.
  if (!handed_over) (void)world_.env.remove_file(order.renames.back().first);
  return handed_over;
}

tl::expected<void, std::string> StockUpdate::check_no_half_made_domain() const {
  for (const auto& [owner, account] : world_.server.accounts().all()) {
    const Domain* domain = world_.server.domains().find(owner.domid);
    if (domain == nullptr || domain->introduced || domain->incarnation != owner.incarnation ||
        account->level(config::Quota::kNodes).now == 0) {
      continue;
    }
    return tl::unexpected(
        fmt::format("Domain {} owns nodes but has not been introduced, which would make C "
                    "xenstored abort. Try again when the domain is running.",
                    owner.domid));
  }
  return {};
}

std::optional<LiveConnection> StockUpdate::waiting_ring(const SessionSlot& slot) const {
  const DomId domid = slot.peer().domid;
  const Domain* domain = world_.server.domains().find(domid);
  const Connection* connection = world_.server.find_connection(slot.connection());
  if (world_.hypervisor == nullptr || domain == nullptr || connection == nullptr ||
      !connection->unattached) {
    return std::nullopt;
  }
  LiveConnection live = swap::read_slot(slot);
  live.ring = domid;
  const auto port = world_.hypervisor->bind_interdomain(domid, domain->remote_port);
  live.local_port = port.value_or(0);
  return live;
}

/// Stores an error reply in case the supervisor cannot execute the new binary. The supervisor then
/// restarts vxenstored, which executes the pending `-s` request again and sends this reply.
void StockUpdate::tell_next() {
  UpdateNote note;
  note.stage = UpdateNote::Stage::kFailed;
  note.connection = order_->connection;
  note.ordinal = order_->ordinal;
  note.version = kVersion;
  note.text = "Error activating new binary.";
  note_ = note.write();
  if (note_) world_.supervisor.keep(kUpdateName, note_.get());
}

/// Exits without running destructors, because the ports and connections must stay open for the next
/// daemon.
void StockUpdate::end(int status) {
  logging::stop();
  ::_exit(status);
}

}  // namespace vxs::daemon
