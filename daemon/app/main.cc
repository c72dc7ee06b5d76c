// Entry point of vxenstored. In daemon mode this process becomes the supervisor and runs the same
// binary again with -N as the actual daemon (docs/explanation/architecture.md, "Supervisor"). It does the same
// with -U, which C xenstored appends to its own command line when it executes vxenstored in a live
// update.
#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <exception>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "daemon/app/daemon.hh"
#include "daemon/app/former_configuration.hh"
#include "daemon/app/host.hh"
#include "daemon/app/initial_tree.hh"
#include "daemon/app/listener.hh"
#include "daemon/app/plural.hh"
#include "daemon/app/reconfigure.hh"
#include "daemon/app/start_times.hh"
#include "daemon/host/config/options.hh"
#include "daemon/host/logging/log.hh"
#include "daemon/host/process/daemon_form.hh"
#include "daemon/host/process/heap.hh"
#include "daemon/host/process/instance.hh"
#include "daemon/host/process/second_start.hh"
#include "daemon/host/process/signals.hh"
#include "daemon/host/process/xen_probe.hh"
#include "daemon/host/version.hh"
#include "daemon/supervisor/client.hh"
#include "daemon/supervisor/service_manager.hh"
#include "daemon/supervisor/supervisor.hh"
#include "daemon/update/from_oxenstored.hh"
#include "daemon/update/take_over.hh"
#include "daemon/update/update_note.hh"
#include "daemon/xen/domain_list.hh"
#include "store/crash_point.hh"

namespace {

using namespace vxs;

process::KeptLocks take_locks(supervisor::Inheritance& inheritance) {
  process::KeptLocks locks;
  for (const char* name :
       {process::kStateLock, process::kJournalLock, process::kPidFileLock, process::kSocketLock}) {
    for (auto& kept : inheritance.descriptors) {
      if (kept.name == name) locks[name] = std::move(kept.fd);
    }
  }
  return locks;
}

/// Passes the locks to the supervisor as well, so that no other process can acquire them while the
/// daemon is being restarted.
void keep_locks(supervisor::Client& supervisor, const process::Instance& instance) {
  for (const auto& [name, fd] : instance.locks()) {
    fd >= 0 ? void(supervisor.keep(name, fd)) : supervisor.release(name);
  }
}

/// Returns a duplicate of the update marker's descriptor if this process is the new daemon of a
/// live update, otherwise an invalid descriptor.
process::Descriptor note_of_trial(const supervisor::Inheritance& inheritance) {
  if (inheritance.update != supervisor::UpdateRole::kTrial) return {};
  for (const auto& kept : inheritance.descriptors) {
    if (kept.name == daemon::kUpdateName) {
      return process::Descriptor(::fcntl(kept.fd.get(), F_DUPFD_CLOEXEC, 0));
    }
  }
  return {};
}

/// Builds a Config from the command line, the environment and the configuration file.
class Configuration {
 public:
  Configuration(int argc, char** argv)
      : argc_(argc), argv_(argv), environment_(config::process_environment()) {}

  [[nodiscard]] const std::string& directory() const { return environment_.working_directory; }
  [[nodiscard]] tl::expected<config::Config, config::EarlyExit> read() const {
    return config::parse_config(argc_, argv_, environment_);
  }
  /// Saves `config` in the supervisor, for the daemon that is started if this one crashes.
  void keep(const config::Config& config, supervisor::Client* supervisor) {
    if (supervisor == nullptr) return;
    if (auto kept = daemon::keep_configuration(*supervisor, config)) kept_ = std::move(kept);
  }
  /// Rereads the configuration file and applies it. Must not be called during a request.
  void reload(const daemon::Reconfigured& parts, supervisor::Client* supervisor) {
    const auto next =
        config::parse_config_again(argc_, argv_, environment_, parts.config.config_file);
    if (!next) {
      spdlog::error(
          "configuration: reload failed, keeping the previous settings until the file is fixed and "
          "reloaded (SIGHUP): {}",
          next.error().text);
      return;
    }
    if (next->config_file.empty()) return;  // there is no configuration file
    parts.config.config_file = next->config_file;
    parts.config.config_text = next->config_text;
    // Save before applying, so that a value that is logged as changed survives a crash.
    keep(parts.config, supervisor);
    daemon::reconfigure(parts, *next);
  }
  /// Builds a Config as if `file` were the configuration file.
  [[nodiscard]] tl::expected<config::Config, config::ConfigError> with(
      const daemon::ConfigurationFile& file) const {
    config::Environment environment = environment_;
    environment.config_text = file.text;
    if (file.name.empty()) environment.default_config_file.clear();
    return config::parse_config_again(argc_, argv_, environment, file.name);
  }
  /// Returns the configuration to use for this start. `parsed` is the result of read(). After a
  /// crash, settings that require a restart come from the previous daemon. The other settings come
  /// from the current file if it is valid, and otherwise from the last file that was loaded.
  [[nodiscard]] tl::expected<config::Config, config::EarlyExit> of_this_start(
      const tl::expected<config::Config, config::EarlyExit>& read,
      const supervisor::Inheritance& inheritance) const {
    const auto former = daemon::former_configuration(inheritance);
    if (!former) return read;
    const auto started = with(former->started);
    const auto taken =
        read ? tl::expected<config::Config, config::ConfigError>(*read) : with(former->taken);
    if (!started || !taken) return read;
    return config::after_crash(*taken, *started);
  }

