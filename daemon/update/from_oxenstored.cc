#include "daemon/update/from_oxenstored.hh"

#include <fcntl.h>
#include <poll.h>
#include <spdlog/spdlog.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <optional>
#include <system_error>
#include <utility>

#include "daemon/host/config/words.hh"
#include "daemon/host/logging/log.hh"
#include "daemon/host/process/descriptor.hh"
#include "daemon/host/process/directories.hh"
#include "daemon/host/process/instance.hh"
#include "daemon/host/process/xen_probe.hh"
#include "daemon/supervisor/hand_over.hh"
#include "daemon/update/give_back.hh"
#include "daemon/update/left_behind.hh"
#include "daemon/xen/xen_hypervisor.hh"
#include "protocol/escape.hh"
#include "protocol/migration/dump_reader.hh"
#include "protocol/wire.hh"
#include "store/env.hh"

namespace vxs::swap {
namespace {

using process::start_error;
using process::StartResult;
using namespace std::chrono_literals;

struct ItsOption {
  std::string_view name;
  bool has_value;
  bool is_ours;  ///< vxenstored has the same option with the same meaning.
};
constexpr std::array<ItsOption, 10> kItsOptions{{{"--no-fork", false, true},
                                                 {"--pid-file", true, true},
                                                 {"--config-file", true, false},
                                                 // oxenstored writes no trace file.
                                                 {"-T", true, false},
                                                 {"--live", false, false},
                                                 {"--restart", false, false},
                                                 {"--no-domain-init", false, false},
                                                 {"--no-access-log", false, false},
                                                 {"--reraise-top-level", false, false},
                                                 {"--disable-socket", false, false}}};
/// The header of the state dump. Every oxenstored binary that supports live update contains this
/// string.
constexpr std::string_view kDumpWords = "$xenstored-dump-format";
/// `xenstore-control` repeats its request once a second.
constexpr auto kRequesterAsks = 2s;

/// Returns the path of this process's listening socket, or an empty string if there is none or it
/// is unnamed.
std::string listening_socket() {
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd", error)) {
    const int fd = std::atoi(entry.path().filename().c_str());
    if (!check_socket(fd, true)) continue;
    sockaddr_un address{};
    socklen_t size = sizeof address;
    if (::getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size) != 0) continue;
    const std::size_t most = size - offsetof(sockaddr_un, sun_path);
    return {address.sun_path, std::find(address.sun_path, address.sun_path + most, '\0')};
  }
  return {};
}

// --- oxenstored configuration ------------------------------------------------

/// Maps an oxenstored quota to the equivalent vxenstored quota.
struct SameQuota {
  std::string_view key;
  std::uint32_t usual;  ///< The value in the oxenstored.conf that Xen installs.
  config::Quota quota;
};
constexpr std::array<SameQuota, 5> kSameQuotas{
    {{"quota-maxentity", 1000, config::Quota::kNodes},
     {"quota-maxsize", 2048, config::Quota::kNodeSize},
     {"quota-maxwatch", 100, config::Quota::kWatches},
     {"quota-transaction", 10, config::Quota::kTransactions},
     {"quota-path-max", 1024, config::Quota::kPathMax}}};

std::string_view trimmed(std::string_view text) {
  constexpr std::string_view kSpace = " \t\r";
  const auto begin = text.find_first_not_of(kSpace);
  if (begin == std::string_view::npos) return {};
  return text.substr(begin, text.find_last_not_of(kSpace) - begin + 1);
}

/// Returns the value of the last "key = value" line for `key`, or an empty string.
std::string_view value_of(std::string_view text, std::string_view key) {
  std::string_view found;
  while (!text.empty()) {
    std::string_view line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(line.size() + 1, text.size()));
    line = line.substr(0, line.find('#'));
    const auto equals = line.find('=');
    if (equals == std::string_view::npos || trimmed(line.substr(0, equals)) != key) continue;
    found = trimmed(line.substr(equals + 1));
  }
  return found;
}

/// Returns the path of a directory whose listing exceeds the maximum payload size, or an empty
/// string if there is none.
std::string long_directory(const store::Tree& tree) {
  std::string found;
  tree.walk([&found](std::string_view path, const store::Node& node) {
    if (node.child_names_bytes() > protocol::kMaxPayload) found = path;
    return found.empty();
  });
  return found;
}

