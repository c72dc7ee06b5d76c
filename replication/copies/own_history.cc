#include "replication/copies/own_history.hh"

#include <unistd.h>

#include <optional>
#include <thread>

namespace vxs::replication {

void OwnHistory::sample(const std::string& socket) {
  using Clock = HistoryAgeMeter::Clock;
  const Clock::duration pause = Clock::now() - sampled_at_;
  if (pause < HistoryAgeMeter::kSampleInterval - kCopyPollInterval) return;
  sampled_at_ = Clock::now();
  // After a pause, a user may be waiting for changes that the daemon has yet to publish.
  const bool waits = pause > 4 * HistoryAgeMeter::kSampleInterval;
  for (std::optional<std::uint64_t> first_seq;;) {
    const Clock::time_point time = Clock::now();
    const auto status = read_daemon_status(socket);
    if (!status) {
      if (status.error().kind == Error::Kind::kRejected) is_recorded_ = false;
      return;
    }
    is_recorded_ = status->history_state != client::HistoryState::kOff;
    repository_ = status->history_repository.value_or(repository_);
    if (!status->seq || !status->history_seq) return;
    meter_.sample(*status->seq, *status->history_seq, time);
    if (!first_seq) first_seq = status->seq;
    if (!waits || status->history_seq >= first_seq || time > sampled_at_ + kCopyPollInterval)
      return;
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  }
}

std::uint64_t OwnHistory::publish(const std::string& socket) {
  const std::uint64_t seq = read_daemon_status(socket).value_or(client::Status()).seq.value_or(0);
  const std::scoped_lock lock(mutex_);
  sampled_at_ = {};
  sample(socket);
  return seq;
}

OwnHistory::Description OwnHistory::describe(const config::Config& config) {
  if (!config.share_history) return {{.sharing = Sharing::kOptedOut}, {}};
  std::unique_lock lock(mutex_);
  sample(config.socket_path);
  Description own{{.sharing = is_recorded_ ? Sharing::kShared : Sharing::kNotRecorded},
                  repository_.empty() ? config.history_dir() : repository_};
  const std::int64_t age_us = meter_.age_us();
  lock.unlock();
  // The daemon may not have applied a change of `storage` yet, in either direction.
  const bool wants_memory = config.history_storage == config::HistoryStorage::kMemory;
  config::Config before = config;
  before.history_storage =
      wants_memory ? config::HistoryStorage::kDisk : config::HistoryStorage::kMemory;
  const bool is_pending = own.repository == before.history_dir();
  if (wants_memory != is_pending) {
    // A redaction cannot scan the copies from before the switch, so it deletes them.
    const bool is_redacted =
        ::access((own.repository + "/vxenstored/redact-rules").c_str(), F_OK) == 0;
    return {{.sharing = is_redacted ? Sharing::kOptedOut : Sharing::kInMemory}, {}};
  }
  own.offer.state =
      history_state(own.repository, age_us, config.history_max_age.count()).value_or(SourceState());
  return own;
}

}  // namespace vxs::replication
