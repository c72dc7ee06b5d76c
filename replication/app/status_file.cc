#include "replication/app/status_file.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <fstream>

#include "replication/app/os.hh"

namespace vxs::replication {
namespace {

constexpr Time kUpdateInterval = std::chrono::seconds(1);
/// Limits the number of distinct errors, because etcd can return arbitrary messages.
constexpr std::size_t kMaxErrorKinds = 8;

double seconds(Time time) { return std::chrono::duration<double>(time).count(); }
double milliseconds(Time time) { return 1000 * seconds(time); }

/// Reduces an error such as "etcd at 10.0.0.1:2379: Deadline Exceeded" to its cause, without the
/// member's address or any advice.
std::string error_kind(const std::string& error) {
  const std::size_t separator = error.find(": ");
  const std::string kind = separator == std::string::npos ? error : error.substr(separator + 2);
  return kind.substr(0, kind.find_first_of(".;?\n"));
}

}  // namespace

StatusFile::StatusFile(const std::string& directory)
    : path_(directory.empty() ? "" : directory + "/" + client::kReplicatorStatusName) {}

StatusFile::~StatusFile() {
  if (!path_.empty()) (void)std::remove(path_.c_str());
}

void StatusFile::record_commit(Time latency) {
  ++transactions_;
  total_latency_ += latency;
  max_latency_ = std::max(max_latency_, latency);
}

void StatusFile::record_error(const std::string& error) {
  const std::string kind = error_kind(error);
  if (errors_.size() < kMaxErrorKinds || errors_.contains(kind)) ++errors_[kind];
}

void StatusFile::update(const Leader& leader, const std::string& outage) {
  const Time time = now();
  if (path_.empty() || time - kUpdateInterval < written_at_) return;
  written_at_ = time;
  const std::string temp_path = path_ + ".tmp";
  std::ofstream file(temp_path, std::ios::trunc);
  file << client::to_text(collect(leader, outage, time));
  file.close();
  if (file) (void)std::rename(temp_path.c_str(), path_.c_str());
  transactions_ = 0;
  total_latency_ = max_latency_ = {};
}

client::ReplicatorStatus StatusFile::collect(const Leader& leader, const std::string& outage,
                                             Time now) const {
  client::ReplicatorStatus status;
  const LeaderKey& newest = leader.latest_seen();
  const bool is_ha = newest.term > 0 && !is_mirror(newest.state);
  status.role = !leader.is_active() ? "candidate" : is_ha ? "leader" : "mirror";
  status.etcd = outage.empty() ? client::ReplicatorStatus::kEtcdOk : outage;
  if (newest.term > 0) {
    status.leader = newest.host;
    status.term = newest.term;
    status.seq = newest.seq;
  }
  if (leader.is_active() && is_ha) {
    const Time remaining = std::max(leader.lease().expiry - now, Time::zero());
    status.lease_remaining_ms = std::chrono::round<std::chrono::milliseconds>(remaining).count();
  }
  if (const auto caught_up = leader.caught_up_at()) status.lag_seconds = seconds(now - *caught_up);
  if (transactions_ > 0) {
    status.txn_latency_mean_ms = milliseconds(total_latency_) / static_cast<double>(transactions_);
    status.txn_latency_max_ms = milliseconds(max_latency_);
  }
  status.failovers = failovers_;
  std::string& errors = status.errors.emplace();
  for (const auto& [kind, count] : errors_) {
    errors += fmt::format("{}{} x {}", errors.empty() ? "" : "; ", count, kind);
  }
  return status;
}

}  // namespace vxs::replication
