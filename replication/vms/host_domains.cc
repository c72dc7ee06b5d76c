#include "replication/vms/host_domains.hh"

#include <fmt/format.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstdlib>
#include <ctime>
#include <mutex>
#include <set>
#include <string_view>
#include <thread>
#include <utility>

#include "daemon/host/process/descriptor.hh"

extern "C" {  // xenstore.h has no extern "C" guard of its own
#include <xenstore.h>
}

namespace vxs::replication {

namespace {

using Clock = std::chrono::steady_clock;

/// Minimum delay between two updates, and between two connection attempts.
constexpr std::chrono::seconds kBetweenLooks{1};
/// How often the daemon is probed when there are no watch events.
constexpr std::chrono::seconds kBetweenQuestions{3};
/// A connection can survive a live update or a restart of the daemon, so the version is queried
/// periodically.
constexpr std::chrono::seconds kBetweenVersions{60};
/// The daemon is reported as unreachable after this long without a reply. A daemon that is busy or
/// restarting replies sooner.
constexpr std::chrono::seconds kPatience{5};
constexpr std::size_t kValueBytes = 128;
constexpr const char* kDomains = "/local/domain";
/// Token of the @introduceDomain and @releaseDomain watches. The other watches use the domid.
constexpr const char* kAll = "all";

}  // namespace

struct HostDomains::Mailbox {
  process::Descriptor event{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  std::mutex mutex;
  std::optional<Domains> domains;
  std::string version;
  /// When the oldest unanswered request was sent, by the steady clock and by the wall clock.
  std::optional<Clock::time_point> asked;
  std::time_t asked_at = 0;

  void ask() {
    const std::lock_guard lock(mutex);
    if (asked) return;
    asked = Clock::now();
    asked_at = std::time(nullptr);
  }
  void answered(std::string of_version) {
    const std::lock_guard lock(mutex);
    asked.reset();
    version = std::move(of_version);
  }
  void put(const Domains& found) {
    const std::lock_guard lock(mutex);
    domains = found;
    const std::uint64_t one = 1;
    (void)!::write(event.get(), &one, sizeof one);
  }
};

namespace {

struct Free {
  void operator()(void* memory) const noexcept { std::free(memory); }
};
struct Close {
  void operator()(xs_handle* handle) const noexcept { xs_close(handle); }
};

class Connection {
 public:
  Connection(HostDomains::Mailbox& mailbox, const std::vector<std::string>& nodes)
      : mailbox_(mailbox), nodes_(nodes), handle_(xs_open(0)) {}

  /// Waits for watch events or the probe interval, then publishes any changes. Returns false if the
  /// connection has failed.
  bool next() {
    if (!handle_ || !begin()) return false;
    pollfd events{.fd = xs_fileno(handle_.get()), .events = POLLIN, .revents = 0};
    constexpr int kLimitMs = std::chrono::milliseconds(kBetweenQuestions).count();
    const bool is_told = ::poll(&events, 1, kLimitMs) > 0;
    mailbox_.ask();
    while (is_told && take_event(xs_check_watch(handle_.get()))) {
    }
    const bool is_changed = is_list_old_ || !changed_.empty();
    if (std::exchange(is_list_old_, false)) list();
    for (const std::uint32_t domid : std::exchange(changed_, {})) {
      if (const auto domain = domains_.find(domid); domain != domains_.end()) read(*domain);
    }
    if (Clock::now() >= next_version_) {
      version_ = ask_version();
      next_version_ = Clock::now() + kBetweenVersions;
    }
    // On a closed connection, libxenstore reports nodes as missing. "/" always exists, so reading
    // it checks that the results above are valid.
    if (!read("/")) return false;
    mailbox_.answered(version_);
    if (is_changed) mailbox_.put(domains_);
    return true;
  }

 private:
  static std::optional<std::uint32_t> number(std::string_view text) {
    std::uint32_t value = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
    if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
    return value;
  }
  static std::string path_of(std::uint32_t domid, const std::string& node) {
    return fmt::format("{}/{}/{}", kDomains, domid, node);
  }

  bool begin() {
    if (!is_watching_) {
      is_watching_ = xs_watch(handle_.get(), "@introduceDomain", kAll) &&
                     xs_watch(handle_.get(), "@releaseDomain", kAll);
    }
    return is_watching_;
  }

  /// Returns the version of vxenstored, or "" for a stock daemon, which lacks the control command.
  std::string ask_version() {
    constexpr std::string_view kVersion = "\nversion: ";
    std::string command = "vxs-status", none;
    const std::unique_ptr<char, Free> status(
        xs_control_command(handle_.get(), command.data(), none.data(), 0));
    if (!status) return {};
    const std::string text = '\n' + std::string(status.get());
    const std::size_t at = text.find(kVersion);
    if (at == std::string::npos) return {};
    return text.substr(at + kVersion.size(), text.find('\n', at + 1) - at - kVersion.size());
  }

