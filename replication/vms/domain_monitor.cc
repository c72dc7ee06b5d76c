#include "replication/vms/domain_monitor.hh"

#include <fmt/format.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <chrono>
#include <ctime>
#include <mutex>
#include <set>
#include <string_view>
#include <thread>
#include <utility>

#include "daemon/client/query/open_store.hh"
#include "daemon/client/status.hh"
#include "protocol/path.hh"
#include "replication/locks/disk_identity.hh"
#include "store/base/descriptor.hh"
#include "store/base/numbers.hh"
#include "store/xen/paths.hh"

extern "C" {  // xenstore.h has no extern "C" guard of its own
#include <xenstore.h>
}

namespace vxs::replication {

namespace {

using Clock = std::chrono::steady_clock;

/// Minimum delay between two updates, and between two connection attempts.
constexpr std::chrono::seconds kUpdateInterval{1};
/// How often the daemon is probed when there are no watch events.
constexpr std::chrono::seconds kProbeInterval{3};
/// How often the daemon's version is queried. A connection can survive a live update or a restart
/// of the daemon, so the version can change while the monitor stays connected.
constexpr std::chrono::seconds kVersionInterval{60};
/// The daemon is reported as unreachable after this long without a reply. A daemon that is busy or
/// restarting replies sooner.
constexpr std::chrono::seconds kReplyTimeout{5};
constexpr std::size_t kMaxNameBytes = 128;
constexpr std::size_t kMaxDisks = 64;
/// Limits the time spent on watch events per update, so that a guest cannot delay it indefinitely.
constexpr std::chrono::seconds kMaxEventTime{1};
/// Token of the @introduceDomain and @releaseDomain watches. The other watches use the domid.
constexpr const char* kDomainListToken = "all";

}  // namespace

struct DomainMonitor::SharedState {
  Descriptor event{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  std::mutex mutex;
  std::optional<Domains> domains;
  std::string version;
  /// When the oldest unanswered request was sent, by the steady clock and by the wall clock.
  std::optional<Clock::time_point> pending_since;
  std::time_t pending_since_wall = 0;

  void record_request() {
    const std::lock_guard lock(mutex);
    if (pending_since) return;
    pending_since = Clock::now();
    pending_since_wall = std::time(nullptr);
  }
  void record_reply(std::string daemon_version) {
    const std::lock_guard lock(mutex);
    pending_since.reset();
    version = std::move(daemon_version);
  }
  void publish(const Domains& current) {
    const std::lock_guard lock(mutex);
    domains = current;
    const std::uint64_t one = 1;
    (void)!::write(event.get(), &one, sizeof one);
  }
};

namespace {

class Connection {
 public:
  explicit Connection(DomainMonitor::SharedState& shared) : shared_(shared), handle_(xs_open(0)) {}

  /// Waits for watch events or the probe interval, then publishes any changes. Returns false if the
  /// connection has failed.
  bool poll_once() {
    if (!handle_ || !ensure_watching()) return false;
    pollfd events{.fd = xs_fileno(handle_.get()), .events = POLLIN, .revents = 0};
    constexpr int kTimeoutMs = std::chrono::milliseconds(kProbeInterval).count();
    const bool has_events = ::poll(&events, 1, kTimeoutMs) > 0;
    shared_.record_request();
    const auto deadline = Clock::now() + kMaxEventTime;
    while (has_events && Clock::now() < deadline && handle_event(xs_check_watch(handle_.get()))) {
    }
    const bool has_changed = is_list_stale_ || !changed_domids_.empty();
    if (std::exchange(is_list_stale_, false)) refresh_domain_list();
    for (const std::uint32_t domid : std::exchange(changed_domids_, {})) {
      if (const auto domain = domains_.find(domid); domain != domains_.end()) read(*domain);
    }
    if (Clock::now() >= next_version_query_) {
      version_ = query_version();
      next_version_query_ = Clock::now() + kVersionInterval;
    }
    // On a closed connection, libxenstore reports nodes as missing. "/" always exists, so reading
    // it checks that the results above are valid.
    if (!read("/")) return false;
    shared_.record_reply(version_);
    if (has_changed) shared_.publish(domains_);
    return true;
  }

