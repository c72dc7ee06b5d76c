#include "replication/app/status_file.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <fstream>

#include "replication/app/program.hh"
#include "tools/vxs/daemon_status.hh"

namespace vxs::replication {
namespace {

constexpr Time kStatusPace = std::chrono::seconds(1);
/// Limits the number of distinct errors, because etcd can return arbitrary messages.
constexpr std::size_t kMostKinds = 8;

double seconds(Time time) { return std::chrono::duration<double>(time).count(); }
double milliseconds(Time time) { return 1000 * seconds(time); }

/// Reduces an error such as "etcd at 10.0.0.1:2379: Deadline Exceeded" to its cause, without the
/// member's address or any advice.
std::string kind_of(const std::string& error) {
  const std::size_t member = error.find(": ");
  const std::string kind = member == std::string::npos ? error : error.substr(member + 2);
  return kind.substr(0, kind.find_first_of(".;?\n"));
}

}  // namespace

StatusFile::StatusFile(const std::string& directory)
    : path_(directory.empty() ? "" : directory + "/" + tools::kReplicatorStatusName) {}

StatusFile::~StatusFile() {
  if (!path_.empty()) (void)std::remove(path_.c_str());
}

void StatusFile::committed(Time took) {
  ++transactions_;
  took_ += took;
  longest_ = std::max(longest_, took);
}

void StatusFile::failed(const std::string& error) {
  const std::string kind = kind_of(error);
  if (errors_.size() < kMostKinds || errors_.contains(kind)) ++errors_[kind];
}

void StatusFile::keep(const Writer& writer, const std::string& trouble) {
  const Time time = now();
  if (path_.empty() || time - kStatusPace < written_at_) return;
  written_at_ = time;
  const std::string unfinished = path_ + ".tmp";
  std::ofstream file(unfinished, std::ios::trunc);
  file << text(writer, trouble, time);
  file.close();
  if (file) (void)std::rename(unfinished.c_str(), path_.c_str());
  transactions_ = 0;
  took_ = longest_ = {};
}

std::string StatusFile::text(const Writer& writer, const std::string& trouble, Time now) const {
  std::string text;
  const auto line = [&text](std::string_view key, const std::string& value) {
    text += fmt::format("{}: {}\n", key, value);
  };
  const WriterKey& newest = writer.newest();
  const bool is_shared = newest.epoch > 0 && !is_copy(newest.state);
  line("role", !writer.is_serving() ? "candidate" : is_shared ? "leader" : "mirror");
  line("etcd", trouble.empty() ? "ok" : trouble);
  if (newest.epoch > 0) {
    line("leader", newest.host);
    line("term", std::to_string(newest.epoch));
    line("seq", std::to_string(newest.seq));
  }
  if (writer.is_serving() && is_shared) {
    const Time remaining = std::max(writer.grant().until - now, Time::zero());
    line("lease-remaining-ms", fmt::format("{:.0f}", milliseconds(remaining)));
  }
  if (const auto complete = writer.complete_at()) {
    line("lag-seconds", fmt::format("{:.1f}", seconds(now - *complete)));
  }
  if (transactions_ > 0) {
    line("txn-latency-mean-ms",
         fmt::format("{:.1f}", milliseconds(took_) / static_cast<double>(transactions_)));
    line("txn-latency-max-ms", fmt::format("{:.1f}", milliseconds(longest_)));
  }
  line("failovers", std::to_string(takeovers_));
  std::string errors;
  for (const auto& [kind, count] : errors_) {
    errors += fmt::format("{}{} x {}", errors.empty() ? "" : "; ", count, kind);
  }
  line("errors", errors.empty() ? "none" : errors);
  return text;
}

}  // namespace vxs::replication
