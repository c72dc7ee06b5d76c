#include "replication/ha/journal_upload.hh"

#include <algorithm>
#include <utility>

namespace vxs::replication {

ReadRequest journal_keys_request(std::string_view store) {
  const std::string prefix = journal_prefix(store);
  return {.from = prefix, .to = end_of_prefix(prefix), .keys_only = true};
}

JournalUpload::JournalUpload(Env& env, const ReplicatorOptions& options)
    : files_(
          std::make_unique<UploadPlanner>(env, options.journal_dir, journal_prefix(options.store))),
      interval_(options.interval) {}

std::optional<Batch> JournalUpload::next(Time now, bool is_heartbeat_due) {
  if (!std::exchange(is_woken_, false) && !is_heartbeat_due && now < next_scan_)
    return std::nullopt;
  next_scan_ = now + interval_;
  auto batch = files_->next();
  if (!batch) {
    if (error_.empty()) failing_since_ = now;
    error_ = batch.error().text();
    if (!is_heartbeat_due) return std::nullopt;
    return Batch();
  }
  error_.clear();
  if (batch->empty() && !is_heartbeat_due) {
    caught_up_at_ = now;
    return std::nullopt;
  }
  in_flight_ = batch->has_all_records ? InFlight::kAllRecords : InFlight::kSomeRecords;
  if (batch->is_complete) in_flight_ = InFlight::kAllFiles;
  return *std::move(batch);
}

Wait JournalUpload::wait(Time next_heartbeat) const {
  return {std::min(next_scan_, next_heartbeat), error_};
}

void JournalUpload::confirm(Time sent_at) {
  const InFlight committed = std::exchange(in_flight_, InFlight::kNothing);
  if (committed == InFlight::kNothing) return;
  files_->confirm();
  if (committed != InFlight::kSomeRecords) caught_up_at_ = sent_at;
  next_scan_ = committed == InFlight::kAllFiles ? sent_at + interval_ : sent_at;
}

}  // namespace vxs::replication
