#include "tools/vxs/report/scope.hh"

#include <algorithm>

#include "store/base/numbers.hh"
#include "store/history/format/refusal.hh"
#include "store/history/format/watch_log.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/tree_diff.hh"
#include "store/history/reader/vm.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {
namespace {

std::vector<std::string> changed_paths(const store::CommitMessage& message) {
  std::vector<std::string> paths;
  for (const store::RequestTrailer& request : message.requests) {
    if (request.is_listed()) paths.emplace_back(request.path);
  }
  return paths;
}

/// Returns the nodes that a record changed, failed to access, or collided on.
std::vector<std::string> contested_paths(const store::CommitMessage& message) {
  std::vector<std::string> paths = changed_paths(message);
  for (const auto& overwrite : message.details.overwrites) paths.emplace_back(overwrite.path);
  if (message.conflict) paths.emplace_back(message.conflict->path);
  if (const auto refusal = store::parse_refusal(message.domain_event);
      refusal && !refusal->path.empty())
    paths.push_back(refusal->path);
  return paths;
}

/// Returns true for a directory that contains the nodes of all VMs, such as /local/domain.
bool is_above_vms(const xen::Place& place) {
  const auto leads_to_vms = [&](const xen::VmDirectory& row) {
    return row.parent == place.area && row.prefix.starts_with(std::string(place.subpath) + '/');
  };
  return place.uuid.empty() && place.domid.value_or(0) == 0 && place.host_domid == 0 &&
         (place.lists_vms() || std::ranges::any_of(xen::kVmDirectories, leads_to_vms));
}

/// Returns true if `other` has a backend for `domid`, or has `domid` as its stub domain. A guest
/// can forge its frontends' links, but not these nodes.
bool confirms_link(const reader::TreeView& tree, DomId other, DomId domid) {
  const auto find = [&](const std::string& path) { return tree.find(path).value_or(std::nullopt); };
  const auto stub = find(xen::domain_path(other, "image/device-model-domid"));
  if (stub && tree.value(*stub).value_or("") == std::to_string(domid)) return true;
  const auto backends = find(xen::backends_path(other));
  if (!backends) return false;
  const auto classes = tree.children(*backends);
  return classes && std::ranges::any_of(*classes, [&](const reader::HistoryChild& child) {
           return find(xen::backend_path(other, child.name, domid)).has_value();
         });
}

bool is_place_of(const diagnosis::Lifecycle& vm, const xen::Place& place) {
  return place.domid == vm.domid || (!place.uuid.empty() && place.uuid == vm.uuid);
}

/// Returns the record at which the transaction of the record `seq` was first attempted.
Seq first_attempt(const reader::HistoryCommit& commit, Seq seq) {
  const auto& retry = commit.message.details.retry;
  return retry ? std::min(seq, retry->first) : seq;
}

DomId domid_of_key(store::CommitKey key) { return consume_integer<DomId>(key.text).value_or(0); }

class ScopeSelector {
  using KeyKind = store::CommitKey::Kind;

 public:
  ScopeSelector(const reader::Repository& repository, const Investigator& investigator,
                reader::LogFilter range)
      : repository_(repository),
        investigator_(investigator),
        range_(std::move(range)),
        has_start_(range_.after_seq != 0 || range_.since_us) {}

  Result<ReportScope> run(const Instance* vm) {
    VXS_TRY(reader::resolve_since(repository_, range_));
    scope_.end_us = investigator_.now_us();
    if (vm != nullptr && vm->diagnosis.vm.domid != 0) VXS_TRY(select_nodes(*vm));
    VXS_TRY(select_commits());
    if (scope_.is_limited) VXS_TRY(select_commits());  // Both branches must start together.
    const auto head = VXS_TRY(repository_.main_head());
    const reader::CommitHead& last = investigator_.head();
    VXS_TRY(reader::walk_index_parts(repository_, head,
                                     [&](const auto& part, std::size_t first, const auto& id_of) {
                                       for (std::size_t i = first; i < part.size(); ++i) {
                                         if (id_of(i) == last.id) return false;
                                         scope_.next = id_of(i);
                                       }
                                       return true;
                                     }));
    return std::move(scope_);
  }

 private:
  // Nodes.

