#include "daemon/update/give_back.hh"

#include <elf.h>
#include <glob.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <string_view>
#include <utility>

#include "daemon/server/connection.hh"
#include "daemon/server/live_update_words.hh"
#include "daemon/update/take_over.hh"
#include "store/crash_point.hh"
#include "store/journal/format.hh"

namespace vxs::swap {

using process::start_error;
using process::StartResult;
using store::migration::LiveConnection;

namespace {

constexpr std::string_view kLiveUpdate = "-U";
/// Every C xenstored since Xen 4.15 contains this file name.
constexpr std::string_view kStreamFile = "state_dump";

/// Returns true if the file contains `needle`.
bool contains(int fd, std::string_view words) {
  constexpr std::size_t kPiece = std::size_t{1} << 16;
  // A typical binary is about 200 KiB.
  constexpr std::uint64_t kMostBytes = std::uint64_t{64} << 20;
  std::string window;
  for (std::uint64_t at = 0; at < kMostBytes;) {
    std::string piece(kPiece, '\0');
    const ssize_t got = ::pread(fd, piece.data(), piece.size(), static_cast<off_t>(at));
    if (got <= 0) return false;
    window.append(piece, 0, static_cast<std::size_t>(got));
    if (window.find(words) != std::string::npos) return true;
    window.erase(0, window.size() - std::min(window.size(), words.size() - 1));
    at += static_cast<std::uint64_t>(got);
  }
  return false;
}

void add_quota(config::Quota quota, std::uint32_t value, std::vector<std::string>& words) {
  using config::Quota;
  const auto add = [&](std::string_view option, std::string_view name = {}) {
    words.emplace_back(option);
    words.push_back(std::string(name) + (name.empty() ? "" : "=") + std::to_string(value));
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

}  // namespace

std::vector<std::string> words_of(std::string_view text) {
  constexpr std::string_view kSpace = " \t";
  std::vector<std::string> words;
  for (auto at = text.find_first_not_of(kSpace); at != std::string_view::npos;
       at = text.find_first_not_of(kSpace, at)) {
    const auto end = std::min(text.find_first_of(kSpace, at), text.size());
    words.emplace_back(text.substr(at, end - at));
    at = end;
  }
  return words;
}

std::vector<std::string> stock_command(const config::Config& config, bool in_foreground,
                                       const std::string& file,
                                       const std::optional<std::string>& command_line) {
  std::vector<std::string> words{file};
  if (command_line) {
    for (auto& word : words_of(*command_line)) words.push_back(std::move(word));
    const bool said = std::find(words.begin() + 1, words.end(), kLiveUpdate) != words.end();
    if (!said) words.emplace_back(kLiveUpdate);
    return words;
  }
  const auto add = [&words](const char* option, std::string value) {
    words.emplace_back(option);
    words.push_back(std::move(value));
  };
  if (in_foreground) words.emplace_back("-N");
  if (!config.pid_file.empty()) add("--pid-file", config.pid_file);
  if (!config.trace_file.empty()) add("-T", config.trace_file);
  if (config.keep_orphans) words.emplace_back("-K");
  if (config.store_domid != 0) add("--master-domid", std::to_string(config.store_domid));
  if (config.control_domid != 0) add("--priv-domid", std::to_string(config.control_domid));
  if (config.own_event != 0) add("--event", std::to_string(config.own_event));
  const config::Config defaults;
  if (config.watch_event_timeout != defaults.watch_event_timeout) {
    add("-w", "watch-event=" + std::to_string(config.watch_event_timeout.count()));
  }
  for (const auto& info : config::quota_infos()) {
    const auto value = config.quotas[info.quota];
    if (value != info.default_value) add_quota(info.quota, value, words);
  }
  words.emplace_back(kLiveUpdate);
  return words;
}

bool reads_version_2(int fd) { return contains(fd, daemon::kVersionNotSupported); }

bool is_program_with(int fd, std::string_view words) {
  std::array<char, SELFMAG> magic{};
  return ::pread(fd, magic.data(), magic.size(), 0) == SELFMAG &&
         std::memcmp(magic.data(), ELFMAG, SELFMAG) == 0 && contains(fd, words);
}

bool takes_over(int fd) { return is_program_with(fd, kStreamFile); }

std::string installed_daemons() {
  glob_t found{};
  std::string names;
  if (::glob("/usr/lib/xen-*/bin/xenstored", 0, nullptr, &found) == 0) {
    for (std::size_t i = 0; i < found.gl_pathc; ++i) {
      names += (i == 0 ? "" : ", ") + std::string(found.gl_pathv[i]);
    }
  }
  ::globfree(&found);
  return names;
}

StartResult<store::migration::Exported> write_stream(const Estate& estate) {
  auto exported = store::migration::export_state(estate.tree, estate.system, estate.connections,
                                                 {.version = estate.version,
                                                  .descriptors = estate.descriptors,
                                                  .store_domid = estate.config.store_domid,
                                                  .offered_features = daemon::kOfferedFeatures,
                                                  .known_features = estate.features,
                                                  .watch_depths = false});
  if (!exported) return start_error(exported.error());
  const std::string path = stream_path();
  const std::string unfinished = path + ".tmp";
  auto done = store::write_file(estate.env, unfinished, exported->stream);
  if (!done) return start_error(done.error().what);
  VXS_CRASH_POINT("swap-stream-written");
  done = estate.env.rename_file(unfinished, path);
  if (!done) {
    (void)estate.env.remove_file(unfinished);
    return start_error(done.error().what);
  }
  VXS_CRASH_POINT("swap-stream-renamed");
  return std::move(*exported);
}

StartResult<std::pair<std::string, std::string>> prepare_end(store::Env& env,
                                                             const std::string& journal_dir,
                                                             const store::CheckpointMeta& meta,
                                                             const store::Tree& empty) {
  const auto prepared = store::prepare_checkpoint(env, journal_dir, meta, empty, {});
  if (!prepared) return start_error(prepared.error().what);
  const std::string name = journal_dir + "/" + store::checkpoint_name(meta.seq);
  return std::pair(name + ".tmp", name);
}

void answer_ok(const protocol::Header& request, LiveConnection& requester) {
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
