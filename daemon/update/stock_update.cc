#include "daemon/update/stock_update.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <utility>

#include "daemon/logging/log.hh"
#include "daemon/logging/spdlog.hh"
#include "daemon/process/daemonize.hh"
#include "daemon/process/file_lock.hh"
#include "daemon/process/instance.hh"
#include "daemon/server/execution/live_update_messages.hh"
#include "daemon/supervisor/protocol/message.hh"
#include "daemon/update/handover_to_stock.hh"
#include "daemon/update/inherited_files.hh"
#include "daemon/update/slot_stream.hh"
#include "daemon/update/stock_quotas.hh"
#include "daemon/update/update_marker.hh"
#include "daemon/xen/xen_hypervisor.hh"
#include "store/base/crash_point.hh"
#include "store/base/result.hh"
#include "store/base/version.hh"

namespace vxs::daemon {

using store::migration::LiveConnection;

namespace {

/// Returns the error for a binary that cannot load the state stream. `live-update -F` does not
/// override this check, because the host would be left without a store. That option only stops the
/// update from waiting for open transactions.
std::string unsupported_binary_error() {
  const std::string names = fmt::format("{}", fmt::join(swap::installed_daemons("*"), ", "));
  return fmt::format(
      "The file is not a xenstored binary that can take over: all connections and the contents of "
      "the store would be lost. oxenstored and wrapper scripts are not supported. Specify the C "
      "xenstored binary itself{}{}.",
      names.empty() ? "" : ", matching the running Xen version: ", names);
}

}  // namespace

Result<void> StockUpdate::begin(const UpdateRequest& request, Descriptor binary) {
  if (!swap::accepts_state_stream(binary.get())) return rejected(unsupported_binary_error());
  if (deps_.hypervisor == nullptr) {
    return rejected(
        "The daemon is running without Xen, which C xenstored requires: all connections and the "
        "contents of the store would be lost.");
  }
  const std::uint32_t newest_version = swap::supports_stream_v2(binary.get()) ? 2 : 1;
  const std::uint32_t stream_version = request.version.value_or(newest_version);
  if (stream_version > newest_version) return rejected(kVersionNotSupported);
  struct stat status {};
  if (::fstat(binary.get(), &status) != 0) return rejected("File not accessible.");
  VXS_TRY(deps_.check_update_allowed());
  // Reject the request if its connection has an open transaction. The transaction may belong to
  // another process, because the dom0 kernel multiplexes all its clients over one ring.
  const Connection* requester = deps_.server.find_connection(request.connection);
  if (!request.force && requester != nullptr && !requester->branches.empty()) {
    return rejected(
        "This connection has an open transaction, which cannot finish while the update is pending. "
        "Try again.");
  }
  request_ = request;
  request_->version = stream_version;
  // Version 1 cannot store features.
  features_ = stream_version == 2 ? swap::stock_features(binary.get()) : 0;
  identity_ = supervisor::file_identity(status);
  awaits_history_ = true;
  VXS_CRASH_POINT("swap-begun");
  return {};
}

void StockUpdate::cancel() {
  request_.reset();
  deps_.server.admission().hold_transaction_starts(false);
}

/// Returns the error reply for transactions that did not finish in time. The wording matches that
/// of C xenstored.
std::string StockUpdate::format_long_transactions() const {
  const std::int64_t now = deps_.server.clock().monotonic_us();
  std::string text;
  for (const auto& [connection, since] : deps_.server.open_transactions()) {
    const std::int64_t seconds = (now - since) / 1'000'000;
    if (seconds < request_->timeout_s) continue;
    if (text.empty()) text = "Domains with long running transactions:";
    text += fmt::format("\nDomain {}: {} s", connection->caller().domid, seconds);
  }
  return text.empty() ? "Overlapping transactions" : text;
}

bool StockUpdate::step() {
  if (awaits_history_) {
    if (!deps_.catch_up_history()) return true;
    awaits_history_ = false;
    started_us_ = deps_.server.clock().monotonic_us();
    deps_.server.admission().hold_transaction_starts(true);
    spdlog::info("live update: holding back new transactions");
  }
  const auto finished = transactions_finished();
  if (finished && (!*finished || deps_.server.has_more_work())) return true;
  const std::string error_text = finished ? hand_over() : finished.error().text();
  cancel();
  deps_.server.live_update().finish(error_text);
  return false;
}

Result<bool> StockUpdate::transactions_finished() const {
  const auto transactions = deps_.server.open_transactions();
  const std::int64_t now = deps_.server.clock().monotonic_us();
  const std::int64_t timeout_us = std::int64_t{request_->timeout_s} * 1'000'000;
  const bool all_timed_out =
      std::all_of(transactions.begin(), transactions.end(),
                  [&](const auto& entry) { return now - entry.second >= timeout_us; });
  if (!transactions.empty() && !(request_->force && all_timed_out)) {
    if (now < started_us_ + timeout_us) return false;
    if (!request_->force) return rejected(format_long_transactions());
  }
  return true;
}

/// Until the daemon is quiesced, the handover can be rejected without side effects.
std::string StockUpdate::hand_over() {
  struct stat status {};
  const auto binary = deps_.supervisor.open(supervisor::MessageType::kOpenProgram, request_->file);
  if (!binary && binary.error().code == EIO) return binary.error().text();
  if (!binary || ::fstat(binary->get(), &status) != 0 ||
      supervisor::file_identity(status) != identity_) {
    return "The file has changed since it was validated. Try again.";
  }
  deps_.server.lifecycle().rescan();
  if (const auto checked = swap::check_stock_can_load(deps_.server); !checked)
    return checked.error().text();
  // The event channel ports stay bound only while a descriptor for their handle remains open.
  if (deps_.hypervisor != nullptr)
    deps_.supervisor.keep(kEventFdName, deps_.hypervisor->event_fd());
  const auto fd_numbers = deps_.supervisor.hold();
  if (!fd_numbers) {
    deps_.supervisor.resume();  // The supervisor may still process the HOLD.
    return fd_numbers.error().text();
  }
  VXS_CRASH_POINT("swap-held");
  auto result = deps_.quiesce();
  VXS_CRASH_POINT("swap-quiesced");
  if (result) result = swap::check_stock_can_load(deps_.server);
  if (result) result = write_handover(*fd_numbers);
  if (result) {
    spdlog::info("live update: exiting; the supervisor will execute {}", request_->file);
    // Release the locks explicitly. C xenstored exits if it cannot lock the pid file, and the
    // service manager may hold copies of the locked descriptors for a little longer.
    for (const char* lock : process::kInstanceLocks)
      process::FileLock::release(deps_.supervisor.find_kept(lock));
    exit_process(EXIT_SUCCESS);
  }
  spdlog::error("live update: {}; restarting the daemon", result.error().text());
  store_failure_marker(result.error().text());
  if (!deps_.supervisor.await_supervisor()) {
    deps_.supervisor.managed()
        ? spdlog::error(
              "live update: the supervisor has exited; the service manager will restart both "
              "processes")
        : spdlog::critical("live update: cannot restart the daemon: no supervisor is running");
  }
  exit_process(supervisor::kPlannedRestartExitCode);
}

Result<void> StockUpdate::write_handover(const std::map<std::string, int>& fd_numbers) {
  const swap::StockQuotas quotas = swap::stock_quotas(
      deps_.server.head().tree(), deps_.server.domains(), deps_.server.accounts());
  for (const std::string& warning : quotas.warnings) spdlog::warn("live update: {}", warning);
  supervisor::HandoverPlan plan{
      .file = request_->file,
      .identity = identity_,
      .arguments = swap::stock_command(deps_.config, quotas.global, !process::is_daemon_mode(),
                                       request_->file, request_->command_line),
      .descriptors = {},
      .renames = {}};
  const auto pass_descriptor = [&](const std::string& name) {
    const auto found = fd_numbers.find(name);
    if (found == fd_numbers.end()) return -1;
    plan.descriptors.push_back(name);
    return found->second;
  };
  const auto listener = std::find_if(fd_numbers.begin(), fd_numbers.end(), [](const auto& entry) {
    return entry.first.starts_with(supervisor::kListenPrefix);
  });
  swap::HandoverState state{
      .config = deps_.config,
      .tree = deps_.server.head().tree(),
      .system = quotas.system,
      .connections = {},
      .descriptors = {.socket_fd =
                          listener == fd_numbers.end() ? -1 : pass_descriptor(listener->first)},
      .version = request_->version == 2U ? store::migration::stream::Version::k2
                                         : store::migration::stream::Version::k1,
      .features = features_};
  if (const std::size_t limit = quotas.global[config::Quota::kPathMax]; limit != 0)
    state.path_max = std::min(state.path_max, limit);
  if (deps_.hypervisor != nullptr) state.descriptors.event_fd = pass_descriptor(kEventFdName);
  if (deps_.rings != nullptr) state.connections = deps_.rings->hand_over(features_);
  VXS_CRASH_POINT("swap-rings-released");
  for (const SessionSlot* slot : deps_.sessions.open_slots()) {
    if (slot->kind() == SessionKind::kRing) {
      if (auto live = export_unattached_ring(*slot)) state.connections.push_back(std::move(*live));
      continue;
    }
    if (swap::has_oversized_reply(*slot)) {
      spdlog::warn(
          "live update: disconnecting pid {}: its unread large directory reply cannot be "
          "transferred",
          slot->peer().pid);
      continue;
    }
    LiveConnection live = swap::read_slot(*slot);
    live.fd = pass_descriptor(supervisor::client_name(slot->descriptor()));
    if (live.fd >= 0) state.connections.push_back(std::move(live));
  }
  for (LiveConnection& entry : state.connections) {
    const auto& request = deps_.server.live_update().parked_header();
    if (entry.id == request_->connection && request) swap::append_ok_reply(*request, entry);
  }
  // Only the supervisor can create and rename files in Xen's run directory.
  const std::string staged_stream = swap::stream_path() + ".tmp";
  Descriptor stream =
      VXS_TRY(deps_.supervisor.open(supervisor::MessageType::kAppend, staged_stream));
  auto exported =
      VXS_TRY(swap::write_stream(state, *make_posix_file(std::move(stream), staged_stream)));
  plan.renames.emplace_back(staged_stream, swap::stream_path());
  // The command line carries the global quotas.
  std::erase_if(exported.losses, [](const store::migration::Loss& loss) {
    return loss.kind == store::migration::Loss::Kind::kGlobalQuota;
  });
  for (const auto& loss : exported.losses) {
    spdlog::warn("live update: not transferred: {}", store::migration::describe(loss));
  }
  spdlog::info(
      "live update: wrote {} (nodes: {}, connections: {}, watches: {}, not transferred: {})",
      swap::stream_path(), exported.nodes, exported.connections, exported.watches,
      exported.losses.size());
  auto staged_rename = VXS_TRY(swap::stage_empty_checkpoint(
      deps_.env, deps_.config.journal_dir,
      deps_.checkpoint_meta(deps_.server.journal().last_seq() + 1), deps_.empty_tree()));
  plan.renames.push_back(std::move(staged_rename));
  VXS_CRASH_POINT("swap-end-prepared");
  store_failure_marker("Error activating new binary.");
  VXS_CRASH_POINT("swap-marker-stored");
  auto handed_over = deps_.supervisor.hand_over(plan);
  // Remove the staged checkpoint, or the next start would conclude that the daemon crashed while
  // writing it.
  if (!handed_over) (void)deps_.env.remove_file(plan.renames.back().first);
  return handed_over;
}

std::optional<LiveConnection> StockUpdate::export_unattached_ring(const SessionSlot& slot) const {
  const DomId domid = slot.peer().domid;
  const Domain* domain = deps_.server.domains().find(domid);
  const Connection* connection = deps_.server.find_connection(slot.connection());
  if (deps_.hypervisor == nullptr || domain == nullptr || connection == nullptr ||
      !connection->unattached) {
    return std::nullopt;
  }
  LiveConnection live = swap::read_slot(slot);
  live.ring = domid;
  const auto port = deps_.hypervisor->bind_interdomain(domid, domain->remote_port);
  live.local_port = port.value_or(0);
  return live;
}

/// Stores an error reply in case the handover fails. The supervisor then restarts vxenstored, which
/// executes the pending `-s` request again and sends this reply.
void StockUpdate::store_failure_marker(std::string reply) {
  UpdateMarker marker;
  marker.stage = UpdateMarker::Stage::kFailed;
  marker.connection = request_->connection;
  marker.ordinal = request_->ordinal;
  marker.version = version();
  marker.text = std::move(reply);
  marker_fd_ = marker.write();
  if (marker_fd_) deps_.supervisor.keep(kUpdateMarkerName, marker_fd_.get());
}

/// Exits without running destructors, because the ports and connections must stay open for the next
/// daemon.
void StockUpdate::exit_process(int status) {
  logging::stop();
  ::_exit(status);
}

}  // namespace vxs::daemon