  Result<void> select_nodes(const Instance& instance) {
    const diagnosis::Lifecycle& vm = instance.diagnosis.vm;
    Seq first = VXS_TRY(add_instance(instance));
    std::vector<diagnosis::EarlierRun> runs = vm.short_runs;
    if (vm.previous_run) runs.push_back(*vm.previous_run);
    for (const diagnosis::EarlierRun& run : runs)
      first = std::min(first, VXS_TRY(add_domain(run.domid, run.start_seq)));
    for (const diagnosis::SharedDisk& disk : vm.shared_disks)
      VXS_TRY(add_domain(disk.other_domid, investigator_.head().seq));
    for (const diagnosis::Duplicate& duplicate : vm.duplicates)
      VXS_TRY(add_domain(duplicate.other_domid, investigator_.head().seq));
    const auto dependents = VXS_TRY(investigator_.dependents(instance));
    for (const Dependent& dependent : dependents)
      VXS_TRY(add_domain(dependent.domid, dependent.seq));
    if (!has_start_ && first != 0) range_.after_seq = first - 1;

    reader::LogFilter filter = range_;
    filter.source = reader::LogSource::kAll;
    filter.key_filters.emplace_back([&](const store::CommitKey& key) {
      if (key.kind == KeyKind::kDomain) return domid_of_key(key) == vm.domid;
      return key.is_node() && (key.text.ends_with("/vm") || is_place_of(vm, xen::parse(key.text)));
    });
    return reader::walk_log(repository_, investigator_.head().id, filter, [&](const auto& record) {
      const store::CommitMessage& message = record.message;
      if (message.domid() == 0) add_toolstack_nodes(vm, message);
      // A guest can attempt to access any node, so only its permitted changes count.
      if (message.domid() == vm.domid && scope_.has_instance(vm.domid, message.newest_seq()))
        add_shared_nodes(changed_paths(message));
      return true;
    });
  }

  /// Adds a VM and the domains that its diagnosis depends on. Returns the VM's first record.
  Result<Seq> add_instance(const Instance& instance) {
    const diagnosis::Lifecycle& vm = instance.diagnosis.vm;
    const auto creation = VXS_TRY(reader::read_commit(repository_, instance.commits.front().id));
    const Seq first = first_attempt(creation, instance.first_seq);
    Seq start = first, end = instance.end_seq;
    if (creation.is_boundary()) {  // The VM's watches are older than this commit.
      const Seq created = VXS_TRY(reader::creation_seq({repository_, creation.tree}, vm.domid));
      if (created != 0) start = std::min(start, created);
    }
    if (end != ~Seq{0}) {
      if (const auto next = reader::read_record(repository_, end)) end = first_attempt(*next, end);
    }
    if (!scope_.domains[vm.domid].emplace(start, end).second) return first;
    scope_.uuids.insert(vm.uuid);
    const auto stub = vm.anchors.find(vm.device_model.domid);
    VXS_TRY(add_domain(vm.device_model.domid, stub == vm.anchors.end()
                                                  ? std::min(instance.commits.back().seq, end - 1)
                                                  : stub->second.seq));
    for (const auto& [other, label] : vm.domain_labels) {
      for (const InstanceCommit& commit : instance.commits) {
        if (commit.seq < end && !scope_.has_domain(other, commit.seq) &&
            confirms_link({repository_, commit.tree}, other, vm.domid))
          VXS_TRY(add_domain(other, commit.seq));
      }
    }
    return first;
  }

  /// Returns the first record of the instance at `seq`, or `seq` if there is no such instance.
  Result<Seq> add_domain(DomId domid, Seq seq) {
    if (domid == 0) return seq;
    if (const auto instance = investigator_.find(domid, seq)) return add_instance(*instance);
    scope_.domains[domid].emplace(0, ~Seq{0});  // An excerpt may have only some of its nodes.
    return seq;
  }

  /// Adds the UUIDs that dom0 gives the selected domains, and the shared nodes that it uses for
  /// `vm`.
  void add_toolstack_nodes(const diagnosis::Lifecycle& vm, const store::CommitMessage& message) {
    bool changes_vm = false;
    for (const store::RequestTrailer& request : message.requests) {
      const xen::Place place = xen::parse(request.path);
      if (place.domid && !scope_.has_domain(*place.domid, message.newest_seq())) continue;
      changes_vm |= is_place_of(vm, place);
      if (!place.domid) continue;
      if (place.area == xen::Area::kDomain && place.subpath == "/vm")
        scope_.uuids.emplace(xen::linked_uuid(request.new_value()));
      if (place.domid == vm.domid && !place.uuid.empty()) scope_.uuids.emplace(place.uuid);
    }
    if (changes_vm) add_shared_nodes(contested_paths(message));
  }

  /// Has no effect on the nodes of other VMs.
  void add_shared_nodes(const std::vector<std::string>& paths) {
    for (std::string_view path : paths) {
      for (; !scope_.has_node(path, std::nullopt); path = path.substr(0, path.rfind('/')))
        scope_.shared_nodes.emplace(path);
    }
  }

  // Commits.

