#include "daemon/update/incoming_swap.hh"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstring>
#include <exception>
#include <functional>
#include <map>
#include <numeric>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/files/domids.hh"
#include "daemon/logging/log.hh"
#include "daemon/logging/spdlog.hh"
#include "daemon/process/daemonize.hh"
#include "daemon/process/host_info.hh"
#include "daemon/process/xen_probe.hh"
#include "daemon/server/common/clock.hh"
#include "daemon/server/initial_tree.hh"
#include "daemon/supervisor/child.hh"
#include "daemon/supervisor/protocol/channel.hh"
#include "daemon/update/inherited_files.hh"
#include "daemon/update/take_over.hh"
#include "daemon/update/takeover_report.hh"
#include "daemon/update/update_marker.hh"
#include "daemon/xen/domain_list.hh"
#include "daemon/xen/xen_hypervisor.hh"
#include "store/base/c_strings.hh"
#include "store/base/crash_point.hh"
#include "store/base/env.hh"

namespace vxs::daemon {
namespace {

std::optional<swap::XenSnapshot> query_xen(const config::Config& config) {
  if (!process::detect_xen(config.xen).present) return std::nullopt;
  const auto list = DomainList::open();
  if (!list) {
    spdlog::error("live update: {}", list.error().text());
    return std::nullopt;
  }
  std::vector<DomId> all_domids(kDomIdFirstReserved);
  std::iota(all_domids.begin(), all_domids.end(), DomId{0});
  auto domains = list->find_all(all_domids);
  auto channels = list->event_channels();
  if (!domains || !channels) {
    spdlog::error("live update: cannot list the domains and event channels: {}",
                  std::strerror(domains ? channels.error() : domains.error()));
  }
  return swap::XenSnapshot{.domains = std::move(domains).value_or(std::vector<DomainInfo>()),
                           .channels = std::move(channels).value_or(std::vector<EventChannel>())};
}

/// Arranges for the daemon to reply "OK" to the client that requested the live update. This is
/// needed only for oxenstored, because the state stream of C xenstored already contains that reply.
void queue_update_reply(supervisor::Options& options) {
  UpdateMarker marker{.stage = UpdateMarker::Stage::kTakenOver};
  marker.text = "OK";
  auto fd = marker.write();
  if (fd) options.inherited.emplace_back(kUpdateMarkerName, fd.release());
}

/// The steps of a takeover. Everything that reads the saved state or a disk runs in a child
/// process, so that this process survives a crash or a hang, and can still go back.
class IncomingSwap {
 public:
  IncomingSwap(config::Config config, const swap::OxenstoredInvocation* oxenstored,
               std::optional<swap::Predecessor>& predecessor)
      : config_(std::move(config)), oxenstored_(oxenstored), predecessor_(predecessor) {}

  int run(supervisor::Options options) {
    const auto resumable = predecessor_ ? predecessor_->check_resumable()
                                        : rejected("no stock daemon is handing over");
    if (resumable) {
      timeout_ = config_.update_timeout;
      if (config_.start_timeout.count() != 0) timeout_ = std::min(*timeout_, config_.start_timeout);
    } else if (predecessor_) {
      spdlog::warn("live update: a failure cannot be undone: {}", resumable.error().text());
    }

    const bool has_xen = process::detect_xen(config_.xen).present;
    if (has_xen) {
      const auto given = config::given_domids(static_cast<int>(options.command.size()),
                                              c_strings(options.command).data());
      if (const auto chosen = choose_domids(config_, given, DomidChoice::kFirst); !chosen)
        return go_back(chosen.error().text());
    }

    auto imported =
        run_in_child("import", [this](Channel& parent) { return import_state(parent); });
    if (!imported) {
      if (report_.read().empty()) discard_imported_state();  // It may have been written.
      return go_back(imported.error().text());
    }
    for (supervisor::Message& message : *imported) {
      message.type == MessageType::kKept
          ? void(options.inherited.emplace_back(message.name, message.fd.release()))
          : options.command.push_back(message.name);
    }
    const bool rebinds_ports =
        has_xen && std::ranges::count(*imported, kEventFdName, &supervisor::Message::name) == 0;
    if (rebinds_ports && predecessor_) predecessor_->close_event_device();
    if (oxenstored_ != nullptr) queue_update_reply(options);
    if (resumable) {
      options.inherited.emplace_back(swap::TakeoverReport::kName,
                                     ::fcntl(report_.fd(), F_DUPFD_CLOEXEC, 3));
    }
    options.takeover_timeout = timeout_;
    options.on_ready = [this] {
      predecessor_.reset();
      if (const auto removed = make_posix_env()->remove_file(saved_state()); !removed)
        spdlog::warn("live update: {}", removed.error().text());
      VXS_CRASH_POINT("takeover-ended");
    };
    const auto exit_status = supervisor::run(options);
    if (exit_status) return *exit_status;
    const std::string reported = report_.read();
    if (resumable)
      undo("release of the rings", [this] { return predecessor_->restore_xen_state(); });
    discard_imported_state();
    return go_back(reported.empty() ? exit_status.error().text() : reported);
  }

