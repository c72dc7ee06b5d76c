// Entry point of vxenstored. In daemon mode this process becomes the supervisor and runs the same
// binary again with -N as the actual daemon (docs/explanation/architecture.md, "Supervisor"). It
// does the same with -U, which C xenstored appends to its own command line when it executes
// vxenstored in a live update.
#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "daemon/app/daemon.hh"
#include "daemon/app/start_times.hh"
#include "daemon/app/supervisor_role.hh"
#include "daemon/config/options.hh"
#include "daemon/config/reload/config_loader.hh"
#include "daemon/config/reload/reconfigure.hh"
#include "daemon/config/reload/saved_configuration.hh"
#include "daemon/files/listener.hh"
#include "daemon/logging/log.hh"
#include "daemon/process/daemonize.hh"
#include "daemon/process/heap.hh"
#include "daemon/process/instance.hh"
#include "daemon/process/second_start.hh"
#include "daemon/process/signals.hh"
#include "daemon/process/xen_probe.hh"
#include "daemon/recovery/xen_setup.hh"
#include "daemon/supervisor/client/client.hh"
#include "daemon/supervisor/service_manager.hh"
#include "daemon/update/from_oxenstored.hh"
#include "daemon/update/update_marker.hh"
#include "store/base/crash_point.hh"
#include "store/base/plural.hh"
#include "store/base/version.hh"

namespace {

using namespace vxs;

process::InheritedLocks take_inherited_locks(const config::Config& config,
                                             supervisor::InheritedState& inherited) {
  process::InheritedLocks locks;
  for (const char* name : {process::kStateLock, process::kJournalLock, process::kPidFileLock,
                           process::kSocketLock, process::kLinkedRepository}) {
    for (auto& entry : inherited.descriptors) {
      if (entry.name == name) locks[name] = std::move(entry.fd);
    }
  }
  // The new daemon of a live update may have another state directory.
  if (Descriptor& state = locks[process::kStateLock];
      state && inherited.update == supervisor::UpdateRole::kTrial) {
    std::error_code ignored;
    const auto path =
        std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(state.get()), ignored);
    if (path / "" != std::filesystem::path(config.state_dir) / "") {
      locks[process::kUncheckedStateLock] = std::move(state);
    }
  }
  return locks;
}

/// Passes the locks to the supervisor as well, so that no other process can acquire them while the
/// daemon is being restarted.
void register_locks(supervisor::Client& supervisor, const process::Instance& instance) {
  for (const auto& [name, fd] : instance.locks()) {
    fd >= 0 ? void(supervisor.keep(name, fd)) : supervisor.release(name);
  }
}

/// Returns a duplicate of the update marker's descriptor if this process is the new daemon of a
/// live update, otherwise an invalid descriptor.
Descriptor dup_update_marker(const supervisor::InheritedState& inherited) {
  if (inherited.update != supervisor::UpdateRole::kTrial) return {};
  for (const auto& entry : inherited.descriptors) {
    if (entry.name == daemon::kUpdateMarkerName) {
      return Descriptor(::fcntl(entry.fd.get(), F_DUPFD_CLOEXEC, 0));
    }
  }
  return {};
}

int print_early_exit(const config::EarlyExit& exit) {
  std::fputs(exit.message.c_str(), exit.exit_code == 0 ? stdout : stderr);
  return exit.exit_code;
}

supervisor::ServiceManager find_service_manager() {
  std::vector<supervisor::KeptDescriptor> unused;
  return supervisor::ServiceManager::from_environment(unused);
}

/// Reports success to the waiting shell or service manager when another daemon is already running.
void report_already_running(const std::string& message, supervisor::ServiceManager manager) {
  std::printf("vxenstored: %s\n", message.c_str());
  std::fflush(stdout);
  (void)manager.notify_sync("READY=1");
}

/// Reports a configuration error when this process is not a restarted daemon, and returns the exit
/// status. The status is 0 if a daemon is already serving the socket, because that daemon continues
/// with its own configuration and a package upgrade must not fail.
int handle_config_error(const daemon::ConfigLoader& loader, const config::EarlyExit& exit) {
  const int code = print_early_exit(exit);
  const auto without_file = loader.parse({});
  if (code == 0 || !without_file || without_file->live_update) return code;
  const auto running_message = process::check_already_served(without_file->socket_path);
  if (!running_message) return code;
  report_already_running(*running_message, find_service_manager());
  return 0;
}