  bool take_event(char** event) {
    const std::unique_ptr<char*, Free> strings(event);
    if (!strings) return false;
    const std::string_view token = event[XS_WATCH_TOKEN];
    if (const auto domid = number(token)) changed_.insert(*domid);
    if (token == kAll) is_list_old_ = true;
    return true;
  }

  /// Adds new domains to `domains_`, removes destroyed ones, and updates their watches.
  void list() {
    unsigned int count = 0;
    const std::unique_ptr<char*, Free> names(
        xs_directory(handle_.get(), XBT_NULL, kDomains, &count));
    std::set<std::uint32_t> there;
    for (unsigned int i = 0; names && i < count; ++i) {
      const auto domid = number(names.get()[i]);
      if (domid && *domid != 0 && xs_is_domain_introduced(handle_.get(), *domid)) {
        there.insert(*domid);
      }
    }
    for (auto domain = domains_.begin(); domain != domains_.end();) {
      const std::uint32_t domid = domain->first;
      domain = there.contains(domid) ? std::next(domain) : domains_.erase(domain);
      if (!there.contains(domid)) watch(domid, xs_unwatch);
    }
    for (const std::uint32_t domid : there) {
      if (!domains_.try_emplace(domid).second) continue;
      watch(domid, xs_watch);
      changed_.insert(domid);
    }
  }

  void watch(std::uint32_t domid, bool (*change)(xs_handle*, const char*, const char*)) {
    const std::string token = std::to_string(domid);
    // Watch `vm` too: xenopsd changes the UUID of a running domain during migration.
    change(handle_.get(), path_of(domid, "vm").c_str(), token.c_str());
    for (const std::string& node : nodes_) {
      change(handle_.get(), path_of(domid, node).c_str(), token.c_str());
    }
  }

  void read(std::pair<const std::uint32_t, DomainNodes>& domain) {
    domain.second = {};
    domain.second.vm = read(path_of(domain.first, "vm")).value_or("");
    for (const std::string& node : nodes_) {
      if (auto value = read(path_of(domain.first, node))) {
        value->resize(std::min(value->size(), kValueBytes));
        domain.second.nodes[node] = *std::move(value);
      }
    }
  }
  std::optional<std::string> read(const std::string& path) {
    unsigned int size = 0;
    const std::unique_ptr<char, Free> value(
        static_cast<char*>(xs_read(handle_.get(), XBT_NULL, path.c_str(), &size)));
    if (!value) return std::nullopt;
    return std::string(value.get(), size);
  }

  HostDomains::Mailbox& mailbox_;
  const std::vector<std::string>& nodes_;
  const std::unique_ptr<xs_handle, Close> handle_;
  bool is_watching_ = false, is_list_old_ = false;
  std::string version_;
  Clock::time_point next_version_{};
  std::set<std::uint32_t> changed_;
  Domains domains_;
};

[[noreturn]] void follow(const std::shared_ptr<HostDomains::Mailbox>& mailbox,
                         const std::vector<std::string>& nodes) {
  for (;;) {
    mailbox->ask();
    Connection connection(*mailbox, nodes);
    // The sleep rate-limits updates: all changes made in the meantime are read together.
    while (connection.next()) std::this_thread::sleep_for(kBetweenLooks);
    std::this_thread::sleep_for(kBetweenLooks);
  }
}

}  // namespace

HostDomains::HostDomains(std::vector<std::string> nodes) : mailbox_(std::make_shared<Mailbox>()) {
  std::thread([mailbox = mailbox_, nodes = std::move(nodes)] { follow(mailbox, nodes); }).detach();
}

int HostDomains::fd() const noexcept { return mailbox_->event.get(); }

std::optional<Domains> HostDomains::take() {
  std::uint64_t count = 0;
  (void)!::read(mailbox_->event.get(), &count, sizeof count);
  const std::lock_guard lock(mailbox_->mutex);
  return std::exchange(mailbox_->domains, std::nullopt);
}

XenstoreNote HostDomains::daemon() const {
  const std::lock_guard lock(mailbox_->mutex);
  const bool is_silent = mailbox_->asked && Clock::now() - *mailbox_->asked > kPatience;
  return {.version = mailbox_->version,
          .silent_since = is_silent ? clock_text(mailbox_->asked_at) : std::string()};
}

}  // namespace vxs::replication
