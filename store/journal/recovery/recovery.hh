// Rebuilds the tree and the system state from a checkpoint and the segments, and determines where
// the valid log ends (see "Recovery" in docs/internals/journal-format.md). Does not modify any
// file.
#pragma once

#include <functional>
#include <limits>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "store/base/result.hh"
#include "store/journal/format/record_codec.hh"
#include "store/journal/journal.hh"
#include "store/journal/recovery/journal_scan.hh"
#include "store/journal/recovery/segment_scan.hh"

namespace vxs::store {

class Recovery {
 public:
  /// All arguments must outlive this object. run() stores its results in `tree` and `report`.
  Recovery(Env& env, const JournalOptions& options, PermTable& perms, Tree& tree,
           RecoveryReport& report, const ReplayHook& replay);

  /// Runs the recovery. After an error (kIo or kRejected), the recovered state must not
  /// be used. Damage is not an error here; see damage().
  [[nodiscard]] Result<void> run();

  /// Set if durable records after last_seq() cannot be read. The tree then holds the state at
  /// last_seq().
  [[nodiscard]] const std::optional<Error>& damage() const noexcept { return damage_; }
  [[nodiscard]] Seq last_seq() const noexcept { return last_seq_; }
  [[nodiscard]] Seq checkpoint_seq() const noexcept { return report_.checkpoint_seq; }
  /// Returns the checkpoint before checkpoint_seq(), or 0. Its file has not been verified.
  [[nodiscard]] Seq previous_checkpoint() const noexcept;
  /// Returns the checkpoints newer than checkpoint_seq() that could not be read.
  [[nodiscard]] const std::set<Seq>& bad_checkpoints() const noexcept { return bad_checkpoints_; }
  [[nodiscard]] std::uint64_t bytes_since_checkpoint() const noexcept { return replayed_bytes_; }
  /// Returns true if the state is reset to empty, and the records found are kept only for the
  /// history.
  [[nodiscard]] bool starts_empty() const noexcept { return starts_empty_; }
  [[nodiscard]] const JournalScan& journal_scan() const noexcept { return journal_scan_; }

  /// What to do with a segment. plans() has one element for each of journal_scan().segments.
  struct SegmentPlan {
    Seq last_seq = 0;               ///< Last valid record. Less than first_seq if there is none.
    std::uint64_t valid_bytes = 0;  ///< The file may be truncated to this size.
  };
  [[nodiscard]] const std::vector<SegmentPlan>& plans() const noexcept { return plans_; }

 private:
  [[nodiscard]] bool same_boot(const SegmentIdentity& identity) const noexcept;
  [[nodiscard]] std::string checkpoint_path(Seq checkpoint) const;
  void compute_seq_limits();
  void detect_other_boot();
  void find_highest_seq();
  [[nodiscard]] Result<void> load_newest_checkpoint();
  [[nodiscard]] Result<void> replay();
  [[nodiscard]] Result<std::string> read_segment(const FoundSegment& segment) const;
  /// Returns false if the valid log ends in this segment.
  [[nodiscard]] Result<bool> replay_segment(std::size_t index);
  [[nodiscard]] Result<bool> replay_frame(const FoundSegment& segment, const Frame& frame,
                                          std::uint64_t offset);
  [[nodiscard]] bool apply(const Record& record);
  void update_report(const Record& record);
  void update_report(const StateRecord& record);
  [[nodiscard]] bool hook_allows(const Record& record) const;
  void record_executed_request(const Record& record);
  [[nodiscard]] bool is_domain_introduced(const Record& record) const;
  [[nodiscard]] bool handle_segment_end(std::size_t index, const SegmentScan& scan,
                                        SegmentScan::Step step);
  void set_damage(const std::string& path, std::uint64_t offset, const std::string& problem);

  static constexpr Seq kNoLimit = std::numeric_limits<Seq>::max();

  Env& env_;
  const JournalOptions& options_;
  Tree& tree_;
  const Tree initial_tree_;
  PermTable& perms_;
  RecoveryReport& report_;
  const ReplayHook& hook_;
  RecordDecoder decoder_;
  JournalScan journal_scan_;
  std::vector<Seq> seq_limits_;  ///< Per segment: records after this one are abandoned.
  std::vector<SegmentPlan> plans_;
  std::size_t base_segment_ = 0;  ///< Index of the segment that starts at the last state reset.
  Seq base_seq_ = 1;              ///< First sequence number after that reset.
  Seq next_seq_ = 1;
  Seq last_seq_ = 0;
  std::set<Seq> bad_checkpoints_;
  Seq stop_before_ = kNoLimit;  ///< Replay stops before this record, which cannot be applied.
  /// Highest record applied so far. Prevents a second replay from calling the hook again.
  Seq highest_applied_ = 0;
  bool starts_empty_ = false;
  std::string rings_;  ///< CheckpointMeta::rings of the loaded checkpoint.
  std::uint64_t replayed_bytes_ = 0;
  std::optional<Error> damage_;
};

}  // namespace vxs::store
