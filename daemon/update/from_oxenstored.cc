#include "daemon/update/from_oxenstored.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <optional>
#include <utility>

#include "daemon/config/values.hh"
#include "daemon/process/directories.hh"
#include "daemon/process/instance.hh"
#include "daemon/process/xen_probe.hh"
#include "daemon/supervisor/protocol/elf_note.hh"
#include "daemon/update/handover_to_stock.hh"
#include "daemon/update/inherited_files.hh"
#include "daemon/xen/xen_hypervisor.hh"
#include "protocol/escape.hh"
#include "protocol/wire.hh"
#include "store/base/descriptor.hh"
#include "store/base/env.hh"
#include "store/base/result.hh"
#include "store/base/text.hh"
#include "store/migration/stream/dump_reader.hh"

namespace vxs::swap {
namespace {

using namespace std::chrono_literals;

struct OxenstoredOption {
  std::string_view name;
  bool has_value;
  bool pass_through;  ///< vxenstored has the same option with the same meaning.
};
constexpr std::array<OxenstoredOption, 10> kOxenstoredOptions{
    {{"--no-fork", false, true},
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
constexpr std::string_view kDumpHeader = "$xenstored-dump-format";
/// `xenstore-control` repeats its request once a second.
constexpr auto kRequesterTimeout = 2s;

// --- oxenstored configuration ------------------------------------------------

/// Maps an oxenstored quota to the equivalent vxenstored quota. vxenstored-enable has the same
/// table.
struct QuotaMapping {
  std::string_view key;
  std::uint32_t packaged_default;  ///< The value in the oxenstored.conf that Xen installs.
  config::Quota quota;
  bool optional;  ///< "quota-activate = false" disables it.
};
constexpr std::array<QuotaMapping, 6> kQuotaMappings{
    {{"quota-maxentity", 1000, config::Quota::kNodes, true},
     {"quota-maxsize", 2048, config::Quota::kNodeSize, true},
     {"quota-maxwatch", 100, config::Quota::kWatches, true},
     {"quota-transaction", 10, config::Quota::kTransactions, false},
     {"quota-maxrequests", 1024, config::Quota::kTransactionRequests, false},
     {"quota-path-max", 1024, config::Quota::kPathMax, false}}};

/// Returns the value of the last "key = value" line for `key`, or an empty string.
std::string_view find_setting(std::string_view text, std::string_view key) {
  std::string_view found;
  while (!text.empty()) {
    std::string_view line = consume_until(text, '\n');
    const auto setting = split_once(consume_until(line, '#'), "=");
    if (setting && trim(setting->first) == key) found = trim(setting->second);
  }
  return found;
}

/// Returns the path of a directory whose listing exceeds the maximum payload size, or an empty
/// string if there is none.
std::string find_large_directory(const store::Tree& tree) {
  std::string found;
  tree.walk([&found](std::string_view path, const store::Node& node) {
    if (node.child_names_bytes() > protocol::kMaxPayload) found = path;
    return found.empty();
  });
  return found;
}

/// True if `tree` is from an oxenstored that has DIRECTORY_PART instead of large replies.
bool has_directory_part(const store::Tree& tree) {
  const store::Node* const node = tree.find(kProgramNode);
  return node != nullptr && is_xapi_oxenstored(std::string(node->value()));
}

// --- Resuming oxenstored -----------------------------------------------------

std::string to_hex(std::string_view text) {
  std::string result;
  for (const char c : text) result += fmt::format("{:02x}", static_cast<unsigned char>(c));
  return result;
}

/// The executable path and the client sockets recorded in a state dump. They may be wrong if the
/// dump is corrupt.
struct DumpSummary {
  std::string program;
  std::vector<pollfd> clients;
};
DumpSummary scan_dump(const std::string& text) {
  DumpSummary summary;
  // Parse only the relevant lines, because any other line may be the one that failed to import.
  std::string lines = std::string(kDumpHeader) + "\n";
  const std::string program = "store," + to_hex(kProgramNode) + ",";
  for (std::size_t offset = 0; offset < text.size();) {
    const std::size_t end = std::min(text.find('\n', offset), text.size() - 1) + 1;
    const std::string_view line = std::string_view(text).substr(offset, end - offset);
    if (line.starts_with(program) || line.starts_with("socket,")) lines += line;
    offset = end;
  }
  store::migration::stream::DumpReader reader(lines);
  for (auto record = reader.next(); record; record = reader.next()) {
    if (std::holds_alternative<store::migration::stream::End>(*record)) break;
    if (const auto* const node = std::get_if<store::migration::stream::Node>(&*record)) {
      summary.program = node->value;
    } else if (const auto* const connection =
                   std::get_if<store::migration::stream::Connection>(&*record)) {
      summary.clients.push_back(
          {std::get<store::migration::stream::SocketSpec>(connection->spec).fd, POLLIN, 0});
    }
  }
  return summary;
}

/// If the client's next request is `live-update -s`, consumes it and replies with `text`. Returns
/// true if the reply was sent.
bool reply_to_update_request(int fd, std::string_view text) {
  std::array<char, protocol::kHeaderSize + protocol::kMaxPayload> bytes{};
  const ssize_t received = ::recv(fd, bytes.data(), bytes.size(), MSG_PEEK | MSG_DONTWAIT);
  if (received <= 0) return false;
  const auto frame = protocol::decode_frame({bytes.data(), static_cast<std::size_t>(received)});
  constexpr std::string_view kStartCommand("live-update\0-s\0", 15);
  if (frame.status != protocol::DecodeStatus::kFrame || !frame.payload.starts_with(kStartCommand) ||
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

void notify_requester(std::vector<pollfd> clients, std::string_view text) {
  const auto deadline = std::chrono::steady_clock::now() + kRequesterTimeout;
  for (;;) {
    const auto remaining =
        std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
    if (remaining <= 0ms ||
        ::poll(clients.data(), clients.size(), static_cast<int>(remaining.count())) <= 0) {
      return;
    }
    for (pollfd& client : clients) {
      if (client.revents == 0) continue;
      if (reply_to_update_request(client.fd, text)) return;
      client.fd = -1;  // Leave other requests for oxenstored.
    }
  }
}

}  // namespace

std::optional<OxenstoredInvocation> parse_oxenstored_invocation(int argc, const char* const* argv) {
  if (std::find(argv, argv + argc, std::string_view("--live")) == argv + argc) return std::nullopt;
  OxenstoredInvocation invocation;
  invocation.original_args = {argv[0]};
  invocation.daemon_args = {argv[0], "-U"};
  for (int i = 1; i < argc; ++i) {
    const std::string_view arg = argv[i];
    const auto known_option =
        std::find_if(kOxenstoredOptions.begin(), kOxenstoredOptions.end(),
                     [arg](const auto& option) { return option.name == arg; });
    if (arg == "--help") {
      invocation.probe_only = true;
    } else if (known_option == kOxenstoredOptions.end()) {
      // `xenstore-control live-update -c` passes the whole command line as a single argument.
      for (std::string& part : split_args(arg)) invocation.daemon_args.push_back(std::move(part));
    } else {
      const bool has_value = known_option->has_value && i + 1 < argc;
      const char* const* const end = argv + i + (has_value ? 2 : 1);
      invocation.original_args.insert(invocation.original_args.end(), argv + i, end);
      if (known_option->pass_through)
        invocation.daemon_args.insert(invocation.daemon_args.end(), argv + i, end);
      if (has_value) ++i;
      if (has_value && arg == "--config-file") invocation.config_file = argv[i];
    }
  }
  return invocation;
}

Result<void> check_takeover(const config::Config& config) {
  if (listening_socket().empty())
    return rejected("not started by oxenstored: no listening socket was inherited");
  VXS_TRY(check_socket_path(config.socket_path, "oxenstored"));
  VXS_TRY(process::prepare_directories(config));
  process::InheritedLocks no_locks;
  VXS_TRY(process::DirectoryLocks::acquire(config, no_locks));
  if (!process::detect_xen(config.xen).present) return {};
  VXS_TRY(daemon::XenHypervisor::open({}));
  return {};
}

std::vector<std::string> compatibility_options(const OxenstoredInvocation& invocation,
                                               const config::Config& config,
                                               const store::Tree& tree,
                                               std::vector<std::string>& warnings) {
  std::vector<std::string> options;
  const auto env = make_posix_env();
  const std::string text = env->read_file(invocation.config_file).value_or("");
  for (const QuotaMapping& mapping : kQuotaMappings) {
    const config::QuotaInfo& info = config::quota_info(mapping.quota);
    const bool deactivated = mapping.optional && find_setting(text, "quota-activate") == "false";
    const std::string_view key = deactivated ? "quota-activate" : mapping.key;
    const std::string_view value = find_setting(text, key);
    const auto number = config::parse_number(deactivated || value.starts_with('-') ? "0" : value,
                                             config::kQuotaValueMax);
    const bool overridden = config.quotas[mapping.quota] != info.default_value;
    if (!number || *number == mapping.packaged_default || overridden) continue;
    const std::string setting = std::string(info.name) + "=" + std::to_string(*number);
    options.insert(options.end(), {"-Q", setting});
    warnings.push_back(
        std::string(key) + " = " + std::string(value) + " from " + invocation.config_file +
        " remains in effect; to keep it after a reboot, set " + std::string(info.name) + " = " +
        std::to_string(*number) + " in the [quota] table of vxenstored.toml");
  }
  const std::string_view pid_file = find_setting(text, "pid-file");
  if (config.pid_file.empty() && !pid_file.empty()) {
    options.insert(options.end(), {"--pid-file", std::string(pid_file)});
  }
  const std::string directory = config.large_directory_replies ? "" : find_large_directory(tree);
  if (!directory.empty() && !has_directory_part(tree)) {
    options.insert(options.end(), {"--large-directory-replies", "on"});
    warnings.push_back("directory " + protocol::escaped(directory) +
                       " needs large replies, which remain enabled; to keep them after a reboot, "
                       "set large-directory-replies = true in vxenstored.toml");
  }
  return options;
}

bool is_xapi_oxenstored(const std::string& program) {
  const Descriptor file(::open(program.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
  return elf_contains(file.get(), "DIRECTORY_PART");
}

Result<std::string> find_oxenstored() {
  std::string path = scan_dump(VXS_TRY(make_posix_env()->read_file(dump_path()))).program;
  const Descriptor program(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
  if (elf_contains(program.get(), kDumpHeader) && !process::read_elf_note(program.get()))
    return path;
  return rejected("cannot find an oxenstored binary at '" + protocol::escaped(path) + "'");
}

void report_failure_to_requester(std::string_view reason) {
  notify_requester(scan_dump(make_posix_env()->read_file(dump_path()).value_or("")).clients,
                   reason);
}

}  // namespace vxs::swap
