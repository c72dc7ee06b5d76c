#include "tests/bench/server.hh"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <optional>
#include <thread>
#include <utility>

#include "tests/bench/error.hh"
#include "tests/bench/usage.hh"
#include "tests/support/contents.hh"
#include "tests/support/eventually.hh"
#include "tests/support/processes.hh"
#include "tests/support/shell.hh"
#include "tests/support/status_field.hh"
#include "tests/support/vxenstored_process.hh"
#include "tests/support/xen_program.hh"

namespace vxs::bench {

namespace {

using namespace std::chrono_literals;

constexpr std::chrono::milliseconds kServerTimeout = 5min;

std::string log_tail(const std::filesystem::path& log) {
  constexpr std::size_t kMaxBytes = 2000;
  const std::string text = support::contents(log);
  return text.substr(text.size() - std::min(text.size(), kMaxBytes));
}

void repeat_until(const std::string& goal, const std::function<bool()>& is_done) {
  if (!support::eventually(is_done, kServerTimeout, 30ms)) {
    throw BenchError("timed out waiting for " + goal);
  }
}

void set_option(Command& command, std::string_view option, const std::string& value) {
  *std::next(std::ranges::find(command.arguments, option)) = value;
}

}  // namespace

// tests/support/default_paths.c sets the variable.
std::filesystem::path default_build() { return std::getenv("VXS_BUILD_DIR"); }

std::string stock_version() {
  if (std::getenv("XEN_BIN") != nullptr) {
    const char* version = std::getenv("XEN_VERSION");
    return version != nullptr ? version : "unknown";
  }
  const CapturedOutput query =
      support::run_in_shell("owner=$(dpkg-query -S " + support::xen_program("xenstored") +
                            ") && dpkg-query -W -f '${Version}' ${owner%%:*}");
  return query.wait_status == 0 ? query.text : "unknown";
}

Command vxenstored_command(const std::filesystem::path& directory,
                           const std::filesystem::path& build) {
  const std::filesystem::path run = directory / "run";
  std::filesystem::create_directories(run);
  return {.arguments = {build / "daemon" / "vxenstored", "--no-fork", "--xen", "off", "--state-dir",
                        directory / "state", "--journal-dir", directory / "journal", "--pid-file",
                        run / "vxenstored.pid"},
          .environment = {{"XENSTORED_RUNDIR", run}},
          .log = directory / "log",
          .parent_death_signal = SIGINT};
}

Client connect_when_ready(Process& process, const std::string& socket_path,
                          const std::filesystem::path& log) {
  std::optional<Client> client;
  const auto has_replied = [&] {
    try {
      client.emplace(socket_path).call(request(support::kDirectory, {"/"}));
    } catch (const BenchError&) {
      client.reset();  // The daemon is not listening yet.
    }
    return client.has_value();
  };
  support::eventually([&] { return !process.running() || has_replied(); }, kServerTimeout);
  if (client) return *std::move(client);
  throw BenchError("cannot start the daemon; its log ends with:\n" + log_tail(log));
}

Server::Server(const ServerOptions& options)
    : options_(options),
      state_(options.state_parent),
      notify_socket_(directory_.path() + "/notify"),
      systemd_(options.systemd.empty()
                   ? nullptr
                   : std::make_unique<PrivateSystemd>(options.systemd, directory_.path())),
      process_(start()),
      control_(connect_when_ready(*process_, socket_path(), directory_.path() + "/log")) {}

Server::~Server() {
  if (options_.kind != ServerKind::kVxenstored) return;
  // As in vxenstored.service.
  process_->stop(SIGINT, static_cast<int>(kServerTimeout.count()));
  support::expect_no_crash(support::contents(directory_.path() + "/log"));
}

std::unique_ptr<Process> Server::start() const {
  std::filesystem::create_directories(machine_directory());
  const std::string library = default_build() / "tests" / "fakexen" / "libfakexen.so";
  Command command = vxenstored_command(directory_.path(), options_.build);
  command.cgroup = options_.cgroup;
  command.environment.emplace_back("FAKEXEN_DIR", machine_directory());
  const std::string run_stock =
      std::filesystem::path(std::getenv("VXS_SOURCE_DIR")) / "tests" / "fakexen" / "run-stock";
  switch (options_.kind) {
    case ServerKind::kStockC:
      support::require_xen_utils();
      command.arguments = {run_stock, "c", directory_.path() + "/run"};
      command.environment.emplace_back("FAKEXEN_LIB", library);
      break;
    case ServerKind::kStockOcaml:
      support::require_xen_utils();
      command.arguments = {run_stock, "ocaml", directory_.path() + "/run"};
      command.environment.emplace_back("FAKEXEN_LIB", library);
      break;
    case ServerKind::kVxenstored:
      set_option(command, "--xen", "on");
      set_option(command, "--state-dir", state_directory());
      command.arguments.insert(command.arguments.end(), {"--backoff-max", "0ms"});
      command.environment.emplace_back("LD_PRELOAD", library);
      if (systemd_) return std::make_unique<Process>(systemd_->command_for(command));
      command.environment.emplace_back("NOTIFY_SOCKET", directory_.path() + "/notify");
      command.environment.emplace_back("VXENSTORED_MANAGED", "1");
      break;
  }
  return std::make_unique<Process>(command);
}

std::string Server::log() const { return log_tail(directory_.path() + "/log"); }

pid_t Server::root_pid() const {
  if (!systemd_) return process_->pid();
  const std::vector<pid_t> children = support::children_of(process_->pid());
  if (children.empty()) throw BenchError("the unit has stopped; its log ends with:\n" + log());
  return children.front();  // The oldest one.
}

std::vector<pid_t> Server::processes() const { return process_tree(root_pid()); }

pid_t Server::serving_pid() const {
  if (options_.kind != ServerKind::kVxenstored) return root_pid();
  const pid_t daemon = support::daemon_of(root_pid());
  return daemon != 0 ? daemon : -1;
}

CpuTime Server::cpu() const {
  const double systemd_us = systemd_ ? systemd_->cpu_us() : 0;
  return {main_thread_cpu_us(serving_pid()) - status_cpu_us_,
          cpu_us(processes()) - status_cpu_us_ + systemd_us, systemd_us};
}

double Server::unpageable_bytes() const {
  const std::vector<pid_t> tree = processes();
  const std::filesystem::path run = directory_.path() + "/run";
  // On a real host, the logs of the stock daemons are on disk.
  return private_bytes(tree) + memfd_bytes(tree) + file_bytes(run) - file_bytes(run / "log") +
         journal_bytes();
}

double Server::journal_bytes() const { return file_bytes(directory_.path() + "/journal"); }

std::string Server::status(const std::string& field) {
  const pid_t pid = serving_pid();
  const double before = main_thread_cpu_us(pid);
  const std::string text = control_.call(request(support::kControl, {"vxs-status"}));
  support::wait_until_asleep(pid);  // The kernel updates the counter when the thread sleeps.
  status_cpu_us_ += main_thread_cpu_us(pid) - before;
  std::string value = support::status_field(text, field);
  if (value.empty()) throw BenchError("the status has no field " + field);
  return value;
}

void Server::wait_until_idle() {
  constexpr double kMaxIdleCpuUs = 300;
  repeat_until("the daemon to become idle", [&] {
    if (!process_->running()) throw BenchError("the daemon exited; its log ends with:\n" + log());
    const double before = cpu_us(process_tree(process_->pid()));
    // Delay: the measurement window.
    std::this_thread::sleep_for(options_.kind == ServerKind::kVxenstored ? 30ms : 2ms);
    const std::vector<pid_t> tree = process_tree(process_->pid());
    return cpu_us(tree) - before < kMaxIdleCpuUs && !is_busy(tree);
  });
}

void Server::settle() {
  repeat_until("the history to catch up", [&] {
    const bool is_published =
        options_.kind != ServerKind::kVxenstored || status("history-lag-records") == "0";
    wait_until_idle();
    return is_published;
  });
}

void Server::publish() {
  repeat_until("the history to catch up", [&] {
    const bool is_published =
        options_.kind != ServerKind::kVxenstored || status("history-lag-records") == "0";
    return support::eventually([&] { return !is_busy(process_tree(process_->pid())); }) &&
           is_published;
  });
}

}  // namespace vxs::bench
