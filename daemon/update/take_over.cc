#include "daemon/update/take_over.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/socket.h>
#include <time.h>

#include <algorithm>
#include <cstdlib>
#include <iterator>
#include <memory>
#include <new>
#include <optional>
#include <set>

#include "daemon/history/history_program.hh"
#include "daemon/process/directories.hh"
#include "daemon/process/instance.hh"
#include "daemon/server/connection/connection.hh"
#include "daemon/supervisor/broker.hh"
#include "daemon/supervisor/protocol/message.hh"
#include "daemon/transport/sessions.hh"
#include "daemon/update/from_oxenstored.hh"
#include "daemon/update/inherited_files.hh"
#include "daemon/update/slot_stream.hh"
#include "daemon/xen/xen_hypervisor.hh"
#include "store/base/byte_size.hh"
#include "store/base/clocks.hh"
#include "store/base/crash_point.hh"
#include "store/base/result.hh"
#include "store/journal/checkpoint/checkpoint.hh"
#include "store/journal/recovery/load_state.hh"
#include "store/migration/finalise_import.hh"
#include "store/migration/import_state.hh"
#include "store/state/seq_jump.hh"

namespace vxs::swap {
namespace {

using store::migration::ImportOptions;
using store::migration::ImportResult;
using store::migration::LiveConnection;

constexpr const char* kListenName = "listen";
/// Subdirectory to which the files of a corrupt journal are moved. They are no longer needed, but
/// deleting them is left to the administrator.
constexpr const char* kSetAsideDir = "set-aside";

/// Returns a number for client-<n> that no supervisor has used since boot. Supervisors also start
/// counting at the number of microseconds since boot.
std::uint64_t first_client_number() { return static_cast<std::uint64_t>(since_boot_us()); }

class Takeover {
 public:
  Takeover(const config::Config& config, InitialState initial)
      : config_(config), initial_(std::move(initial)) {}

  Result<TakeoverResult> run() {
    const auto stream = initial_.env.read_file(saved_state_);
    if (!stream) return rejected(stream.error().message, stream.error().hint);
    VXS_TRY(lock());
    read_old_counters();
    VXS_TRY(read_state(*stream));
    VXS_CRASH_POINT("takeover-stream-read");
    VXS_TRY(fill_area());
    VXS_CRASH_POINT("takeover-area-filled");
    meta_.is_imported = true;
    VXS_TRY(write_state());
    VXS_CRASH_POINT("takeover-state-written");
    keep_descriptors();
    VXS_CRASH_POINT("takeover-descriptors-kept");
    return std::move(result_);
  }

  Result<void> discard() {
    VXS_TRY(lock());
    read_old_counters();
    return write_state();
  }

 private:
  void add_warning(std::string message) { result_.warnings.push_back(std::move(message)); }

  /// Locks the directories against other daemons. The locks are passed on to the new daemon.
  Result<void> lock() {
    VXS_TRY(process::prepare_directories(config_));
    process::InheritedLocks no_locks;
    auto locks = VXS_TRY(process::DirectoryLocks::acquire(config_, no_locks));
    locks_ = std::move(locks);
    return {};
  }

  /// Reads the counters from any journal and history left by an earlier vxenstored, so that
  /// sequence numbers and IDs are never reused. The old state itself is not used.
  void read_old_counters() {
    store::Tree tree = initial_.tree;
    store::RecoveryReport report;
    const auto loaded = store::load_state(initial_.env, config_.journal_dir, initial_.boot_id,
                                          initial_.perms, tree, report);
    Seq last_seq = report.last_seq;
    if (!loaded) {
      old_journal_corrupt_ = true;
      last_seq += store::kSeqJump;
      add_warning(fmt::format("cannot read the existing journal ({}); moving it to {}/{}",
                              loaded.error().text(), config_.journal_dir, kSetAsideDir));
    }
    if (config_.history_enabled && initial_.env.exists(config_.history_dir())) {
      supervisor::Broker broker;  // This process is about to become the supervisor.
      const auto submit = [&broker](Descriptor channel) -> Result<void> {
        broker.handle(supervisor::Channel(std::move(channel)));
        return {};
      };
      const auto newest = daemon::history::HistoryProgram(config_, submit).newest_seq();
      last_seq = std::max(last_seq, newest.value_or(last_seq + store::kSeqJump));
    }
    meta_.seq = last_seq + 1;
    meta_.start_count = report.start_count;
    meta_.last_connection = report.last_connection;
  }

