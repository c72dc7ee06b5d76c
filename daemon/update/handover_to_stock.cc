#include "daemon/update/handover_to_stock.hh"

#include <elf.h>
#include <fmt/format.h>
#include <glob.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <set>
#include <string_view>
#include <utility>

#include "daemon/server/connection/connection.hh"
#include "daemon/server/execution/live_update_messages.hh"
#include "store/base/crash_point.hh"
#include "store/journal/format/segment_format.hh"
#include "store/migration/import_state.hh"

namespace vxs::swap {

using store::migration::LiveConnection;

namespace {

constexpr std::string_view kLiveUpdateFlag = "-U";
/// Every C xenstored since Xen 4.15 contains this file name.
constexpr std::string_view kStreamFile = "state_dump";

/// Returns true if the file contains `needle`.
bool file_contains(int fd, std::string_view needle) {
  constexpr std::size_t kChunkSize = std::size_t{1} << 16;
  // A typical binary is about 200 KiB.
  constexpr std::uint64_t kMaxScanBytes = std::uint64_t{64} << 20;
  std::string window;
  for (std::uint64_t offset = 0; offset < kMaxScanBytes;) {
    std::string chunk(kChunkSize, '\0');
    const ssize_t bytes_read = ::pread(fd, chunk.data(), chunk.size(), static_cast<off_t>(offset));
    if (bytes_read <= 0) return false;
    window.append(chunk, 0, static_cast<std::size_t>(bytes_read));
    if (window.find(needle) != std::string::npos) return true;
    window.erase(0, window.size() - std::min(window.size(), needle.size() - 1));
    offset += static_cast<std::uint64_t>(bytes_read);
  }
  return false;
}

void add_quota(config::Quota quota, std::uint32_t value, std::vector<std::string>& args) {
  using config::Quota;
  const auto add = [&](std::string_view option, std::string_view name = {}) {
    args.emplace_back(option);
    args.push_back(std::string(name) + (name.empty() ? "" : "=") + std::to_string(value));
  };
  switch (quota) {
    case Quota::kNodes:
      return add("-E");
    case Quota::kNodeSize:
      return add("-S");
    case Quota::kWatches:
      return add("-W");
    case Quota::kTransactions:
      return add("-t");
    case Quota::kNodePermissions:
      return add("-A");
    case Quota::kPathMax:
      return add("-M");
    case Quota::kSoftMemory:
      return add("-q", "memory");
    default:
      return add("-Q", config::quota_info(quota).name);
  }
}

/// C xenstored drops a stub domain's target unless it has already restored the target's ring.
auto with_targets_first(const HandoverState& state) {
  const auto chain_length = [&domains = state.system.domains](const auto& connection) {
    std::set<DomId> stubs;  // They can form a cycle.
    auto domain = domains.find(connection.ring.value_or(kDomIdInvalid));
    while (domain != domains.end() && domain->second.target != kDomIdInvalid &&
           stubs.insert(domain->first).second)
      domain = domains.find(domain->second.target);
    return stubs.size();
  };
  auto connections = state.connections;
  std::ranges::stable_sort(connections, {}, chain_length);
  return connections;
}

}  // namespace

Result<void> check_stock_can_load(daemon::Server& server) {
  if (server.remover().has_dead_domains() || server.lifecycle().needs_rescan())
    return rejected("The nodes of a destroyed domain are still being removed. Try again.");
  for (const auto& [owner, account] : server.accounts().all()) {
    // The stream gives the nodes of a dead owner to the daemon's own domain.
    const bool is_dead =
        owner.incarnation == kIncarnationStale ||
        server.domains().state().is_dead({.domid = owner.domid, .incarnation = owner.incarnation});
    if (is_dead || server.domains().is_introduced(owner.domid) ||
        account->usage(config::Quota::kNodes).used == 0)
      continue;
    return rejected(fmt::format(
        "Domain {} owns nodes but has not been introduced, which would make C "
        "xenstored abort. Try again when the domain is running or its nodes are removed.",
        owner.domid));
  }
  return {};
}

std::vector<std::string> split_args(std::string_view text, std::string_view separators) {
  std::vector<std::string> args;
  for (auto offset = text.find_first_not_of(separators); offset != std::string_view::npos;
       offset = text.find_first_not_of(separators, offset)) {
    const auto end = std::min(text.find_first_of(separators, offset), text.size());
    args.emplace_back(text.substr(offset, end - offset));
    offset = end;
  }
  return args;
}

std::vector<std::string> stock_command(const config::Config& config,
                                       const config::QuotaSettings& quotas, bool in_foreground,
                                       const std::string& file,
                                       const std::optional<std::string>& command_line) {
  std::vector<std::string> args{file};
  for (const auto& [name, stock_default] : store::migration::stock_default_quotas()) {
    const config::Quota quota = *config::quota_from_name(name);
    // Xen 4.17 enforces some limits of 0, instead of treating them as unlimited.
    const std::uint32_t value = quotas[quota] == 0 ? config::kQuotaValueMax : quotas[quota];
    if (value != stock_default) add_quota(quota, value, args);
  }
  // All releases accept these options, but only in their long form. Without them, Xen 4.21 and
  // later would detect the domids, even one that is 0 here.
  if (config.store_domid != 0 || config.control_domid != 0) {
    args.insert(args.end(), {"--master-domid", std::to_string(config.store_domid), "--priv-domid",
                             std::to_string(config.control_domid)});
  }
  if (command_line) {
    for (auto& arg : split_args(*command_line)) args.push_back(std::move(arg));
    const bool has_flag = std::find(args.begin() + 1, args.end(), kLiveUpdateFlag) != args.end();
    if (!has_flag) args.emplace_back(kLiveUpdateFlag);
    return args;
  }
  const auto add = [&args](const char* option, std::string value) {
    args.emplace_back(option);
    args.push_back(std::move(value));
  };
  if (in_foreground) args.emplace_back("-N");
  if (!config.pid_file.empty()) add("--pid-file", config.pid_file);
  if (!config.trace_file.empty()) add("-T", config.trace_file);
  if (config.keep_orphans) args.emplace_back("-K");
  if (config.event_port != 0) add("--event", std::to_string(config.event_port));
  const config::Config defaults;
  if (config.watch_event_timeout != defaults.watch_event_timeout) {
    add("-w", "watch-event=" + std::to_string(config.watch_event_timeout.count()));
  }
  args.emplace_back(kLiveUpdateFlag);
  return args;
}

bool supports_stream_v2(int fd) { return file_contains(fd, daemon::kVersionNotSupported); }

std::uint32_t stock_features(int fd) {
  if (!file_contains(fd, "GET_QUOTA")) return daemon::kFeatureError;
  return daemon::kFeatureError | daemon::kFeatureWatchDepth | daemon::kFeatureDomIdAny;
}

bool elf_contains(int fd, std::string_view needle) {
  std::array<char, SELFMAG> magic{};
  return ::pread(fd, magic.data(), magic.size(), 0) == SELFMAG &&
         std::memcmp(magic.data(), ELFMAG, SELFMAG) == 0 && file_contains(fd, needle);
}

bool accepts_state_stream(int fd) { return elf_contains(fd, kStreamFile); }

std::vector<std::string> installed_daemons(const std::string& release) {
  glob_t found{};
  std::vector<std::string> paths;
  if (::glob(("/usr/lib/xen-" + release + "/bin/xenstored").c_str(), 0, nullptr, &found) == 0)
    paths.assign(found.gl_pathv, found.gl_pathv + found.gl_pathc);
  ::globfree(&found);
  return paths;
}

Result<store::migration::ExportResult> write_stream(const HandoverState& state, EnvFile& file) {
  auto exported =
      VXS_TRY(store::migration::export_state(state.tree, state.system, with_targets_first(state),
                                             {.version = state.version,
                                              .descriptors = state.descriptors,
                                              .store_domid = state.config.store_domid,
                                              .offered_features = daemon::kOfferedFeatures,
                                              .known_features = state.features,
                                              .watch_depths = false,
                                              .path_max = state.path_max}));
  VXS_TRY(file.truncate(0));
  if (auto written = file.write_at(0, exported.stream); !written) {
    (void)file.truncate(0);  // The file system is probably full.
    return tl::unexpected(std::move(written).error());
  }
  VXS_CRASH_POINT("swap-stream-written");
  return exported;
}

Result<std::pair<std::string, std::string>> stage_empty_checkpoint(
    Env& env, const std::string& journal_dir, const store::CheckpointMeta& meta,
    const store::Tree& empty_tree) {
  const auto prepared = store::prepare_checkpoint(env, journal_dir, meta, empty_tree, {});
  if (!prepared) return rejected(prepared.error().message, prepared.error().hint);
  const std::string name = journal_dir + "/" + store::checkpoint_name(meta.seq);
  return std::pair(name + ".tmp", name);
}

void append_ok_reply(const protocol::Header& request, LiveConnection& requester) {
  const auto first = protocol::decode_frame(requester.input);
  if (first.status == protocol::DecodeStatus::kFrame && first.header.type == request.type &&
      first.header.req_id == request.req_id) {
    requester.input.erase(0, first.consumed);
  }
  constexpr std::string_view kOk("OK\0", 3);
  (void)protocol::append_frame(requester.output, protocol::MessageType::kControl, request.req_id,
                               request.tx_id, kOk);
}

}  // namespace vxs::swap