// --- Resuming oxenstored -----------------------------------------------------

std::string hexadecimal(std::string_view text) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string result;
  for (const char c : text) {
    result += kDigits[static_cast<unsigned char>(c) >> 4U];
    result += kDigits[static_cast<unsigned char>(c) & 15U];
  }
  return result;
}

/// The executable path and the client sockets recorded in a state dump. They may be wrong if the
/// dump is corrupt.
struct Left {
  std::string program;
  std::vector<pollfd> clients;
};
Left look_at(const std::string& text) {
  Left left;
  // Parse only the relevant lines, because any other line may be the one that failed to import.
  std::string lines = std::string(kDumpWords) + "\n";
  const std::string program = "store," + hexadecimal(kProgramNode) + ",";
  for (std::size_t at = 0; at < text.size();) {
    const std::size_t end = std::min(text.find('\n', at), text.size() - 1) + 1;
    const std::string_view line = std::string_view(text).substr(at, end - at);
    if (line.starts_with(program) || line.starts_with("socket,")) lines += line;
    at = end;
  }
  protocol::migration::DumpReader reader(lines);
  for (auto record = reader.next(); record; record = reader.next()) {
    if (std::holds_alternative<protocol::migration::End>(*record)) break;
    if (const auto* const node = std::get_if<protocol::migration::Node>(&*record)) {
      left.program = node->value;
    } else if (const auto* const one = std::get_if<protocol::migration::Connection>(&*record)) {
      left.clients.push_back({std::get<protocol::migration::SocketSpec>(one->spec).fd, POLLIN, 0});
    }
  }
  return left;
}

/// If the client's next request is `live-update -s`, consumes it and replies with `text`. Returns
/// true if the reply was sent.
bool answer(int fd, std::string_view text) {
  std::array<char, protocol::kHeaderSize + protocol::kMaxPayload> bytes{};
  const ssize_t got = ::recv(fd, bytes.data(), bytes.size(), MSG_PEEK | MSG_DONTWAIT);
  if (got <= 0) return false;
  const auto frame = protocol::decode_frame({bytes.data(), static_cast<std::size_t>(got)});
  constexpr std::string_view kStart("live-update\0-s\0", 15);
  if (frame.status != protocol::DecodeStatus::kFrame || !frame.payload.starts_with(kStart) ||
      frame.header.type != static_cast<std::uint32_t>(protocol::MessageType::kControl)) {
    return false;
  }
  std::string reply;
  const std::string payload = std::string(text.substr(0, protocol::kMaxPayload - 1)) + '\0';
  (void)protocol::append_frame(reply, protocol::MessageType::kControl, frame.header.req_id,
                               frame.header.tx_id, payload);
  (void)::recv(fd, bytes.data(), frame.consumed, MSG_DONTWAIT);
  return ::send(fd, reply.data(), reply.size(), MSG_DONTWAIT | MSG_NOSIGNAL) > 0;
}

/// Sends the error to the client that requested the update. The resumed oxenstored would reply OK.
void tell_requester(std::vector<pollfd> clients, std::string_view text) {
  const auto until = std::chrono::steady_clock::now() + kRequesterAsks;
  for (;;) {
    const auto left =
        std::chrono::ceil<std::chrono::milliseconds>(until - std::chrono::steady_clock::now());
    if (left <= 0ms ||
        ::poll(clients.data(), clients.size(), static_cast<int>(left.count())) <= 0) {
      return;
    }
    for (pollfd& one : clients) {
      if (one.revents == 0) continue;
      if (answer(one.fd, text)) return;
      one.fd = -1;  // Leave other requests for oxenstored.
    }
  }
}

}  // namespace