  Result<void> read_state(std::string_view stream) {
    ImportOptions options;
    options.seq = meta_.seq;
    options.store_domid = config_.store_domid;
    options.control_domid = config_.control_domid;
    options.offered_features = daemon::kOfferedFeatures;
    options.first_connection = meta_.last_connection + 1;
    options.default_quotas = store::migration::stock_default_quotas();
    for (const auto& info : config::quota_infos()) {
      options.default_quotas.push_back({.name = info.name, .value = config_.quotas[info.quota]});
    }
    if (initial_.xen) {
      for (const daemon::DomainInfo& info : initial_.xen->domains) {
        if (!info.dying) options.live_domains.insert(info.domid);
      }
    }
    auto imported = store::migration::import_state(stream, options, initial_.perms, initial_.tree);
    if (!imported) return rejected(saved_state_ + ": " + imported.error().message);
    imported_ = std::move(*imported);
    if (initial_.xen) verify_ports(initial_.xen->channels);
    store::migration::finalise_live_import(initial_.tree, options, imported_);
    if (initial_.xen) {
      for (const daemon::DomainInfo& info : initial_.xen->domains) record_identity(info);
    }
    if (const auto checked = check_socket(imported_.descriptors.socket_fd, true); !checked) {
      return rejected(saved_state_ + ": invalid listening socket: " + checked.error().text());
    }
    return initial_.oxenstored != nullptr ? apply_oxenstored_settings() : Result<void>();
  }

  Result<void> apply_oxenstored_settings() {
    const auto& connections = imported_.connections;
    const bool has_rings =
        std::any_of(connections.begin(), connections.end(),
                    [](const auto& connection) { return connection.ring.has_value(); });
    if (has_rings && !initial_.xen) {
      return rejected("cannot take over guest connections: Xen is not available");
    }
    result_.options =
        compatibility_options(*initial_.oxenstored, config_, initial_.tree, result_.warnings);
    // Remove the node that contains the path of the oxenstored executable.
    (void)initial_.tree.apply({.path = kProgramNode, .value = {}, .perms = {}}, meta_.seq);
    return {};
  }

  /// Takes each ring's remote port from the channel that the previous daemon bound, which is more
  /// reliable than the value in the store. A connected channel also proves that the domain has not
  /// been destroyed and its domid reused.
  void verify_ports(const std::vector<daemon::EventChannel>& channels) {
    if (channels.empty()) return;  // Xen did not report the channels.
    for (const LiveConnection& connection : imported_.connections) {
      if (!connection.ring || connection.local_port == 0) continue;
      const auto found = std::lower_bound(channels.begin(), channels.end(), connection.local_port,
                                          [](const daemon::EventChannel& channel,
                                             daemon::Port port) { return channel.local < port; });
      const bool connected = found != channels.end() && found->local == connection.local_port &&
                             found->kind == daemon::EventChannel::Kind::kInterdomain &&
                             found->domid == *connection.ring;
      if (connected) {
        imported_.system.domains[*connection.ring].remote_port = found->remote;
      } else {
        disconnected_.insert(*connection.ring);
      }
    }
  }

  /// Records the identity of a running domain. The previous daemon was serving this domid a moment
  /// ago, so it is assumed to be the same domain instance, unless its event channel has since been
  /// closed.
  void record_identity(const daemon::DomainInfo& info) {
    const auto found = imported_.system.domains.find(info.domid);
    if (found == imported_.system.domains.end() || info.dying) return;
    if (disconnected_.contains(info.domid)) return;
    if (info.handle) found->second.handle = *info.handle;
    if (found->second.unique_id == 0) found->second.unique_id = info.unique_id;
  }

  Result<void> fill_area() {
    area_ = VXS_TRY(daemon::Sessions::create_area());
    area_->set_published_seq(meta_.seq);
    std::uint64_t number = first_client_number();
    for (const LiveConnection& connection : imported_.connections) {
      meta_.last_connection = std::max(meta_.last_connection, connection.id);
      if (connection.ring) {
        if (!add_ring(connection)) store::migration::disable_ring_if_busy(connection, imported_);
        continue;
      }
      if (const auto added = add_client(connection, number); !added) {
        add_warning(fmt::format("dropping connection {}: {}", connection.id, added.error().text()));
        imported_.system.connections.erase(connection.id);
        continue;
      }
      result_.descriptors.emplace_back(supervisor::client_name(number), connection.fd);
      ++number;
    }
    return {};
  }

  /// Returns the first transaction ID for the daemon that is about to start.
  [[nodiscard]] TxId next_tx() const noexcept {
    return daemon::first_unused_tx(meta_.start_count + 1);
  }

  /// Creates a session slot for a socket client.
  Result<void> add_client(const LiveConnection& client, std::uint64_t number) {
    VXS_TRY(check_socket(client.fd, false));
    if (!sockets_.insert(client.fd).second) {
      return invalid(fmt::format("descriptor {} is already used by another connection", client.fd));
    }
    ucred peer{};
    socklen_t size = sizeof peer;
    (void)::getsockopt(client.fd, SOL_SOCKET, SO_PEERCRED, &peer, &size);
    const auto slot = area_->open_slot({.connection = client.id,
                                        .kind = daemon::SessionKind::kSocket,
                                        .descriptor = number,
                                        .peer = {.domid = config_.store_domid,
                                                 .pid = peer.pid,
                                                 .uid = peer.uid,
                                                 .features = daemon::kSocketFeatures,
                                                 .command = {}}});
    if (!slot) return rejected("the session area is full");
    if (fill_slot(client, next_tx(), **slot)) return {};
    area_->close_slot(**slot);
    return rejected(fmt::format("too much pending data ({} of requests, {} of replies)",
                                format_size(client.input.size()),
                                format_size(client.output.size())));
  }