 private:
  using Channel = supervisor::Channel;
  using MessageType = supervisor::MessageType;
  using SteadyClock = std::chrono::steady_clock;

  [[nodiscard]] std::string saved_state() const {
    return oxenstored_ != nullptr ? swap::dump_path() : swap::stream_path();
  }

  void restart_log() const {
    logging::start(process::is_daemon_mode() ? logging::Target::kSyslog
                                             : logging::Target::kStandardError);
    spdlog::set_level(log_level_);
  }

  /// Calls `use` with an empty store.
  auto with_initial_state(const auto& use) const {
    const auto env = make_posix_env();
    store::TreeStats stats;
    store::PermTable perms;
    return use(swap::InitialState{.env = *env,
                                  .perms = perms,
                                  .tree = initial_tree(stats, perms, config_.control_domid),
                                  .boot_id = boot_id(),
                                  .time_us = SystemClock().wall_us(),
                                  .oxenstored = oxenstored_});
  }

  /// Imports the state, and sends the daemon's descriptors and additional options to `parent`.
  Result<void> import_state(Channel& parent) const {
    const auto result = VXS_TRY(with_initial_state([this](swap::InitialState initial) {
      initial.xen = query_xen(config_);
      return swap::take_over(config_, std::move(initial));
    }));
    for (const auto& warning : result.warnings) spdlog::warn("live update: {}", warning);
    spdlog::info("live update: {}", result.summary);
    const std::map<std::string, int> fds(result.descriptors.begin(), result.descriptors.end());
    for (const auto& [name, fd] : fds) {
      if (fd < 0) return rejected("cannot import the state: out of file descriptors");
      parent.queue({.type = MessageType::kKept, .name = name});
    }
    for (const std::string& option : result.options)
      parent.queue({.type = MessageType::kArgument, .name = option});
    while (parent.send_pending([&fds](const std::string& name) { return fds.at(name); }))
      (void)parent.wait(POLLOUT, SteadyClock::now() + std::chrono::seconds(1));
    return {};
  }

  /// Runs a step of the way back. Its failure does not stop the others.
  void undo(const char* name, const std::function<Result<void>()>& step) {
    if (const auto done = run_in_child(name, [&step](Channel&) { return step(); }); !done)
      spdlog::warn("live update: {}", done.error().text());
  }

  void discard_imported_state() {
    if (!timeout_) return;  // Without a way back, the next daemon needs that state.
    undo("removal of the imported state", [this] {
      return with_initial_state([this](swap::InitialState initial) {
        return swap::discard_imported_state(config_, std::move(initial));
      });
    });
  }

  /// Returns only if the host is left without a daemon.
  int go_back(std::string reason) const {
    if (predecessor_) reason += "; " + predecessor_->resume(reason, config_).text();
    spdlog::critical(
        "live update: {}. The previous daemon has exited and the new one cannot take over. Its "
        "state is in {}; load it with 'vxs import --replace'",
        reason, saved_state());
    return 1;
  }