  Result<void> select_commits() {
    oldest_base_ = ~Seq{0};
    const auto failed = VXS_TRY(repository_.failed_head());
    scope_.failed = VXS_TRY(select_chain(failed, false));
    scope_.main = VXS_TRY(select_chain(investigator_.head().id, true));
    return {};
  }

  Result<ReportChain> select_chain(const store::ObjectId& head, bool is_main) {
    ReportChain chain;
    watch_log_.reset();
    const auto add = [&](const reader::CommitHead& commit) -> Result<void> {
      if (!is_main && (commit.seq > range_.up_to_seq.value_or(commit.seq) ||
                       commit.time_us > range_.until_us.value_or(commit.time_us)))
        return {};
      if (!has_start_ && chain.commits.size() == kDefaultReportCommits &&
          commit.seq > range_.after_seq) {
        scope_.is_limited = true;
        range_.after_seq = commit.seq;
        if (is_main) oldest_base_ = commit.seq;  // The second pass finds the bases.
      }
      const bool is_before = commit.seq <= range_.after_seq ||
                             commit.time_us < range_.since_us.value_or(commit.time_us);
      chain.is_cut =
          is_before && !commit.first_parent.is_null() && (!is_main || commit.seq <= oldest_base_);
      const bool is_link = !is_main && !commit.second_parent.is_null();
      const auto record =
          VXS_TRY(reader::read_commit(repository_, is_link ? commit.second_parent : commit.id));
      const bool is_needed = is_main && (VXS_TRY(ends_watch_log(commit)) || commit.id == head);
      const bool is_related = chain.is_cut || VXS_TRY(is_relevant(record));
      if (is_related || is_needed) chain.commits.push_back(commit.id);
      if (!is_related && is_needed) chain.unrelated.insert(commit.id);
      if (!is_related) return {};
      const store::CommitMessage& message = record.message;
      if (is_before || commit.second_parent.is_null()) return {};
      oldest_base_ =
          std::min(oldest_base_, message.base_used.value_or(message.base_seq.value_or(commit.seq)));
      if (is_link)
        attempts_.insert(message.details.retry ? message.details.retry->first : commit.seq);
      if (message.conflict) collisions_.insert(message.conflict->seq.value_or(0));
      return {};
    };
    Result<void> status;
    // An ingested conflict may have no path, and then concerns every VM.
    const bool uses_keys = is_main || !VXS_TRY(reader::history_source(repository_)).is_ingested();
    const auto add_part = [&](const store::IndexPart& part, std::size_t first, const auto& id_of) {
      const std::vector<bool> is_unrelated = find_unrelated(part);
      const auto stamps = part.stamps();
      // Even an unrelated commit can start the report, end a watch log or cause a conflict.
      const auto can_skip = [&](std::size_t i) {
        return uses_keys && is_unrelated[i] && i + 1 < stamps.size() &&
               range_.includes(stamps[i].seq, stamps[i].time_us) &&
               (has_start_ || chain.commits.size() != kDefaultReportCommits) &&
               (!is_main || (watch_log_ && stamps[i].seq > watch_log_->previous)) &&
               collisions_.upper_bound(stamps[i + 1].seq) == collisions_.upper_bound(stamps[i].seq);
      };
      for (std::size_t i = first; i < part.size() && status && !chain.is_cut; ++i) {
        if (!can_skip(i)) status = reader::read_commit_head(repository_, id_of(i)).and_then(add);
      }
      return status && !chain.is_cut;
    };
    VXS_TRY(reader::walk_index_parts(repository_, head, add_part));
    VXS_TRY(status);
    std::ranges::reverse(chain.commits);
    return chain;
  }

  /// Marks the commits that is_relevant() rejects, unless they are in `collisions_`. It only saves
  /// reading them: the index never adds a commit to a report.
  [[nodiscard]] std::vector<bool> find_unrelated(const store::IndexPart& part) const {
    std::vector<bool> is_unrelated(part.size());
    if (scope_.domains.empty()) return is_unrelated;
    // Gaps, snapshots and markers have no domain.
    const auto authored = reader::find_keys(part, KeyKind::kDomain);
    for (const auto& match : authored.matches) is_unrelated[match.commit] = true;
    const auto candidates = part.find([this](const store::CommitKey& key) {
      if (key.is_node()) return scope_.has_node(key.text, std::nullopt);
      if (key.kind == KeyKind::kDomain) return scope_.domains.contains(domid_of_key(key));
      if (key.kind == KeyKind::kDomainEvent)
        return scope_.has_domain(domid_of_key(key), std::nullopt);
      return key.kind == KeyKind::kAggregate || key.kind == KeyKind::kRetry ||
             key.kind == KeyKind::kOverwrite;
    });
    for (const auto& match : candidates.matches) is_unrelated[match.commit] = false;
    return is_unrelated;
  }

