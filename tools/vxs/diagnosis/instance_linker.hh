// Diagnoses a domain instance together with the other domains of its VM: the instances that
// preceded it, and its stub domain.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "store/base/result.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/repository.hh"
#include "tools/vxs/diagnosis/duplicates.hh"
#include "tools/vxs/diagnosis/instance_finder.hh"
#include "tools/vxs/diagnosis/instance_reader.hh"
#include "tools/vxs/diagnosis/model/diagnosis.hh"
#include "tools/vxs/diagnosis/shared_disks.hh"

namespace vxs::tools {

struct Instance {
  diagnosis::Diagnosis diagnosis;
  Seq first_seq = 0, end_seq = ~Seq{0};  ///< As in InstanceLocation.
  std::vector<InstanceCommit> commits;   ///< As in RecordedInstance.
};

/// Serves one search, and caches the domains that its instances share.
class InstanceLinker {
 public:
  /// The amount of related history to read. Each level includes the preceding ones.
  enum class Depth : std::uint8_t {
    kStubDomain,
    kLoop,     ///< The earlier instances that may form a loop.
    kContext,  ///< The previous instance of any age, and the last change before a crash.
  };

  /// The history is complete up to `head` and `now_us`. `repository` must outlive this object.
  InstanceLinker(const store::reader::Repository& repository, const store::ObjectId& head,
                 std::int64_t now_us, Depth depth)
      : repository_(repository), head_(head), now_us_(now_us), depth_(depth) {}

  /// Returns nullopt if no commit concerns the instance. Errors: kIo, kDamaged.
  /// REQUIRES: the calls are in the order of find_instances().
  [[nodiscard]] Result<std::optional<Instance>> diagnose(const InstanceLocation& location);

 private:
  struct Predecessor {
    diagnosis::EarlierRun run;
    InstanceCommit start;
  };

  /// Diagnoses, without any links, the instance of `domid` that existed at `seq`.
  [[nodiscard]] Result<std::optional<Instance>> diagnose_alone(
      DomId domid, Seq seq, const store::ObjectId& as_of, std::int64_t until_us,
      std::span<const diagnosis::Finding> inherited = {}) const;
  [[nodiscard]] Result<void> excuse_if_stub_domain(Instance& instance) const;
  [[nodiscard]] Result<std::vector<diagnosis::Finding>> stub_findings(const Instance& guest) const;
  /// Returns the instance of `vm` that had stopped before `start`. If `is_recent` is set, searches
  /// only as far back as the previous member of a loop can have started.
  [[nodiscard]] Result<std::optional<Predecessor>> find_predecessor(const diagnosis::Lifecycle& vm,
                                                                    const InstanceCommit& start,
                                                                    bool is_recent) const;
  /// Sets `history.shared_disks` and `history.duplicates`.
  [[nodiscard]] Result<void> compare_with_live_vms(const diagnosis::Lifecycle& vm,
                                                   diagnosis::InstanceHistory& history);
  /// Sets `history.previous_run` and `history.short_runs`.
  [[nodiscard]] Result<void> link_earlier_runs(const Instance& instance,
                                               diagnosis::InstanceHistory& history);
  [[nodiscard]] Result<void> note_missing_runs(diagnosis::Diagnosis& diagnosis) const;
  [[nodiscard]] Result<void> note_change_before_crash(Instance& instance) const;

  const store::reader::Repository& repository_;
  store::ObjectId head_;
  std::int64_t now_us_;
  Depth depth_;
  std::optional<SharedDiskFinder> disk_finder_;
  std::optional<DuplicateFinder> duplicate_finder_;
  /// By the name and first commit of the successor.
  std::map<std::pair<std::string, Seq>, std::optional<Predecessor>> predecessors_;
  /// Of the oldest instance of each domid so far. A stub domain is created just after its guest.
  std::map<DomId, std::vector<diagnosis::Finding>> stub_findings_;
};

}  // namespace vxs::tools
