// Diagnoses the VMs in a history, as of one revision. This is the interface that commands use.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "store/base/result.hh"
#include "store/history/reader/boundary.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/repository.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/diagnosis/instance_finder.hh"
#include "tools/vxs/diagnosis/instance_linker.hh"
#include "tools/vxs/diagnosis/model/diagnosis.hh"

namespace vxs::tools {

/// A VM that has backends in another domain.
struct Dependent {
  DomId domid = 0;
  std::string name;                  ///< Formatted as in commit messages.
  std::vector<std::string> devices;  ///< Not escaped.
  Seq seq = 0;                       ///< A revision at which the VM had this domid.
};

/// The typical duration of each kind of span on this host.
class SpanMedians {
 public:
  /// Only the spans that completed count.
  void add(const diagnosis::Diagnosis& sample);
  /// Returns microseconds, or nullopt if fewer than three VMs had such a span.
  [[nodiscard]] std::optional<std::int64_t> median_us(const diagnosis::Operation& operation,
                                                      const diagnosis::Span& span) const;

 private:
  using Key =
      std::tuple<diagnosis::Operation::Kind, diagnosis::Component, std::string, std::string_view>;
  std::map<Key, std::vector<std::int64_t>> samples_;
};

/// Facts from the running daemon, which its history may lack.
struct LiveDomains {
  std::set<DomId> zombies{};  ///< Released, but still listed by Xen.
  std::set<DomId> cut_off{};  ///< Their rings are disabled.
};

/// All methods can fail with kIo and kDamaged.
class Investigator {
 public:
  /// An empty `revision` selects the present if `is_current` (see open_history()), and otherwise
  /// the end of the history or copy, because later silence is no evidence. The options and
  /// `repository` must outlive the result. Also returns the errors of select_moment().
  [[nodiscard]] static Result<Investigator> open(const Context& context,
                                                 const store::reader::Repository& repository,
                                                 bool is_current, const std::string& revision = "");

  [[nodiscard]] const store::reader::CommitHead& head() const noexcept { return head_; }
  /// The time of the revision, in microseconds since 1970.
  [[nodiscard]] std::int64_t now_us() const noexcept { return now_us_; }
  /// Empty unless the revision is the present.
  [[nodiscard]] const std::set<DomId>& zombies() const noexcept { return live_.zombies; }

  /// Returns the missing ranges within the lower bounds of `query`, up to the revision.
  [[nodiscard]] Result<std::vector<store::reader::MissingRange>> missing(
      store::reader::ChainQuery query) const;

  /// Diagnoses the instance that a VM argument names. Also returns the errors of find_vm().
  [[nodiscard]] Result<Instance> find(const std::string& vm) const;
  /// Diagnoses the last instance of the domid that started at or before `seq`. Also kNotFound.
  [[nodiscard]] Result<Instance> find(DomId domid, Seq seq) const { return find(domid, seq, seq); }
  /// Calls `visit` for each VM, most recently created first, until it returns false or an error.
  /// The verdicts are those of find(), unless `depth` is lower than the default.
  [[nodiscard]] Result<void> for_each(
      const InstanceQuery& query, const std::function<Result<bool>(const Instance&)>& visit,
      InstanceLinker::Depth depth = InstanceLinker::Depth::kLoop) const;
  /// Diagnoses dom0 if it has frontends. Finding its start takes a scan of the whole boot.
  [[nodiscard]] Result<std::optional<Instance>> find_dom0_with_devices() const;

  /// Returns the medians over the most recent VMs other than `excluded`.
  [[nodiscard]] Result<SpanMedians> span_medians(const Instance* excluded) const;
  /// Returns the VMs that the instance serves or, if it has stopped, served at that time.
  [[nodiscard]] Result<std::vector<Dependent>> dependents(const Instance& instance) const;

 private:
  Investigator(const CommonOptions& common, const store::reader::Repository& repository,
               const store::reader::CommitHead& head, std::int64_t now_us, LiveDomains live = {})
      : common_(&common),
        repository_(&repository),
        head_(head),
        now_us_(now_us),
        live_(std::move(live)) {}

  /// An instance that starts in a snapshot may start as late as `snapshot_seq`.
  [[nodiscard]] Result<Instance> find(DomId domid, Seq seq, Seq snapshot_seq) const;

  const CommonOptions* common_;
  const store::reader::Repository* repository_;
  store::reader::CommitHead head_;
  std::int64_t now_us_;
  LiveDomains live_;
};

/// Prefers the present tree to an access log that lacks the VM argument, unless that is empty. See
/// Source::require(). If the log shows a failure of that VM but not its name, open_history()
/// replaces `vm` with the domain's label.
void require_vm(const Context& context, std::string& vm);

}  // namespace vxs::tools