void log_ready(daemon::Server& server, const config::Config& config) {
  const daemon::Domains& domains = server.domains();
  const auto introduced = std::ranges::count_if(
      domains.ids(), [&](DomId domid) { return domains.is_introduced(domid); });
  spdlog::info("vxenstored {} ready: {}, {}, socket {}", vxs::version(),
               plural(server.head().tree().node_count(), "node"),
               plural(static_cast<std::uint64_t>(introduced), "domain"), config.socket_path);
}

/// Starts and runs the daemon, and returns the exit status. Start-up errors are reported through
/// `startup`, which notifies the waiting parent process (I5). `parsed` is the result of reading the
/// current configuration.
int serve(daemon::ConfigLoader& loader, const Result<config::Config, config::EarlyExit>& parsed,
          process::Startup& startup, daemon::StartTimes& times, int channel) {
  std::optional<process::ScopedHugePages> huge_pages(std::in_place);
  Descriptor update_marker;
  const bool daemon_mode = process::is_daemon_mode();
  const bool detached = startup.background() || daemon_mode;
  // A daemon that is restarted after a crash has no terminal, so write errors to the log as well.
  const auto log_if_detached = [&](const std::string& text) {
    if (detached) spdlog::critical("{}", text);
  };
  const auto fail = [&](const std::string& text) {
    if (update_marker) daemon::UpdateMarker::record_failure(update_marker.get(), text);
    log_if_detached(text);
    startup.fail(text);
    return 1;
  };
  VXS_CRASH_POINT("start-executed");
  supervisor::InheritedState inherited;
  auto adopted = supervisor::Client::adopt(channel, inherited);
  logging::hold(detached ? logging::Target::kSyslog : logging::Target::kStandardError);
  if (!adopted) return fail(adopted.error().message);
  supervisor::Client* const supervisor = adopted->get();
  update_marker = dup_update_marker(inherited);
  const auto effective = loader.effective_config(parsed, inherited);
  if (!effective) {
    const std::string& text = effective.error().message;
    if (update_marker)
      daemon::UpdateMarker::record_failure(update_marker.get(), text.substr(0, text.find('\n')));
    log_if_detached(text);
    return inherited.descriptors.empty() ? handle_config_error(loader, effective.error())
                                         : print_early_exit(effective.error());
  }
  config::Config config = *effective;
  daemon::set_log_level(config.log_level);
  loader.log_changes(config, inherited);
  auto manager = supervisor == nullptr ? find_service_manager() : supervisor::ServiceManager();
  times.mark("supervisor");
  for (const auto& warning : config.warnings) spdlog::warn("{}", warning);

  const auto xen = process::detect_xen(config.xen);
  if (xen.present) config.store_domid = daemon::find_store_domid(config);
  const daemon::history::HistoryProgram history_program(
      config, inherited.take(daemon::history::kProgramName));
  if (update_marker && config.history_enabled && history_program.fd() < 0) {
    return fail(history_program.error().message);
  }
  daemon::Listener listener(config, supervisor);
  auto instance = process::Instance::acquire(config, listener.take_inherited(inherited),
                                             take_inherited_locks(config, inherited));
  // A restarted daemon has inherited clients, so it must not exit in favour of another daemon.
  if (!instance && inherited.descriptors.empty()) {
    auto second_start = process::resolve_start_conflict(config, std::move(instance).error());
    if (!second_start) return fail(second_start.error().message);
    if (const auto* running_message = std::get_if<std::string>(&*second_start)) {
      report_already_running(*running_message, std::move(manager));
      startup.succeed();
      return 0;
    }
    instance = std::get<process::Instance>(*std::move(second_start));
  }
  if (!instance) return fail(instance.error().message);
  spdlog::info("{}", xen.message);
  for (const auto& lock_error : instance->lock_errors()) {
    spdlog::error("{}; continuing without it", lock_error);
  }
  listener.set_socket(instance->socket());
  // In a live update the supervisor already holds the socket and locks, so leave them unchanged.
  if (!update_marker) {
    listener.register_with_supervisor();
    if (supervisor != nullptr) register_locks(*supervisor, *instance);
  }
  times.mark("locks");
  const bool is_restart = !inherited.descriptors.empty();
  if (manager.active()) (void)manager.connect();  // not possible after confinement
  auto daemon = daemon::Daemon::create(config, xen, *instance, listener, history_program, times,
                                       supervisor, std::move(inherited));
  if (!daemon) {
    // In an HA store, the replicator decides whether to retry, because it may have to
    // restore the state first.
    const bool no_restart = config.ha_store && !update_marker;
    if (supervisor != nullptr && no_restart) supervisor->stopping();
    instance->abort_start();
    return fail(daemon.error().message);
  }
  const auto publish = [&](pid_t pid) { return instance->publish_pid(pid); };
  const auto published = publish(supervisor != nullptr ? supervisor->supervisor_pid() : ::getpid());
  if (!published && (!is_restart || update_marker)) return fail(published.error().message);
  if (!published) spdlog::warn("{}", published.error().message);
  const auto write_pid_file = [&](pid_t pid) {
    if (const auto result = publish(pid); !result) spdlog::warn("{}", result.error().message);
  };
  const auto reload = [&] {
    return loader.reload(loader.read_files(), (*daemon)->reload_targets(), supervisor);
  };
  loader.save((*daemon)->reload_targets().config, supervisor);
  // If the file differs from the one in effect, reload it to log which changes were not applied and
  // why.
  if (!parsed || parsed->files != config.startup_files) reload();
  // Send READY first. With Type=notify, the parent that succeed() releases must not exit before
  // systemd receives it.
  if (supervisor != nullptr) {
    if (daemon_mode) process::redirect_stdio_to_null();
    supervisor->ready((*daemon)->max_clients());
    // Until this point the live update could have failed, and the old daemon would have needed its
    // locks back.
    if (update_marker) register_locks(*supervisor, *instance);
    // After an upgrade of the files, a restarted daemon still needs this version.
    (void)supervisor->keep(daemon::history::kProgramName, history_program.fd());
  } else if (!manager.notify_sync("READY=1")) {
    spdlog::warn(
        "cannot send the readiness notification; the service manager may terminate the daemon");
  }
  startup.succeed();
  huge_pages.reset();
  times.mark("ready");
  log_ready((*daemon)->reload_targets().server, config);
  spdlog::debug("{}", times.summary());
  (*daemon)->run({.write_pid_file = write_pid_file, .reload_configuration = reload});
  (void)manager.notify_sync("STOPPING=1");
  instance->remove_pid_file();
  if (supervisor != nullptr) {
    for (const auto& lock : instance->locks()) supervisor->release(lock.first);
    supervisor->release(daemon::history::kProgramName);
  }
  return 0;
}

}  // namespace

