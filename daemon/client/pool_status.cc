#include "daemon/client/pool_status.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <filesystem>
#include <system_error>

#include "daemon/client/json_codec.hh"
#include "daemon/config/runtime_directory.hh"
#include "store/base/plural.hh"
#include "store/base/read_text.hh"

namespace vxs::client {
namespace {

/// Allows for the longest interval between two checks, and for the timeouts of one.
constexpr std::chrono::seconds kMaxPoolStatusAge{90};

std::string printable_line(std::string_view text) {
  constexpr std::size_t kMaxBytes = 1000;
  std::string line(text.substr(0, kMaxBytes));
  std::ranges::replace(line, '\n', ' ');
  return protocol::escaped(line) + (text.size() > kMaxBytes ? "..." : "");
}

bool parse_pool_status(const std::string& text, PoolStatus& status) {
  WireJson json = WireJson::parse(text, nullptr, false);
  std::vector<Words> problems;
  if (!json.is_object() || !decode(json["problems"], problems)) return false;
  status.is_witness = json["witness"] == true;
  for (const Words& problem : problems) {
    if (problem.size() < 3) return false;
    const auto* const kind = std::ranges::find(kProblemKinds, problem[0], &ProblemKind::name);
    // A newer replicator may have further kinds.
    status.problems.push_back(
        {kind == kProblemKinds.end() ? KnownProblem("pool-check-failed").kind : *kind, problem[1],
         problem[2]});
  }
  PoolStatus::for_each_field(status, [&json](const Field& field, auto& member) {
    if (!decode(json[field.name], member.emplace())) member.reset();
  });
  return true;
}

}  // namespace

void PoolStatus::add(KnownProblem problem, std::string_view message, std::string_view advice) {
  problems.push_back({problem.kind, printable_line(message), printable_line(advice)});
}

void PoolStatus::add_failed_check(std::string_view subject, std::string_view cause,
                                  std::string_view advice) {
  add("pool-check-failed", fmt::format("Cannot check {}: {}.", subject, cause), advice);
}

std::string PoolStatus::summary() const {
  const auto share = [](std::optional<Count> up, std::optional<Count> all, const char* noun) {
    return up && all ? fmt::format("{} of {} up", *up, plural(*all, noun))
                     : fmt::format("{}s unknown", noun);
  };
  return fmt::format("{}, {}, {}", share(hosts_up, hosts, "host"),
                     share(etcd_members_up, etcd_members, "etcd member"),
                     disk_locks ? plural(*disk_locks, "disk lock") : "disk locks unknown");
}

std::string pool_status_path(const std::string& socket) {
  return config::runtime_directory(std::filesystem::path(socket).parent_path()) + "/pool-status";
}

std::string to_text(const PoolStatus& status) {
  WireJson json{{"problems", WireJson::array()}, {"witness", status.is_witness}};
  for (const auto& [kind, message, advice] : status.problems) {
    json["problems"].push_back(encode(Words{std::string(kind.name), message, advice}));
  }
  PoolStatus::for_each_field(status, [&json](const Field& field, const auto& member) {
    if (member) json[field.name] = *member;
  });
  return json.dump() + '\n';
}

std::optional<PoolStatus> read_pool_status(const std::string& socket, bool is_expected) {
  namespace fs = std::filesystem;
  const std::string path = pool_status_path(socket);
  std::error_code error;
  const auto modified = fs::last_write_time(path, error);
  if (error && !is_expected) return std::nullopt;
  const auto text = error ? tl::unexpected(error.value()) : read_text(path);
  PoolStatus status;
  std::string cause;
  if (!text) {
    cause = text.error() == ENOENT ? "vxenstored-replicate is not running"
                                   : fmt::format("cannot read {}: {}", path,
                                                 std::generic_category().message(text.error()));
  } else if (!parse_pool_status(*text, status)) {
    cause = path + " is invalid";
  } else if (std::chrono::abs(fs::file_time_type::clock::now() - modified) > kMaxPoolStatusAge) {
    cause = fmt::format("the last result is more than {} s old", kMaxPoolStatusAge.count());
  } else {
    return status;
  }
  PoolStatus::for_each_field(status, [](const Field&, auto& member) { member.reset(); });
  status.add_failed_check("the pool", cause,
                          "See 'systemctl status vxenstored-replicate', or run 'vxs pool status'.");
  return status;
}

}  // namespace vxs::client