 private:
  static std::string node_path(std::uint32_t domid, const std::string& node) {
    return xen::domain_path(static_cast<DomId>(domid), node);
  }

  static std::string libxl_devices(std::uint32_t domid) {
    return xen::libxl_device_path(static_cast<DomId>(domid));
  }

  bool ensure_watching() {
    if (!is_watching_) {
      is_watching_ = xs_watch(handle_.get(), "@introduceDomain", kDomainListToken) &&
                     xs_watch(handle_.get(), "@releaseDomain", kDomainListToken);
    }
    return is_watching_;
  }

  /// Returns the version of vxenstored, or "" for a stock daemon, which lacks the control command.
  std::string query_version() {
    std::string command = client::kStatusCommand;
    std::string arguments = std::string(client::kNoPublishArgument) + '\0';
    const client::MallocPtr<char> status(xs_control_command(
        handle_.get(), command.data(), arguments.data(), static_cast<unsigned>(arguments.size())));
    return status ? client::parse_status(status.get()).version.value_or("") : "";
  }

  bool handle_event(char** event) {
    const client::MallocPtr<char*> strings(event);
    if (!strings) return false;
    const std::string_view token = event[XS_WATCH_TOKEN];
    if (const auto domid = parse_integer<std::uint32_t>(token)) changed_domids_.insert(*domid);
    if (token == kDomainListToken) is_list_stale_ = true;
    return true;
  }

  /// Adds new domains to `domains_`, removes destroyed ones, and updates their watches.
  void refresh_domain_list() {
    std::set<std::uint32_t> introduced;
    for (const std::string& name : list(std::string(xen::kDomainsPath))) {
      const auto domid = parse_integer<std::uint32_t>(name);
      if (domid && *domid != 0 && xs_is_domain_introduced(handle_.get(), *domid)) {
        introduced.insert(*domid);
      }
    }
    for (auto domain = domains_.begin(); domain != domains_.end();) {
      const std::uint32_t domid = domain->first;
      domain = introduced.contains(domid) ? std::next(domain) : domains_.erase(domain);
      if (!introduced.contains(domid)) update_watches(domid, xs_unwatch);
    }
    for (const std::uint32_t domid : introduced) {
      if (!domains_.try_emplace(domid).second) continue;
      update_watches(domid, xs_watch);
      changed_domids_.insert(domid);
    }
  }

  void update_watches(std::uint32_t domid,
                      bool (*operation)(xs_handle*, const char*, const char*)) {
    const std::string token = std::to_string(domid);
    // Watch `vm` too: xenopsd changes the UUID of a running domain during migration.
    operation(handle_.get(), node_path(domid, "vm").c_str(), token.c_str());
    // libxl adds a disk in one transaction, and the hotplug script later updates the backend.
    operation(handle_.get(), libxl_devices(domid).c_str(), token.c_str());
    operation(handle_.get(), xen::backend_path(0, "vbd", static_cast<DomId>(domid)).c_str(),
              token.c_str());
    operation(handle_.get(), node_path(domid, "name").c_str(), token.c_str());
  }

