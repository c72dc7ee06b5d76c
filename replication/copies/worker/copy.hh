// A copy on disk, and everything that a worker does to it without a source.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "replication/copies/worker/manifest.hh"
#include "store/history/format/copy_record.hh"
#include "store/history/retention/epoch_set.hh"

namespace vxs::replication::copy_worker {

using Removals = std::map<store::EpochNumber, store::LossCause>;
using Deadline = std::chrono::steady_clock::time_point;

/// Each method leaves a valid history, also if the process is killed in it. Error: kIo.
class Copy {
 public:
  /// Messages for the log are appended to `log`. For `reserved_bytes`, see CopyOptions.
  Copy(Env& env, const std::string& path, std::vector<std::string>& log,
       std::uint64_t reserved_bytes = 0)
      : files_(env, path, true), log_(log), reserved_bytes_(reserved_bytes) {}
  Copy(const Copy&) = delete;
  Copy& operator=(const Copy&) = delete;

  /// Creates the repository if necessary. Verifies the epochs whose packs have changed since the
  /// last worker, and drops the damaged ones.
  [[nodiscard]] Result<void> open(const std::string& host);

  /// Oldest first. Each ends at the newest commits that have been fetched.
  [[nodiscard]] const std::vector<store::Epoch>& epochs() const noexcept { return epochs_; }
  [[nodiscard]] store::RepositoryFiles& files() noexcept { return files_; }
  [[nodiscard]] store::ObjectStore& objects() noexcept { return *objects_; }
  [[nodiscard]] const store::AgeClock& clock() const noexcept { return clock_; }
  [[nodiscard]] store::CopyRecord& record() noexcept { return record_; }
  [[nodiscard]] std::vector<std::string>& log() noexcept { return log_; }
  [[nodiscard]] Progress& progress() noexcept { return progress_; }
  [[nodiscard]] bool contains(const store::Epoch& epoch, const store::ObjectId& id) {
    return set_->contains(epoch, id).value_or(false);
  }
  /// The size of the packs and the index of each epoch.
  [[nodiscard]] EpochNumbers sizes();
  /// Includes superseded packs, but not the earlier copies.
  [[nodiscard]] std::uint64_t own_bytes();
  /// The part of the allowance that the earlier copies leave; 0 means unlimited.
  [[nodiscard]] std::uint64_t own_allowance();
  [[nodiscard]] std::uint64_t reserved_bytes() const { return reserved_bytes_; }

  /// Moves `<stem>.pack` and `<stem>.idx` into an epoch.
  [[nodiscard]] Result<void> add_pack(const std::string& stem, store::EpochNumber epoch);
  /// Calls `work` with an empty, temporary copy that has the same allowance.
  [[nodiscard]] Result<void> with_staging(const std::function<Result<void>(Copy&)>& work);
  /// Moves the objects of a temporary copy here. Its epoch must be added to the list next.
  [[nodiscard]] Result<void> take_objects(Copy& staging);
  /// Replaces the list, and deletes all other epochs. Uses `head` if the list ends there.
  [[nodiscard]] Result<void> set_epochs(std::vector<store::Epoch> epochs,
                                        const store::RecordedHead& head = {});
  /// Replaces the missing periods. Omits the parts of `not-copied` ones that the copy has.
  [[nodiscard]] Result<void> set_missing(std::span<const store::MissingPeriod> periods);
  /// Also records the missing periods.
  [[nodiscard]] Result<void> drop(const Removals& removals);
  /// Drops the epoch if it is damaged.
  [[nodiscard]] Result<void> verify(store::EpochNumber number);
  /// Drops those of `candidates` that may hold a matching value.
  [[nodiscard]] Result<void> drop_secrets(const Rules& rules,
                                          std::span<const store::Epoch> candidates);
  /// Does that for all epochs, and saves the rules.
  [[nodiscard]] Result<void> redact(Rules rules);
  /// Returns those of `epochs` that exceed the allowance or, if `applies_age` is set, max-age.
  [[nodiscard]] Removals select_expired(std::span<const store::Epoch> epochs, EpochNumbers sizes,
                                        bool applies_age);
  /// Saves the current contents as an earlier copy.
  [[nodiscard]] Result<void> keep_as_earlier();

  /// Applies the limits, and verifies each epoch once a day.
  [[nodiscard]] Result<void> maintain();
  /// Applies this copy's redaction rules, max-age and allowance to the earlier copies.
  [[nodiscard]] Result<void> maintain_earlier();
  [[nodiscard]] Result<void> update_index();
  /// Returns false if it has stopped at the deadline.
  [[nodiscard]] Result<bool> compact(Deadline deadline);
  /// Writes the record and the progress.
  [[nodiscard]] Result<void> save();

 private:
  Result<void> load_epochs();
  Result<void> check_epoch(const store::Epoch& epoch);
  Result<void> verify_all();
  Result<void> remove_index_files(
      const std::function<bool(store::EpochNumber, std::uint64_t)>& is_selected);
  EpochNumbers fingerprints();

  store::RepositoryFiles files_;
  std::vector<std::string>& log_;
  std::uint64_t reserved_bytes_;
  std::vector<std::string> removed_pins_;
  std::unique_ptr<store::ObjectStore> objects_;
  std::unique_ptr<store::PackCompactor> compactor_;
  std::unique_ptr<store::EpochSet> set_;
  std::vector<store::Epoch> epochs_;
  store::RecordedHead head_;
  store::AgeClock clock_;
  store::CopyRecord record_;
  Progress progress_;
};

}  // namespace vxs::replication::copy_worker
