#include "daemon/server/record_log.hh"

#include <fmt/format.h>

#include <cerrno>
#include <utility>

namespace vxs::daemon {

using protocol::Error;

RecordLog::RecordLog(store::Journal& journal, const transactions::Head& head, Clock& clock,
                     Observer& observer, std::int64_t spare_us)
    : journal_(journal),
      head_(head),
      clock_(clock),
      observer_(observer),
      spare_until_us_(clock.monotonic_us() + spare_us),
      released_(journal.safe_seq()) {
  if (!journal_.append_is_durable()) versions_.push_back(newest_version());
}

Seq RecordLog::next_seq() const noexcept { return journal_.last_seq() + 1; }

Seq RecordLog::released() const noexcept {
  return journal_.append_is_durable() ? journal_.last_seq() : released_;
}

Seq RecordLog::awaited() const noexcept {
  if (journal_.append_is_durable()) return 0;
  return journal_.last_seq() > released_ ? journal_.last_seq() : 0;
}

tl::expected<std::uint64_t, Error> RecordLog::append(const store::Record& record) {
  const std::uint64_t before = journal_.bytes_since_checkpoint();
  if (const auto appended = journal_.append(record); !appended) {
    return tl::unexpected(refuse(appended.error()));
  }
  if (refusing_ && !journal_.failing()) accept_again();
  return journal_.bytes_since_checkpoint() - before;
}

Error RecordLog::refuse(const store::IoError& cause) {
  ++refused_;
  const bool full = cause.code == ENOSPC || cause.code == EDQUOT;
  const Error error = full ? Error::kNospc : Error::kIo;
  if (std::exchange(refusing_, true)) return error;
  if (journal_.damaged()) {
    observer_.error(fmt::format(
        "rejecting writes with EIO: the journal is damaged ({}). Reads are still served. "
        "To enable writes, move the journal directory aside and restart vxenstored",
        cause.what));
    return error;
  }
  // Rate-limited, because a guest can repeatedly use up the space that another program frees.
  const auto line = limiter_.line(
      0, logging::RateLimiter::at(clock_.monotonic_us()),
      fmt::format(
          "rejecting writes with {}: cannot write to the journal ({}). Reads are still served, "
          "and writes will resume as soon as the journal is writable",
          full ? "ENOSPC" : "EIO", cause.what));
  refusal_said_ = line.has_value();
  if (line) observer_.error(*line);
  return error;
}

void RecordLog::accept_again() {
  refusing_ = false;
  if (std::exchange(refusal_said_, false)) {
    observer_.info("writes resumed: the journal is writable again");
  }
}

bool RecordLog::retry() {
  const bool tries = journal_.failing() && clock_.monotonic_us() >= spare_until_us_;
  if (tries && journal_.probe() && refusing_) accept_again();
  return !journal_.failing();
}

RecordLog::Flushed RecordLog::flush() {
  if (journal_.append_is_durable()) return Flushed::kNothingNew;
  if (const auto flushed = journal_.flush(); !flushed) {
    observer_.records_lost(flushed.error());
    return Flushed::kNothingNew;
  }
  if (versions_.back().record_seq != journal_.last_seq()) versions_.push_back(newest_version());
  const Seq safe = journal_.safe_seq();
  while (versions_.size() > 1 && versions_[1].record_seq <= safe) versions_.pop_front();
  // With quorum durability, the newest durable record can lie between two saved versions.
  const Seq before = std::exchange(released_, versions_.front().record_seq);
  return released_ != before ? Flushed::kMoreIsSafe : Flushed::kNothingNew;
}

RecordLog::Version RecordLog::newest_version() const {
  return {.record_seq = journal_.last_seq(), .head_seq = head_.seq(), .tree = head_.tree()};
}

RecordLog::Version RecordLog::safe_version() const {
  return versions_.empty() ? newest_version() : versions_.front();
}

}  // namespace vxs::daemon