  void read(std::pair<const std::uint32_t, DomainNodes>& domain) {
    domain.second = {};
    domain.second.vm = read_vm_path(domain.first);
    domain.second.name =
        read(node_path(domain.first, "name")).value_or("").substr(0, kMaxNameBytes);
    // A stub domain has the disks and the name of the VM that it serves.
    const bool is_stub = read(node_path(domain.first, "target")).has_value();
    // XAPI identifies VMs by UUID only, and allows several to have the same name.
    domain.second.has_unique_name =
        !is_stub && !read(xen::xenops_path(static_cast<DomId>(domain.first)));
    if (!is_stub) read_disks(domain.first, domain.second);
  }
  /// Records the identities of a domain's writable disks. libxl keeps a copy of each backend's
  /// nodes under /libxl, which neither the guest nor a driver domain can access.
  void read_disks(std::uint32_t domid, DomainNodes& domain) {
    std::set<std::string> disks;
    for (const char* const kind : {"/vbd", "/virtio_disk"}) {
      const std::string directory = libxl_devices(domid) + kind;
      for (const std::string& id : list(directory)) {
        const std::string device = fmt::format("{}/{}/", directory, id);
        if (disks.size() == kMaxDisks || read(device + "mode") != "w") continue;
        const std::string backend = read(device + "backend").value_or("");
        DiskNodes disk{.params = read(device + "params").value_or(""),
                       .is_in_driver_domain = !protocol::is_below(backend, xen::kDom0Path)};
        if (protocol::is_below(backend, xen::backends_path(0, "vbd"))) {
          disk.physical_device = read(backend + "/physical-device").value_or("");
          if (disk.physical_device.empty()) continue;  // the hotplug script has not attached it
          disk.pool_disk = read(backend + "/pool-disk").value_or("");
          if (!disk.pool_disk.empty()) domain.pool_disks.insert(disk.pool_disk);
        }
        if (auto identity = disk_identity(disk)) disks.insert(*std::move(identity));
      }
    }
    domain.disks.assign(disks.begin(), disks.end());
  }
  std::vector<std::string> list(const std::string& path) {
    unsigned int count = 0;
    const client::MallocPtr<char*> names(
        xs_directory(handle_.get(), XBT_NULL, path.c_str(), &count));
    if (!names) return {};
    return {names.get(), names.get() + count};
  }
  /// See DomainNodes::vm. During a migration, xenopsd gives both domains a temporary UUID, and
  /// marks the source with `origin-uuid` and the destination with `final-uuid` (its VM.rename).
  std::string read_vm_path(std::uint32_t domid) {
    std::string path = read(node_path(domid, "vm")).value_or("");
    if (!path.starts_with(xen::kVmPrefix)) return path;
    if (read(path + "/origin-uuid")) return "";
    const auto final_uuid = read(path + "/final-uuid");
    return final_uuid ? xen::vm_path(*final_uuid) : path;
  }
  std::optional<std::string> read(const std::string& path) {
    return client::read_node(handle_.get(), path).value_or(std::nullopt);
  }

  DomainMonitor::SharedState& shared_;
  const client::StoreHandle handle_;
  bool is_watching_ = false, is_list_stale_ = false;
  std::string version_;
  Clock::time_point next_version_query_{};
  std::set<std::uint32_t> changed_domids_;
  Domains domains_;
};

[[noreturn]] void run_monitor(const std::shared_ptr<DomainMonitor::SharedState>& shared) {
  for (;;) {
    shared->record_request();
    Connection connection(*shared);
    // The sleep rate-limits updates: all changes made in the meantime are read together.
    while (connection.poll_once()) std::this_thread::sleep_for(kUpdateInterval);
    std::this_thread::sleep_for(kUpdateInterval);
  }
}

}  // namespace

DomainMonitor::DomainMonitor() : shared_(std::make_shared<SharedState>()) {
  std::thread([shared = shared_] { run_monitor(shared); }).detach();
}

int DomainMonitor::fd() const noexcept { return shared_->event.get(); }

std::optional<Domains> DomainMonitor::take_update() {
  std::uint64_t count = 0;
  (void)!::read(shared_->event.get(), &count, sizeof count);
  const std::lock_guard lock(shared_->mutex);
  return std::exchange(shared_->domains, std::nullopt);
}

XenstoreStatus DomainMonitor::daemon_status() const {
  const std::lock_guard lock(shared_->mutex);
  const bool is_unreachable =
      shared_->pending_since && Clock::now() - *shared_->pending_since > kReplyTimeout;
  return {.version = shared_->version,
          .unreachable_since =
              is_unreachable ? format_timestamp(shared_->pending_since_wall) : std::string()};
}

}  // namespace vxs::replication
