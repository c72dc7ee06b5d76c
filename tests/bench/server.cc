#include "tests/bench/server.hh"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdlib>
#include <fstream>
#include <thread>
#include <utility>

#include "tests/bench/bulk.hh"
#include "tests/bench/connection.hh"
#include "tests/bench/echo_server.hh"
#include "tests/bench/error.hh"
#include "tests/support/contents.hh"

namespace vxs::bench {

namespace {

constexpr int kStartTimeoutMs = 20'000;
// All domids that the workloads use must exist in the fake hypervisor, because C xenstored 4.17
// does not grant permissions to domains that do not exist.
constexpr const char* kFakeDomains = "1-4095";

constexpr std::array<std::pair<ServerKind, const char*>, 6> kServerNames{
    {{ServerKind::kEcho, "echo"},
     {ServerKind::kStockC, "c"},
     {ServerKind::kStockOcaml, "o"},
     {ServerKind::kVxenstored, "vxs"},
     {ServerKind::kSupervised, "supervised"},
     {ServerKind::kBaseline, "baseline"}}};

std::string log_tail(const std::filesystem::path& log) {
  std::string text = support::contents(log);
  constexpr std::size_t kMaxBytes = 2000;
  return text.size() > kMaxBytes ? text.substr(text.size() - kMaxBytes) : text;
}

std::string machine_path(const std::filesystem::path& directory) { return directory / "machine"; }

Command stock_command(ServerKind kind, const std::filesystem::path& directory,
                      const ServerPaths& paths, bool guests) {
  Command command;
  command.arguments = {paths.run_stock, kind == ServerKind::kStockC ? "c" : "ocaml",
                       directory / "run"};
  command.environment = {{"FAKEXEN_LIB", paths.fakexen}};
  command.environment.emplace_back("FAKEXEN_DOMAINS", guests ? "" : kFakeDomains);
  if (guests) command.environment.emplace_back("FAKEXEN_DIR", machine_path(directory));
  command.log = directory / "log";
  return command;
}

Command command_with_guests(const std::filesystem::path& directory, const ServerPaths& paths) {
  Command command = vxenstored_command(directory, paths);
  std::replace(command.arguments.begin(), command.arguments.end(), std::string("off"),
               std::string("on"));
  command.environment.emplace_back("FAKEXEN_DIR", machine_path(directory));
  command.environment.emplace_back("LD_PRELOAD", paths.fakexen);
  return command;
}

Command daemon_command(const std::filesystem::path& directory, const ServerPaths& paths,
                       bool guests) {
  return guests ? command_with_guests(directory, paths) : vxenstored_command(directory, paths);
}

std::unique_ptr<Process> start_server(ServerKind kind, const std::filesystem::path& directory,
                                      const std::string& socket_path, const ServerPaths& paths,
                                      bool guests) {
  switch (kind) {
    case ServerKind::kEcho:
      return std::make_unique<Process>([&] { return run_echo_server(socket_path); });
    case ServerKind::kVxenstored:
      return std::make_unique<Process>(daemon_command(directory, paths, guests));
    case ServerKind::kSupervised:
      return std::make_unique<Process>(
          supervised_command(daemon_command(directory, paths, guests), paths));
    case ServerKind::kBaseline: {
      if (paths.baseline.empty()) throw BenchError("server 'baseline' requires --baseline");
      ServerPaths baseline_paths = paths;
      baseline_paths.vxenstored = paths.baseline;
      return start_server(ServerKind::kSupervised, directory, socket_path, baseline_paths, guests);
    }
    case ServerKind::kStockC:
    case ServerKind::kStockOcaml:
      break;
  }
  return std::make_unique<Process>(stock_command(kind, directory, paths, guests));
}

bool is_responding(const std::string& socket_path) {
  try {
    Connection connection(socket_path);
    bool sent = false;
    run_pipelined(connection, [&](std::string& out) {
      if (sent) return false;
      append_request(out, MessageType::kDirectory, 0, {path_body("/")});
      sent = true;
      return true;
    });
    return true;
  } catch (const BenchError&) {
    return false;  // The daemon is not listening yet.
  }
}

}  // namespace

ServerPaths default_server_paths() {
  // Set by tests/support/default_paths.c.
  const std::filesystem::path build = std::getenv("VXS_BUILD_DIR");
  const std::filesystem::path source = std::getenv("VXS_SOURCE_DIR");
  ServerPaths paths;
  paths.vxenstored = build / "daemon" / "vxenstored";
  paths.run_stock = source / "tests" / "fakexen" / "run-stock";
  paths.fakexen = build / "tests" / "fakexen" / "libfakexen.so";
  return paths;
}

std::string server_name(ServerKind kind) {
  for (const auto& [candidate, name] : kServerNames) {
    if (candidate == kind) return name;
  }
  return "?";
}

ServerKind server_kind(const std::string& name) {
  for (const auto& [kind, candidate] : kServerNames) {
    if (name == candidate) return kind;
  }
  throw BenchError("unknown server '" + name +
                   "': expected echo, c, o, vxs, supervised or baseline");
}

Command vxenstored_command(const std::filesystem::path& directory, const ServerPaths& paths) {
  const std::filesystem::path run = directory / "run";
  std::filesystem::create_directories(run);
  Command command;
  command.arguments = {paths.vxenstored, "--no-fork",
                       "--xen",          "off",
                       "--state-dir",    directory / "state",
                       "--journal-dir",  directory / "journal",
                       "--pid-file",     run / "vxenstored.pid",
                       "--durability",   "process",
                       "--history",      "on"};
  command.arguments.insert(command.arguments.end(), paths.extra_options.begin(),
                           paths.extra_options.end());
  command.environment = {{"XENSTORED_RUNDIR", run}};
  command.log = directory / "log";
  return command;
}

Command supervised_command(Command daemon, const ServerPaths& paths) {
  std::vector<std::string> arguments{paths.vxenstored.parent_path() / "vxenstored-supervise",
                                     "--backoff-max", "0", "--"};
  arguments.insert(arguments.end(), daemon.arguments.begin(), daemon.arguments.end());
  daemon.arguments = std::move(arguments);
  daemon.parent_death_signal = SIGTERM;
  return daemon;
}

pid_t find_daemon_pid(pid_t supervisor) {
  const std::string pid = std::to_string(supervisor);
  std::ifstream children("/proc/" + pid + "/task/" + pid + "/children");
  pid_t first = -1;
  return children >> first ? first : -1;
}

void wait_until_ready(Process& process, const std::string& socket_path,
                      const std::filesystem::path& log, int timeout_ms) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(timeout_ms);
  while (!is_responding(socket_path)) {
    if (!process.running()) {
      throw BenchError("the daemon exited during start-up; its log ends with:\n" + log_tail(log));
    }
    if (std::chrono::steady_clock::now() > deadline) {
      throw BenchError("timed out waiting for the daemon; its log ends with:\n" + log_tail(log));
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(2));
  }
}

Server::Server(ServerKind kind, const ServerPaths& paths, bool guests)
    : kind_(kind), socket_path_(directory_.path() / "run" / "socket") {
  std::filesystem::create_directories(directory_.path() / "run");
  std::filesystem::create_directories(machine_path(directory_.path()));
  process_ = start_server(kind, directory_.path(), socket_path_, paths, guests);
  try {
    wait_until_ready(*process_, socket_path_, directory_.path() / "log", kStartTimeoutMs);
  } catch (const BenchError& error) {
    throw BenchError("server " + server_name(kind) + ": " + error.what());
  }
  pid_ = is_supervised() ? find_daemon_pid(process_->pid()) : process_->pid();
}

Server::~Server() {
  if (is_supervised() && process_) process_->stop(SIGTERM, kStartTimeoutMs);
}

std::string Server::machine_directory() const { return machine_path(directory_.path()); }

void Server::require_alive() {
  if (!process_->running()) {
    throw BenchError("the daemon exited unexpectedly; its log ends with:\n" +
                     log_tail(directory_.path() / "log"));
  }
}

}  // namespace vxs::bench
