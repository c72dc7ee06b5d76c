// Decides when the holder of a leader key scans its journal directory for data to upload.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "replication/ha/journal/upload_planner.hh"
#include "replication/pool/replicator.hh"

namespace vxs::replication {

/// Returns the request whose reply is the argument of UploadPlanner::resume_from().
[[nodiscard]] ReadRequest journal_keys_request(std::string_view store);

class JournalUpload {
 public:
  /// `env` must outlive this object.
  JournalUpload(Env& env, const ReplicatorOptions& options);

  /// Gives access to resume_from(), before the first next().
  [[nodiscard]] UploadPlanner& files() noexcept { return *files_; }
  /// Makes the next call of next() scan the directory.
  void wake() noexcept { is_woken_ = true; }
  /// Returns the changes to commit now, if any. With `is_heartbeat_due`, it always returns a batch;
  /// if the journal cannot be read, that batch is empty and error() is set.
  [[nodiscard]] std::optional<Batch> next(Time now, bool is_heartbeat_due);
  /// Returns the action to take if next() has returned nothing.
  [[nodiscard]] Wait wait(Time next_heartbeat) const;
  /// Call this after every committed transaction, whether or not it came from next().
  void confirm(Time sent_at);

  /// Returns the reason why the last scan failed, or "".
  [[nodiscard]] const std::string& error() const noexcept { return error_; }
  /// Returns the time for which all scans have failed.
  [[nodiscard]] Time failing_for(Time now) const {
    return error_.empty() ? Time() : now - failing_since_;
  }
  /// See Replicator::caught_up_at().
  [[nodiscard]] std::optional<Time> caught_up_at() const noexcept { return caught_up_at_; }

 private:
  enum class InFlight : std::uint8_t { kNothing, kSomeRecords, kAllRecords, kAllFiles };

  std::unique_ptr<UploadPlanner> files_;
  Time interval_, next_scan_ = Time::min(), failing_since_{};
  std::optional<Time> caught_up_at_;
  std::string error_;
  InFlight in_flight_ = InFlight::kNothing;
  bool is_woken_ = false;
};

}  // namespace vxs::replication
