// Pins. A pin preserves a revision and the ten minutes before it, even after the epochs that
// contain them expire.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/retention/deferred_error.hh"
#include "store/history/retention/epoch_copy.hh"
#include "store/history/retention/pack_compactor.hh"

namespace vxs::store {

/// A pin is only a ref until its epoch is about to expire. Its commits are then copied into a pack
/// group of their own, as far as the space allotted to pins allows. Not thread-safe. Methods fail
/// with kIo or kDamaged.
class Pins {
 public:
  /// `max_size` is the size limit of the repository. Each eviction appends a message to `warnings`.
  /// The references must outlive this object.
  Pins(RepositoryFiles& files, ObjectStore& objects, PackCompactor& compactor,
       DeferredError& deferred_error, std::vector<std::string>& warnings, std::uint64_t max_size);

  /// Deletes the pack groups of copies that the previous writer did not complete.
  [[nodiscard]] Result<void> drop_incomplete_copies();

  /// Pins a published commit. Fails with kRejected, and changes nothing, if the name is invalid or
  /// taken, there are too many pins, or the commit is unknown or belongs to `truncating_epoch`.
  [[nodiscard]] Result<void> add(const std::string& name, const ObjectId& commit,
                                 std::optional<Seq> truncating_epoch);
  /// Fails with kRejected if the pin does not exist.
  [[nodiscard]] Result<void> remove(const std::string& name);

  /// Queues a pin for a domain's crash. `commit` need not be published yet.
  void queue_crash_pin(std::string name, const ObjectId& commit) {
    pending_crash_pins_.emplace_back(std::move(name), commit);
  }
  /// Creates the queued pins, and removes the crash pins that exceed the limits in pin_names.hh.
  /// REQUIRES: their commits have been published.
  [[nodiscard]] Result<void> publish_crash_pins();

  /// Starts copying the next pin that depends on `epoch`, if there is one. If is_copying() is still
  /// false afterwards, the epoch can be deleted. For `default_committer`, see ChainWriter.
  /// REQUIRES: !is_copying().
  [[nodiscard]] Result<void> start_copy(Seq epoch, std::string default_committer);
  [[nodiscard]] bool is_copying() const noexcept { return copy_ != nullptr; }
  /// Reads or copies up to `max_commits` commits. REQUIRES: is_copying().
  [[nodiscard]] Result<void> continue_copy(std::size_t max_commits);

 private:
  /// Deletes a pin's ref and its copied commits, and cancels a copy that is in progress.
  Result<void> drop(const std::string& name);
  /// Removes a pin whose commits are damaged, so that it cannot keep the epoch from expiring.
  Result<void> abandon_copy(const Error& error);
  void begin_copy(const std::string& name, CopyRange range);
  Result<void> finish_copy();
  /// Drops a crash pin, and reports the limit that made it necessary.
  Result<void> evict(const std::string& name, std::string_view limit);
  [[nodiscard]] std::uint64_t pinned_bytes(bool include_crash_pins) const;

  RepositoryFiles& files_;
  ObjectStore& objects_;
  PackCompactor& compactor_;
  DeferredError& deferred_error_;
  std::vector<std::string>& warnings_;
  const std::uint64_t max_bytes_;  // The space allotted to all pins together.
  std::vector<std::pair<std::string, ObjectId>> pending_crash_pins_;
  std::unique_ptr<EpochCopy> copy_;
  std::string default_committer_;
  std::string copying_pin_;  // Empty if no pin is being copied.
};

}  // namespace vxs::store