  /// Runs `work` in a child process for up to timeout_, and returns the messages that it has sent.
  Result<std::vector<supervisor::Message>> run_in_child(
      const std::string& name, const std::function<Result<void>(Channel&)>& work) {
    auto ends = VXS_TRY(Channel::make_pair());
    report_.write("");
    logging::stop();  // Its thread would not exist in the child.
    const pid_t pid = ::fork();
    const int fork_error = errno;
    restart_log();
    if (pid < 0) return os_error("cannot start the " + name, fork_error);
    if (pid == 0) {
      ends.first.reset();
      exit_after(work, Channel(std::move(ends.second)));
    }
    ends.second.reset();
    auto child = VXS_TRY(supervisor::Child::adopt(pid));
    auto messages = receive_all(Channel(std::move(ends.first)), name);
    if (!messages) child.signal(SIGKILL);
    // A child that is blocked in the kernel cannot exit, but never runs its own code again.
    constexpr int kExitTimeoutMs = 2000;
    pollfd exited{child.fd(), POLLIN, 0};
    const auto status = ::poll(&exited, 1, kExitTimeoutMs) > 0 ? child.reap() : std::nullopt;
    if (!messages || status == 0) return messages;
    if (std::string reported = report_.read(); !reported.empty()) return rejected(reported);
    return rejected("the " + name + " crashed" +
                    (status ? " (" + supervisor::describe_status(*status) + ')' : ""));
  }

  [[noreturn]] void exit_after(const std::function<Result<void>(Channel&)>& work, Channel parent) {
    (void)::prctl(PR_SET_PDEATHSIG, SIGKILL);
    Result<void> result;
    try {
      result = work(parent);
    } catch (const std::exception& error) {
      result = rejected(error.what());
    }
    if (!result) report_.write(result.error().text());
    logging::stop();
    ::_exit(result ? 0 : 1);
  }

  Result<std::vector<supervisor::Message>> receive_all(Channel child,
                                                       const std::string& name) const {
    const auto deadline = SteadyClock::now() + timeout_.value_or(std::chrono::hours(24));
    for (std::vector<supervisor::Message> messages;;) {
      supervisor::Message message;
      const auto received = child.receive(message);
      if (received == Channel::ReceiveResult::kClosed) return messages;
      if (received == Channel::ReceiveResult::kWouldBlock) {
        if (child.wait(POLLIN, deadline)) continue;
        return rejected("the " + name + " did not finish in time",
                        "check that the state directory responds, or raise update-timeout");
      }
      if (received == Channel::ReceiveResult::kMalformed ||
          (message.type == MessageType::kKept && !message.fd))
        return rejected("cannot receive the result of the " + name + ": out of file descriptors");
      messages.push_back(std::move(message));
    }
  }

  config::Config config_;
  const swap::OxenstoredInvocation* oxenstored_;
  std::optional<swap::Predecessor>& predecessor_;  ///< Reset once a daemon is ready.
  const spdlog::level::level_enum log_level_ = spdlog::get_level();
  swap::TakeoverReport report_ = swap::TakeoverReport::create();
  /// The time for each step. Unset if there is no way back, because waiting is then the best hope.
  std::optional<std::chrono::milliseconds> timeout_;
};

}  // namespace

int take_over(supervisor::Options options, const config::Config& config,
              const swap::OxenstoredInvocation* oxenstored,
              std::optional<swap::Predecessor>& predecessor) {
  VXS_CRASH_POINT("takeover-executed");
  return IncomingSwap(config, oxenstored, predecessor).run(std::move(options));
}

int reply_to_oxenstored_probe(const Result<void>& result) {
  if (result) return 0;
  std::fprintf(stderr, "vxenstored: %s\n", result.error().text().c_str());
  logging::start(logging::Target::kSyslog);
  spdlog::error("live update refused; oxenstored keeps running: {}", result.error().text());
  return 1;
}

}  // namespace vxs::daemon
