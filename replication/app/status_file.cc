#include "replication/app/status_file.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>

#include "daemon/process/directories.hh"
#include "replication/pool/os.hh"
#include "store/base/replace_file.hh"

namespace vxs::replication {
namespace {

constexpr Time kUpdateInterval = std::chrono::seconds(1);

double seconds(Time time) { return std::chrono::duration<double>(time).count(); }
double milliseconds(Time time) { return 1000 * seconds(time); }

const char* error_kind(int code) {
  switch (code) {
    case ECONNREFUSED:
      return "cannot connect";
    case ETIMEDOUT:
      return "timeout";
    case EHOSTDOWN:
      return "unavailable";
    case EACCES:
      return "permission denied";
    case ENOSPC:
      return "database full";
    default:
      return "other";
  }
}

const char* role_name(const Replicator& replicator) {
  using client::ReplicatorStatus;
  if (!replicator.is_ha_member()) return ReplicatorStatus::kAgent;
  return replicator.is_active() ? ReplicatorStatus::kLeader : ReplicatorStatus::kStandby;
}

}  // namespace

StatusFile::StatusFile(const std::string& directory)
    : path_(directory.empty() ? "" : client::replicator_status_path(directory)) {
  // An HA member may never have run a daemon, which would have created this directory.
  (void)process::make_directory(std::filesystem::path(path_).parent_path(), 0755);
}

StatusFile::~StatusFile() {
  if (path_.empty()) return;
  if (!written_.is_ha_member()) {
    (void)std::remove(path_.c_str());
    return;
  }
  client::ReplicatorStatus exited;
  exited.error = "vxenstored-replicate has exited";
  exited.role = client::ReplicatorStatus::kStandby;
  write(exited);
}

void StatusFile::record_commit(Time latency) {
  ++transactions_;
  total_latency_ += latency;
  max_latency_ = std::max(max_latency_, latency);
}

void StatusFile::record_error(int code) { ++errors_[error_kind(code)]; }

void StatusFile::update(const Replicator& replicator, const std::string& outage,
                        bool is_leader_unreachable) {
  if (path_.empty()) return;
  const Time time = now();
  if (replicator.is_ha_member()) track_leader(replicator, time);
  const std::uint64_t term = replicator.is_ha_member() ? replicator.latest_seen().term : 0;
  const bool has_changed = written_.role != role_name(replicator) ||
                           written_.term.value_or(0) != term ||
                           written_.no_leader_seconds.has_value() != no_leader_since_.has_value();
  if (!has_changed && time - kUpdateInterval < written_at_) return;
  written_at_ = time;
  client::ReplicatorStatus status = collect(replicator, outage, time);
  if (is_leader_unreachable && !no_leader_since_) status.leader_unreachable = true;
  write(status);
  transactions_ = 0;
  total_latency_ = max_latency_ = {};
}

void StatusFile::track_leader(const Replicator& replicator, Time now) {
  const LeaderKey& key = replicator.latest_seen();
  const std::pair heartbeat(key.term, key.heartbeat);
  const bool is_first_call = !written_.role;
  if (is_first_call) no_leader_since_ = now;
  if (std::exchange(heartbeat_, heartbeat) != heartbeat && !is_first_call) heartbeat_seen_at_ = now;
  // The first key may be arbitrarily old, so only a change shows that its host is alive.
  const Time ttl = std::max<Time>(replicator.options().ttl, std::chrono::milliseconds(key.ttl_ms));
  const bool is_alive = replicator.is_active()
                            ? now < replicator.lease().expiry
                            : key.host != replicator.options().host &&
                                  heartbeat_seen_at_ != Time{} && now - heartbeat_seen_at_ < ttl;
  if (is_alive && key.state == LeaderKey::State::kServing) {
    no_leader_since_.reset();
  } else if (!no_leader_since_) {
    no_leader_since_ = now;
  }
}

void StatusFile::write(const client::ReplicatorStatus& status) {
  written_ = status;
  (void)replace_file(path_, client::to_text(status), 0600);
}

client::ReplicatorStatus StatusFile::collect(const Replicator& replicator,
                                             const std::string& outage, Time now) const {
  client::ReplicatorStatus status;
  const LeaderKey& newest = replicator.latest_seen();
  status.role = role_name(replicator);
  if (!replicator.obstacle().empty()) status.obstacle = replicator.obstacle();
  if (no_leader_since_) status.no_leader_seconds = seconds(now - *no_leader_since_);
  status.etcd = outage.empty() ? client::ReplicatorStatus::kEtcdOk : outage;
  if (replicator.is_ha_member() && newest.term > 0) {
    status.leader = newest.host;
    status.term = newest.term;
    status.seq = newest.seq;
  }
  if (replicator.is_active() && replicator.is_ha_member()) {
    const Time remaining = std::max(replicator.lease().expiry - now, Time::zero());
    status.lease_remaining_ms = std::chrono::round<std::chrono::milliseconds>(remaining).count();
  }
  if (const auto caught_up = replicator.caught_up_at())
    status.lag_seconds = seconds(now - *caught_up);
  if (!replicator.is_active() && heartbeat_seen_at_ != Time{}) {
    status.lag_seconds = seconds(now - heartbeat_seen_at_);
  }
  if (transactions_ > 0) {
    status.txn_latency_mean_ms = milliseconds(total_latency_) / static_cast<double>(transactions_);
    status.txn_latency_max_ms = milliseconds(max_latency_);
  }
  if (replicator.is_ha_member()) status.failovers = failovers_;
  std::string& errors = status.errors.emplace();
  for (const auto& [kind, count] : errors_) {
    errors += fmt::format("{}{} x {}", errors.empty() ? "" : "; ", count, kind);
  }
  return status;
}

}  // namespace vxs::replication