 private:
  int argc_;
  char** argv_;
  config::Environment environment_;
  process::Descriptor kept_;  ///< the copy that save() passed to the supervisor
};

int say(const config::EarlyExit& exit) {
  std::fputs(exit.text.c_str(), exit.exit_code == 0 ? stdout : stderr);
  return exit.exit_code;
}

supervisor::ServiceManager find_service_manager() {
  std::vector<supervisor::KeptDescriptor> unused;
  return supervisor::ServiceManager::from_environment(unused);
}

/// Reports success to the waiting shell or service manager when another daemon is already running.
void say_served(const std::string& sentence, supervisor::ServiceManager manager) {
  std::printf("vxenstored: %s\n", sentence.c_str());
  std::fflush(stdout);
  (void)manager.tell("READY=1");
}

/// Reports a configuration error on a first start and returns the exit status. The status is 0 if a
/// daemon is already serving the socket, because that daemon continues with its own configuration
/// and a package upgrade must not fail.
int refuse(const Configuration& configuration, const config::EarlyExit& exit) {
  const int code = say(exit);
  const auto but_the_file = configuration.with(daemon::ConfigurationFile());
  if (code == 0 || !but_the_file || but_the_file->live_update) return code;
  const auto served = process::served_at(but_the_file->socket_path);
  if (!served) return code;
  say_served(*served, find_service_manager());
  return 0;
}

void log_ready(daemon::Server& server, const config::Config& config) {
  const daemon::Domains& domains = server.domains();
  const auto introduced =
      std::ranges::count_if(domains.ids(), [&](DomId domid) { return domains.introduced(domid); });
  spdlog::info("vxenstored {} ready: {}, {}, socket {}", daemon::kVersion,
               daemon::plural(server.head().tree().node_count(), "node"),
               daemon::plural(static_cast<std::uint64_t>(introduced), "domain"),
               config.socket_path);
}

/// Starts and runs the daemon, and returns the exit status. Start-up errors are reported through
/// `startup`, which notifies the waiting parent process (I5). `parsed` is the result of reading the
/// current configuration.
int serve(Configuration& configuration, const tl::expected<config::Config, config::EarlyExit>& read,
          process::Startup& startup, daemon::StartTimes& times) {
  std::optional<process::LargePages> large_pages(std::in_place);
  process::Descriptor trial;
  const bool in_daemon_form = process::supervisor_in_daemon_form();
  const bool silent = startup.background() || in_daemon_form;
  // A daemon that is restarted after a crash has no terminal, so write errors to the log as well.
  const auto log_if_silent = [&](const std::string& text) {
    if (silent) spdlog::critical("{}", text);
  };
  const auto fail = [&](const std::string& text) {
    if (trial) daemon::UpdateNote::tell(trial.get(), text);
    log_if_silent(text);
    startup.fail(text);
    return 1;
  };
  VXS_CRASH_POINT("start-executed");
  supervisor::Inheritance inheritance;
  auto adopted = supervisor::Client::adopt(inheritance);
  daemon::take_handed_over(inheritance);
  logging::start(silent ? logging::Target::kSyslog : logging::Target::kStandardError);
  if (!adopted) return fail(adopted.error().text);
  supervisor::Client* const supervisor = adopted->get();
  trial = note_of_trial(inheritance);
  const auto effective = configuration.of_this_start(read, inheritance);
  if (!effective) {
    const std::string& text = effective.error().text;
    if (trial) daemon::UpdateNote::tell(trial.get(), text.substr(0, text.find('\n')));
    log_if_silent(text);
    return inheritance.descriptors.empty() ? refuse(configuration, effective.error())
                                           : say(effective.error());
  }
  config::Config config = *effective;
  daemon::set_log_level(config.log_level);
  auto manager = supervisor == nullptr ? find_service_manager() : supervisor::ServiceManager();
  times.mark("supervisor");
  for (const auto& warning : config.warnings) spdlog::warn("{}", warning);

  const auto xen = process::find_xen(config.xen);
  if (trial && !config.keep_connections) {
    return fail("these options disable preserve-connections, so clients would be disconnected");
  }
  daemon::Listener listener(config, supervisor);
  auto instance =
      process::Instance::acquire(config, listener.take(inheritance), take_locks(inheritance));
  // A restarted daemon has inherited clients, so it must not defer to another daemon.
  if (!instance && inheritance.descriptors.empty()) {
    auto beside = process::start_beside(config, std::move(instance).error());
    if (!beside) return fail(beside.error().text);
    if (const auto* served = std::get_if<std::string>(&*beside)) {
      say_served(*served, std::move(manager));
      startup.succeed();
      return 0;
    }
    instance = std::get<process::Instance>(*std::move(beside));
  }
  if (!instance) return fail(instance.error().text);
  if (!instance->state_lock() && config.history) {
    config.history = false;
    spdlog::error("{}; history is disabled until the next start",
                  instance->state_lock().error().text);
  }
  spdlog::info("{}", xen.sentence);
  for (const auto& lost : instance->lost()) {
    spdlog::error("{}; continuing without it", lost);
  }
  listener.begin(instance->socket());
  // In a live update the supervisor already holds the socket and locks, so leave them unchanged.
  if (!trial) {
    listener.keep();
    if (supervisor != nullptr) keep_locks(*supervisor, *instance);
  }
  times.mark("locks");
  const auto end_process = [&](int journal_end) {
    const bool kept = supervisor != nullptr &&
                      supervisor->keep(daemon::kJournalEndName, journal_end) &&
                      supervisor->await_supervisor();
    // Release the service manager or parent now, because the next daemon cannot notify them.
    (void)manager.tell("READY=1");
    startup.succeed();
    logging::stop();
    if (!kept && journal_end >= 0) daemon::execute_again(journal_end);
    ::_exit(supervisor::kJournalFailed);
  };
  auto daemon = daemon::Daemon::create(config, xen, listener, times, end_process, supervisor,
                                       std::move(inheritance));
  if (!daemon) {
    // With quorum durability the replicator decides whether to retry, because it may have to
    // restore the state first.
    const bool last = config.durability == store::Durability::kQuorum && !trial;
    if (supervisor != nullptr && last) supervisor->stopping();
    instance->leave();
    return fail(daemon.error().text);
  }
  const auto publish = [&](pid_t pid) { return instance->publish_pid(pid); };
  const auto published = publish(supervisor != nullptr ? supervisor->supervisor_pid() : ::getpid());
  if (!published) return fail(published.error().text);
  const auto write_pid_file = [&](pid_t pid) {
    if (const auto told = publish(pid); !told) spdlog::warn("{}", told.error().text);
  };
  const auto reload = [&] { configuration.reload((*daemon)->configurable(), supervisor); };
  configuration.keep((*daemon)->configurable().config, supervisor);
  // If the file differs from the one in effect, reload it to log which changes were not applied and
  // why.
  if (!read || read->config_text != config.start_text) reload();
  // Send READY first. With Type=notify, the parent that succeed() releases must not exit before
  // systemd receives it.
  if (supervisor != nullptr) {
    if (in_daemon_form) process::standard_descriptors_to_null();
    supervisor->ready((*daemon)->room());
    // Until this point the live update could have failed, and the old daemon would have needed its
    // locks back.
    if (trial) keep_locks(*supervisor, *instance);
  } else if (!manager.tell("READY=1")) {
    spdlog::warn(
        "cannot send the readiness notification; the service manager may terminate the daemon");
  }
  startup.succeed();
  large_pages.reset();
  times.mark("ready");
  log_ready((*daemon)->configurable().server, config);
  spdlog::debug("{}", times.sentence());
  (*daemon)->run({.write_pid_file = write_pid_file, .reload_configuration = reload});
  (void)manager.tell("STOPPING=1");
  if (supervisor != nullptr) {
    for (const auto& lock : instance->locks()) supervisor->release(lock.first);
  }
  instance->retire();
  return 0;
}

/// Returns supervisor options that run this binary as the daemon.
supervisor::Options supervise_ourselves(int argc, char** argv, bool in_daemon_form) {
  supervisor::Options options;
  options.command.assign(argv, argv + argc);
  options.command.insert(options.command.begin() + 1, "-N");
  options.binary = "/proc/self/exe";
  if (in_daemon_form) process::name_daemon_form();
  return options;
}

/// Runs the supervisor and returns the exit status. Used in daemon mode with preserved connections,
/// and to replace a supervisor that has crashed, whichever mode that supervisor ran in.
int supervise(int argc, char** argv, process::Startup& startup, bool in_daemon_form,
              config::LogLevel log_level) {
  auto options = supervise_ourselves(argc, argv, in_daemon_form);
  bool ready = false;
  options.on_ready = [&] {
    ready = true;
    startup.succeed();
  };
  logging::start(in_daemon_form ? logging::Target::kSyslog : logging::Target::kStandardError);
  daemon::set_log_level(log_level);
  const auto ended = supervisor::run(options);
  if (!ended) {
    startup.fail(ended.error().text);
    return 1;
  }
  if (!ready) startup.fail(fmt::format("the daemon exited with status {} during start-up", *ended));
  return *ended;
}

std::optional<swap::XenNow> ask_xen(const config::Config& config) {
  if (!process::find_xen(config.xen).present) return std::nullopt;
  const auto list = daemon::DomainList::open();
  if (!list) {
    spdlog::error("live update: {}", list.error());
    return std::nullopt;
  }
  auto domains = list->all();
  auto channels = list->event_channels();
  if (!domains || !channels) {
    spdlog::error("live update: cannot list the domains and event channels: {}",
                  std::strerror(domains ? channels.error() : domains.error()));
  }
  return swap::XenNow{
      .domains = std::move(domains).value_or(std::vector<daemon::DomainInfo>()),
      .channels = std::move(channels).value_or(std::vector<daemon::EventChannel>())};
}

/// Returns the exit status for oxenstored's compatibility probe. oxenstored proceeds with a live
/// update only if it is 0. It does not show the reason for a refusal, so the reason is logged.
int answer_oxenstored(const process::StartResult<void>& can) {
  if (can) return 0;
  std::fprintf(stderr, "vxenstored: %s\n", can.error().text.c_str());
  logging::start(logging::Target::kSyslog);
  spdlog::error("live update refused; oxenstored keeps running: {}", can.error().text);
  logging::stop();
  return 1;
}

/// Handles a hot swap that failed before any state was taken over. If the previous daemon was
/// oxenstored, re-executes it so that clients are unaffected. Returns an exit status only if that
/// is not possible.
int give_up(const swap::Oxenstored* oxenstored, std::string why) {
  if (oxenstored != nullptr) {
    const auto failed = swap::go_back(*oxenstored, why);
    why += "; cannot restart oxenstored: " + failed.text;
  }
  spdlog::critical(
      "live update: {}. The previous daemon has exited and cannot be replaced. Its state is in {}; "
      "load it with `vxs import`",
      why, oxenstored != nullptr ? swap::dump_path() : swap::stream_path());
  return 1;
}

/// Handles an invalid configuration when this process was started by oxenstored.
int refuse_oxenstored(const swap::Oxenstored& oxenstored, const config::EarlyExit& exit) {
  constexpr std::string_view kOurName = "vxenstored: ";
  std::string why = exit.text.substr(0, exit.text.find('\n'));
  if (why.starts_with(kOurName)) why.erase(0, kOurName.size());
  if (oxenstored.only_asks) return answer_oxenstored(process::start_error(why));
  logging::start(logging::Target::kSyslog);
  const int code = give_up(&oxenstored, why);
  logging::stop();
  return code;
}

/// Arranges for the daemon to reply "OK" to the client that requested the live update. This is
/// needed only for oxenstored, because the state stream of C xenstored already contains that reply.
void promise_answer(swap::TakenOver& taken) {
  daemon::UpdateNote note{.stage = daemon::UpdateNote::Stage::kTakenOver};
  note.text = "OK";
  auto fd = note.write();
  if (fd) taken.descriptors.emplace_back(daemon::kUpdateName, fd.release());
}

/// Implements -U: a stock daemon has executed this binary, which continues with its state (H7). The
/// clients stay connected, so there is no socket to create and no process is waiting for READY.
int take_over(int argc, char** argv, const config::Config& config,
              const swap::Oxenstored* oxenstored) {
  VXS_CRASH_POINT("take-over-executed");
  auto options = supervise_ourselves(argc, argv, config.daemonize);
  logging::start(config.daemonize ? logging::Target::kSyslog : logging::Target::kStandardError);
  daemon::set_log_level(config.log_level);
  if (!config.keep_connections) {
    spdlog::warn(
        "overriding the configuration: a hot swap requires --durability process and "
        "--preserve-connections on to keep clients and guests connected");
    options.command.insert(options.command.end(),
                           {"--durability", "process", "--preserve-connections", "on"});
  }
  const auto env = store::make_posix_env();
  store::TreeStats stats;
  store::PermTable perms;
  auto taken =
      swap::take_over(config, {.env = *env,
                               .perms = perms,
                               .tree = daemon::initial_tree(stats, perms, config.control_domid),
                               .boot_id = daemon::boot_id(),
                               .time_us = daemon::SystemClock().wall_us(),
                               .xen = ask_xen(config),
                               .oxenstored = oxenstored});
  if (!taken) return give_up(oxenstored, taken.error().text);
  if (oxenstored != nullptr) promise_answer(*taken);
  for (const auto& note : taken->notes) spdlog::warn("live update: {}", note);
  spdlog::info("live update: {}", taken->summary);
  options.command.insert(options.command.end(), taken->options.begin(), taken->options.end());
  options.inherited = std::move(taken->descriptors);
  options.on_ready = [&] {
    if (const auto removed = env->remove_file(taken->stream); !removed) {
      spdlog::warn("live update: {}", removed.error().what);
    }
    VXS_CRASH_POINT("take-over-ended");
  };
  const auto ended = supervisor::run(options);
  if (!ended) {
    spdlog::critical("live update: {}; the previous state is in {}", ended.error().text,
                     taken->stream);
    return 1;
  }
  return *ended;
}

}  // namespace