std::optional<Oxenstored> started_by_oxenstored(int argc, const char* const* argv) {
  if (std::find(argv, argv + argc, std::string_view("--live")) == argv + argc) return std::nullopt;
  Oxenstored found;
  found.own = {argv[0]};
  found.words = {argv[0], "-U"};
  for (int i = 1; i < argc; ++i) {
    const std::string_view word = argv[i];
    const auto its = std::find_if(kItsOptions.begin(), kItsOptions.end(),
                                  [word](const auto& option) { return option.name == word; });
    if (word == "--help") {
      found.only_asks = true;
    } else if (its == kItsOptions.end()) {
      // `xenstore-control live-update -c` passes the whole command line as a single argument.
      for (std::string& part : words_of(word)) found.words.push_back(std::move(part));
    } else {
      const bool has_value = its->has_value && i + 1 < argc;
      const char* const* const end = argv + i + (has_value ? 2 : 1);
      found.own.insert(found.own.end(), argv + i, end);
      if (its->is_ours) found.words.insert(found.words.end(), argv + i, end);
      if (has_value) ++i;
      if (has_value && word == "--config-file") found.config_file = argv[i];
    }
  }
  return found;
}

std::string dump_path() { return left_file("db"); }

StartResult<void> could_take_over(const config::Config& config) {
  const std::string socket = listening_socket();
  if (socket.empty())
    return start_error("not started by oxenstored: no listening socket was inherited");
  std::error_code error;
  // The socket file may have been removed. That is not an error, because vxenstored recreates it.
  if (socket != config.socket_path &&
      !std::filesystem::equivalent(socket, config.socket_path, error)) {
    return start_error("socket path mismatch: oxenstored listens on " + socket +
                       ", but vxenstored is configured for " + config.socket_path);
  }
  if (auto made = process::prepare_directories(config); !made) return made;
  process::KeptLocks none;
  const auto locks = process::DirectoryLocks::acquire(config, none);
  if (!locks) return tl::unexpected(locks.error());
  if (!process::find_xen(config.xen).present) return {};
  const auto xen = daemon::XenHypervisor::open({});
  if (!xen) return start_error(xen.error());
  return {};
}

std::vector<std::string> options_to_go_on(const Oxenstored& former, const config::Config& config,
                                          const store::Tree& tree,
                                          std::vector<std::string>& notes) {
  std::vector<std::string> options;
  const auto env = store::make_posix_env();
  const std::string text = env->read_file(former.config_file).value_or("");
  for (const SameQuota& same : kSameQuotas) {
    const config::QuotaInfo& info = config::quota_info(same.quota);
    const std::string_view value = value_of(text, same.key);
    const auto number = config::parse_number(value, config::kQuotaValueMax);
    const bool ours_is_set = config.quotas[same.quota] != info.default_value;
    if (!number || *number == same.usual || ours_is_set) continue;
    const std::string word = std::string(info.name) + "=" + std::string(value);
    options.insert(options.end(), {"-Q", word});
    notes.push_back(std::string(same.key) + " = " + std::string(value) + " from " +
                    former.config_file + " remains in effect; to keep it after a reboot, add -Q " +
                    word);
  }
  const std::string_view pid_file = value_of(text, "pid-file");
  if (config.pid_file.empty() && !pid_file.empty()) {
    options.insert(options.end(), {"--pid-file", std::string(pid_file)});
  }
  const std::string directory = config.long_directories ? "" : long_directory(tree);
  if (!directory.empty()) {
    options.insert(options.end(), {"--large-directory-replies", "on"});
    notes.push_back("directory " + protocol::escaped(directory) +
                    " needs large replies, which remain enabled; to keep them after a reboot, add "
                    "--large-directory-replies on");
  }
  return options;
}

process::StartError go_back(const Oxenstored& former, std::string_view why) {
  const auto env = store::make_posix_env();
  const auto text = env->read_file(dump_path());
  if (!text) return {text.error().what};
  const Left left = look_at(*text);
  const process::Descriptor program(::open(left.program.c_str(), O_RDONLY | O_CLOEXEC));
  if (!program || !is_program_with(program.get(), kDumpWords)) {
    return {"cannot find an oxenstored binary at '" + protocol::escaped(left.program) + "'"};
  }
  // Without the listening socket, oxenstored would run alongside the real daemon and serve no
  // clients.
  if (listening_socket().empty())
    return {"not started by oxenstored: no listening socket was inherited"};
  tell_requester(left.clients, why);
  spdlog::error("live update: {}; resuming {}", why, left.program);
  logging::stop();
  supervisor::HandOver order{.file = left.program, .arguments = former.own};
  order.arguments.front() = left.program;
  auto failed = supervisor::become(order, [](const std::string&) { return -1; });
  logging::start(logging::Target::kSyslog);
  return failed;
}

}  // namespace vxs::swap
