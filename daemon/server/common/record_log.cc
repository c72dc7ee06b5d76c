#include "daemon/server/common/record_log.hh"

#include <fmt/format.h>

#include <cerrno>
#include <utility>

namespace vxs::daemon {

using protocol::ErrorCode;

RecordLog::RecordLog(store::Journal& journal, const transactions::Head& head, Clock& clock,
                     Observer& observer)
    : journal_(journal),
      head_(head),
      clock_(clock),
      observer_(observer),
      released_seq_(journal.durable_seq()) {
  if (!journal_.append_is_durable()) versions_.push_back(newest_version());
}

Seq RecordLog::next_seq() const noexcept { return journal_.last_seq() + 1; }

Seq RecordLog::released_seq() const noexcept {
  return journal_.append_is_durable() ? journal_.last_seq() : released_seq_;
}

Seq RecordLog::pending_seq() const noexcept {
  if (journal_.append_is_durable()) return 0;
  return journal_.last_seq() > released_seq_ ? journal_.last_seq() : 0;
}

Result<std::uint64_t, ErrorCode> RecordLog::append(const store::Record& record) {
  const std::uint64_t before = journal_.bytes_since_checkpoint();
  if (const auto appended = journal_.append(record); !appended) {
    return tl::unexpected(reject(appended.error()));
  }
  if (rejecting_ && !journal_.failing()) resume_writes();
  return journal_.bytes_since_checkpoint() - before;
}

ErrorCode RecordLog::reject(const Error& cause) {
  ++rejected_count_;
  const bool full = cause.code == ENOSPC || cause.code == EDQUOT;
  const ErrorCode error = full ? ErrorCode::kNospc : ErrorCode::kIo;
  if (std::exchange(rejecting_, true)) return error;
  if (journal_.damaged()) {
    observer_.error(fmt::format(
        "rejecting writes with EIO: the journal is damaged ({}). Reads are still served. "
        "To enable writes, move the journal directory aside and restart vxenstored",
        cause.text()));
    return error;
  }
  // Rate-limit the message. A guest can repeatedly use up the space that another program frees, and
  // each time would start a new run of failures.
  const auto line = limiter_.filter(
      0, logging::RateLimiter::to_time_point(clock_.monotonic_us()),
      fmt::format(
          "rejecting writes with {}: cannot write to the journal ({}). Reads are still served, "
          "and writes will resume as soon as the journal is writable",
          full ? "ENOSPC" : "EIO", cause.text()));
  rejection_logged_ = line.has_value();
  if (line) observer_.error(*line);
  return error;
}

void RecordLog::resume_writes() {
  rejecting_ = false;
  if (std::exchange(rejection_logged_, false)) {
    observer_.info("writes resumed: the journal is writable again");
  }
}

bool RecordLog::retry() {
  if (journal_.failing() && journal_.probe() && rejecting_) resume_writes();
  return !journal_.failing();
}

bool RecordLog::advance() {
  if (journal_.append_is_durable()) return false;
  if (versions_.back().record_seq != journal_.last_seq()) versions_.push_back(newest_version());
  const Seq durable_seq = journal_.durable_seq();
  while (versions_.size() > 1 && versions_[1].record_seq <= durable_seq) versions_.pop_front();
  // The newest durable record can lie between two saved versions. Release
  // output only up to the older version, so that released_seq() matches durable_version().
  const Seq before = std::exchange(released_seq_, versions_.front().record_seq);
  return released_seq_ != before;
}

RecordLog::Version RecordLog::newest_version() const {
  return {.record_seq = journal_.last_seq(), .head_seq = head_.seq(), .tree = head_.tree()};
}

RecordLog::Version RecordLog::durable_version() const {
  return versions_.empty() ? newest_version() : versions_.front();
}

}  // namespace vxs::daemon