int main(int argc, char** argv) {
  daemon::StartTimes times;
  if (const auto result = config::check_config(argc, argv, config::process_environment())) {
    return print_early_exit(*result);
  }
  process::normalise_process();
  process::prepare_signals();
  process::limit_heaps();
  auto oxenstored = swap::parse_oxenstored_invocation(argc, argv);
  std::vector<char*> arguments;
  if (oxenstored) {
    for (std::string& argument : oxenstored->daemon_args) arguments.push_back(argument.data());
    argc = static_cast<int>(arguments.size());
    argv = arguments.data();
  }
  daemon::ConfigLoader loader(argc, argv);
  const auto config = loader.read();
  // Record the working directory for processes that are started later with the same arguments,
  // after this process has changed directory.
  ::setenv(config::kWorkingDirectoryVariable, loader.working_directory().c_str(), 1);
  // A supervisor that has re-executed itself is already in the background.
  const auto role = supervisor::Role::from_environment();
  const bool has_predecessor = role.kind != supervisor::Role::Kind::kSupervisor;
  if (!config && ((!has_predecessor && std::getenv(supervisor::kManagedVariable) == nullptr) ||
                  oxenstored || config.error().exit_code == 0)) {
    return oxenstored ? daemon::handle_oxenstored_config_error(*oxenstored, config.error())
                      : handle_config_error(loader, config.error());
  }
  if (oxenstored && oxenstored->probe_only) {
    return daemon::reply_to_oxenstored_probe(swap::check_takeover(*config));
  }
  (void)process::raise_descriptor_limit();
  times.mark("options");
  const bool is_hot_swap = !has_predecessor && config && config->live_update;
  const bool in_background = config && config->daemonize;
  auto startup = in_background && !has_predecessor && !is_hot_swap
                     ? process::Startup::in_background()
                     : Result<process::Startup>(process::Startup::in_foreground());
  if (!startup) {
    std::fprintf(stderr, "vxenstored: %s\n", startup.error().message.c_str());
    return 1;
  }
  int code = 1;
  try {
    if (is_hot_swap) {
      code = daemon::take_over(argc, argv, *config, oxenstored ? &*oxenstored : nullptr);
    } else if (role.kind != supervisor::Role::Kind::kDaemon) {
      code = daemon::supervise(
          argc, argv, *startup,
          config ? *config : loader.parse({}).value_or(config::Config()), role.channel);
    } else {
      code = serve(loader, config, *startup, times, role.channel);
    }
  } catch (const std::exception& error) {
    spdlog::critical("fatal error: {}", error.what());
    startup->fail(error.what());
  }
  logging::stop();
  return code;
}