  /// Only the last commit before a compaction has all lines of the earlier watch log.
  Result<bool> ends_watch_log(const reader::CommitHead& commit) {
    if (scope_.domains.empty() || (watch_log_ && commit.seq > watch_log_->previous)) return false;
    const auto text =
        VXS_TRY(reader::TreeView(repository_, commit.tree).read_file(store::kWatchLogFile));
    const auto later = std::exchange(
        watch_log_, store::WatchLogHeader::parse(text).value_or(store::WatchLogHeader{}));
    return !later || later->start != watch_log_->start;
  }

  Result<bool> is_relevant(const reader::HistoryCommit& commit) const {
    const store::CommitMessage& message = commit.message;
    const auto collision =
        collisions_.lower_bound(message.range ? message.range->first : commit.seq());
    if (scope_.domains.empty() || !message.domain ||
        (message.details.retry && attempts_.contains(message.details.retry->first)) ||
        (collision != collisions_.end() && *collision <= commit.seq()))
      return true;
    // The path of another guest's refused request is text that this guest chose.
    if (!message.domain_event.empty() &&
        !scope_.has_domain(message.domid().value_or(0), message.newest_seq()))
      return false;
    if (!VXS_TRY(involves(commit, Nodes::kAll))) return false;
    // Other VMs' transactions also collide with each other in the directories that all VMs share.
    if (!message.conflict || !message.conflict->seq || VXS_TRY(involves(commit, Nodes::kOfVms)))
      return true;
    const auto cause = reader::read_record(repository_, *message.conflict->seq);
    return cause ? involves(*cause, Nodes::kOfVms) : true;
  }

  enum class Nodes : std::uint8_t { kAll, kOfVms };

  /// Returns true if a selected domain made the commit, or it concerns selected `nodes`.
  Result<bool> involves(const reader::HistoryCommit& commit, Nodes nodes) const {
    const store::CommitMessage& message = commit.message;
    const Seq seq = message.newest_seq();
    const auto has_node = [&](std::string_view path) { return scope_.has_node(path, seq); };
    const auto matches = [&](std::string_view path) {
      return has_node(path) && (nodes == Nodes::kAll || !is_above_vms(xen::parse(path)));
    };
    if (commit.parents.empty() || scope_.has_instance(message.domid().value_or(0), seq) ||
        std::ranges::any_of(contested_paths(message), matches))
      return true;
    if (std::ranges::all_of(message.requests, &store::RequestTrailer::is_listed)) return false;
    const auto parent = VXS_TRY(reader::read_commit_head(repository_, commit.parents.front()));
    bool has_change = false;
    const auto note_change = [&](const reader::NodeChange& change) {
      has_change = matches(change.path);
      return !has_change;
    };
    VXS_TRY(reader::diff_trees({repository_, parent.tree}, {repository_, commit.tree}, "/",
                               note_change, has_node));
    return has_change;
  }

  const reader::Repository& repository_;
  const Investigator& investigator_;
  reader::LogFilter range_;
  bool has_start_;  ///< The user has chosen the start of `range_`.
  ReportScope scope_;
  std::set<Seq> collisions_;  ///< The records that made a selected transaction fail.
  std::set<Seq> attempts_;    ///< The first attempts of the selected failed transactions.
  Seq oldest_base_ = 0;
  std::optional<store::WatchLogHeader> watch_log_;
};

}  // namespace

bool ReportScope::has_instance(DomId domid, std::optional<Seq> seq) const {
  const auto found = domains.find(domid);
  return found != domains.end() && std::ranges::any_of(found->second, [&](const auto& period) {
           return !seq || (period.first <= *seq && *seq < period.second);
         });
}

bool ReportScope::has_node(std::string_view path, std::optional<Seq> seq) const {
  if (domains.empty() || !path.starts_with('/') || path == "/") return true;
  const xen::Place place = xen::parse(path);
  if (!place.uuid.empty()) return uuids.contains(place.uuid);
  if (place.area == xen::Area::kVchan && has_instance(place.host_domid, seq)) return true;
  if (place.domid.value_or(0) != 0 || place.host_domid != 0)
    return has_domain(place.domid.value_or(0), seq) && has_domain(place.host_domid, seq);
  return shared_nodes.contains(path) || is_above_vms(place);
}

bool ReportScope::differs(Seq a, Seq b) const {
  return std::ranges::any_of(domains, [&](const auto& domain) {
    return has_instance(domain.first, a) != has_instance(domain.first, b);
  });
}

Result<ReportScope> select_report_scope(const reader::Repository& repository,
                                        const Investigator& investigator, const Instance* vm,
                                        const reader::LogFilter& range) {
  return ScopeSelector(repository, investigator, range).run(vm);
}

}  // namespace vxs::tools