  /// Creates a session slot for a ring. The ring indices are in the shared page, so processing
  /// resumes from their current values. Returns false if no slot is available or the in-flight data
  /// does not fit.
  bool add_ring(const LiveConnection& ring) {
    if (!initial_.xen) return false;
    const auto& domain = imported_.system.domains[*ring.ring];
    const auto slot = area_->open_slot(
        {.connection = ring.id,
         .kind = daemon::SessionKind::kRing,
         .descriptor = 0,
         .peer = {.domid = *ring.ring,
                  .pid = 0,
                  .uid = 0,
                  .features = domain.features.value_or(daemon::kOfferedFeatures),
                  .command = {}},
         .ring_reset_seq = meta_.seq,
         .host_ring = *ring.ring == config_.store_domid || *ring.ring == config_.control_domid});
    if (!slot) return false;
    if (fill_slot(ring, next_tx(), **slot)) return true;
    area_->close_slot(**slot);
    return false;
  }

  /// Keeps the event channel descriptor, so that all ports stay bound and no event is lost.
  void keep_event_channels(std::set<int>& wanted) {
    if (!initial_.xen) return;
    const int fd = imported_.descriptors.event_fd;
    if (const auto checked = daemon::check_event_device(fd); !checked) {
      add_warning("rebinding the event channels: " + checked.error().text());
      return;
    }
    wanted.insert(fd);
    result_.descriptors.emplace_back(daemon::kEventFdName, fd);
  }

  Result<void> write_state() {
    if (old_journal_corrupt_) set_aside_old_journal();
    meta_.boot_id = initial_.boot_id;
    meta_.time_us = initial_.time_us;
    meta_.clean_shutdown = true;
    const auto written = store::write_checkpoint(initial_.env, config_.journal_dir, meta_,
                                                 initial_.tree, imported_.system);
    if (!written) return rejected(written.error().message, written.error().hint);
    return {};
  }

  void set_aside_old_journal() {
    Env& env = initial_.env;
    const std::string set_aside_dir = fmt::format("{}/{}", config_.journal_dir, kSetAsideDir);
    (void)env.make_directories(set_aside_dir);
    const auto names = env.list_directory(config_.journal_dir);
    if (!names) return;
    for (const std::string& name : *names) {
      if (!name.starts_with("segment-") && !name.starts_with("checkpoint-")) continue;
      (void)env.rename_file(fmt::format("{}/{}", config_.journal_dir, name),
                            fmt::format("{}/{}", set_aside_dir, name));
    }
  }

  void keep_descriptors() {
    std::set<int> wanted = sockets_;
    keep_event_channels(wanted);
    wanted.insert(imported_.descriptors.socket_fd);
    result_.descriptors.emplace_back(kListenName, imported_.descriptors.socket_fd);
    for (const int fd : wanted) set_cloexec_nonblocking(fd);
    const auto keep_duplicate = [this](const char* name, int fd) {
      result_.descriptors.emplace_back(name, ::fcntl(fd, F_DUPFD_CLOEXEC, 3));
    };
    keep_duplicate(daemon::kSessionAreaName, area_->fd());
    if (locks_->state) keep_duplicate(process::kStateLock, locks_->state->fd());
    keep_duplicate(process::kJournalLock, locks_->journal.fd());
    std::move(imported_.notes.begin(), imported_.notes.end(), std::back_inserter(result_.warnings));
    const std::string from =
        imported_.from_oxenstored
            ? "from oxenstored"
            : fmt::format("stream version {}", static_cast<unsigned>(imported_.version));
    result_.summary =
        fmt::format("{} (nodes: {}, watches: {}, domains: {}, clients: {}); continuing at #{}",
                    from, imported_.nodes, imported_.watches, imported_.system.domains.size(),
                    sockets_.size(), meta_.seq);
  }

  const config::Config& config_;
  InitialState initial_;
  const std::string saved_state_ = initial_.oxenstored != nullptr ? dump_path() : stream_path();
  TakeoverResult result_;
  std::optional<process::DirectoryLocks> locks_;
  bool old_journal_corrupt_ = false;
  store::CheckpointMeta meta_;
  ImportResult imported_;
  std::unique_ptr<daemon::SessionArea> area_;
  std::set<int> sockets_;
  std::set<DomId> disconnected_;  ///< Domains whose ring port is no longer connected to them.
};

}  // namespace

Result<TakeoverResult> take_over(const config::Config& config, InitialState initial) {
  try {
    return Takeover(config, std::move(initial)).run();
  } catch (const std::bad_alloc&) {
    return rejected("cannot import the state: out of memory");
  }
}

Result<void> discard_imported_state(const config::Config& config, InitialState initial) {
  return Takeover(config, std::move(initial)).discard();
}

}  // namespace vxs::swap