int main(int argc, char** argv) {
  daemon::StartTimes times;
  if (const auto result = config::check_config(argc, argv, config::process_environment())) {
    return say(*result);
  }
  process::normalise_process();
  process::prepare_signals();
  process::bound_heaps();
  auto oxenstored = swap::started_by_oxenstored(argc, argv);
  std::vector<char*> words;
  if (oxenstored) {
    for (std::string& word : oxenstored->words) words.push_back(word.data());
    argc = static_cast<int>(words.size());
    argv = words.data();
  }
  Configuration configuration(argc, argv);
  const auto config = configuration.read();
  // Record the working directory for processes that are started later with the same arguments,
  // after this process has changed directory.
  ::setenv(config::kDirectoryVariable, configuration.directory().c_str(), 1);
  // If the supervisor crashes, the daemon starts a replacement, which is already in the background.
  const bool successor = std::getenv(supervisor::kAdoptVariable) != nullptr;
  const bool supervised = std::getenv(supervisor::kChannelVariable) != nullptr;
  const bool executed_again = std::getenv(daemon::kJournalEndVariable) != nullptr;
  // These processes can start with an invalid configuration file, because the supervisor holds the
  // previous daemon's configuration.
  const bool goes_on = successor || supervised || executed_again;
  if (!config && (!goes_on || config.error().exit_code == 0)) {
    return oxenstored ? refuse_oxenstored(*oxenstored, config.error())
                      : refuse(configuration, config.error());
  }
  if (oxenstored && oxenstored->only_asks) {
    return answer_oxenstored(swap::could_take_over(*config));
  }
  (void)process::raise_descriptor_limit();
  times.mark("options");
  const bool takes_over = !goes_on && config->live_update;
  const bool in_background = config && config->daemonize;
  auto startup = in_background && !successor && !takes_over
                     ? process::Startup::in_background()
                     : process::StartResult<process::Startup>(process::Startup::in_foreground());
  if (!startup) {
    std::fprintf(stderr, "vxenstored: %s\n", startup.error().text.c_str());
    return 1;
  }
  int code = 1;
  try {
    if (takes_over) {
      code = take_over(argc, argv, *config, oxenstored ? &*oxenstored : nullptr);
    } else if (successor || (in_background && config->keep_connections)) {
      code = supervise(argc, argv, *startup, !successor || process::supervisor_in_daemon_form(),
                       config ? config->log_level : config::LogLevel::kInfo);
    } else {
      code = serve(configuration, config, *startup, times);
    }
  } catch (const std::exception& error) {
    spdlog::critical("fatal error: {}", error.what());
    startup->fail(error.what());
  }
  logging::stop();
  return code;
}
