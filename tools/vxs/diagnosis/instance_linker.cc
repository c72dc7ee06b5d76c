#include "tools/vxs/diagnosis/instance_linker.hh"

#include <fmt/format.h>

#include <algorithm>
#include <functional>

#include "protocol/path.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/reader/boundary.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/vm.hh"
#include "store/xen/paths.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/context/missing.hh"
#include "tools/vxs/diagnosis/model/node_role.hh"
#include "tools/vxs/diagnosis/model/timeouts.hh"
#include "tools/vxs/output/display.hh"

namespace vxs::tools {
namespace {

namespace reader = store::reader;
using diagnosis::Lifecycle;
using store::CommitKey;

bool may_be_in_loop(const Lifecycle& vm) {
  if (vm.shut_down_at && !vm.has_crashed()) return vm.is_short_run();
  // An administrator who stops a loop destroys its last instance early.
  const bool is_destroyed = vm.ended_at && !vm.has_crashed();
  return vm.cutoff.at.time_us - vm.created_at.time_us <
         (is_destroyed ? diagnosis::kDriverLoadTime : 2 * diagnosis::kCrashLoopUptime);
}

/// Offers the requests of the newest few commits that `query` selects, until one is accepted.
Result<void> find_recent_request(
    const reader::Repository& repository, const store::ObjectId& newest,
    const reader::ChainQuery& query,
    const std::function<bool(const reader::HistoryCommit&, const store::RequestTrailer&)>& accept) {
  int remaining = 16;
  return reader::walk_chain(
      repository, newest, query, [&](const reader::CommitHead& head, const std::string&) {
        const auto commit = reader::read_commit(repository, head.id);
        if (!commit) return false;
        for (const reader::HistoryCommit& record : reader::expand_records(*commit)) {
          for (const store::RequestTrailer& request : record.message.requests) {
            if (accept(record, request)) return false;
          }
        }
        return --remaining > 0;
      });
}

/// Returns the guest whose device model runs in `stub` as of `commit`, or 0.
DomId find_guest(const reader::Repository& repository, const InstanceCommit& commit,
                 const Lifecycle& stub) {
  const reader::TreeView tree(repository, commit.tree);
  const auto read_domid = [&](DomId domid, std::string_view key) -> DomId {
    const auto node = tree.find(xen::domain_path(domid, key)).value_or(std::nullopt);
    return parse_integer<DomId>(node ? tree.value(*node).value_or("") : "").value_or(0);
  };
  DomId guest = read_domid(stub.domid, "target");
  if (guest == 0 && stub.name.ends_with("-dm")) {
    const auto named =
        reader::find_vm(repository, commit.id, stub.name.substr(0, stub.name.rfind('-')), false);
    if (named && read_domid(named->domid, "image/device-model-domid") == stub.domid)
      guest = named->domid;
  }
  return guest;
}

}  // namespace

Result<std::optional<Instance>> InstanceLinker::diagnose(const InstanceLocation& location) {
  RecordedInstance recorded = VXS_TRY(read_instance(repository_, location, now_us_));
  if (recorded.history.records.empty()) return std::nullopt;
  Instance instance{diagnosis::diagnose(recorded.history), location.first_seq, location.end_seq,
                    std::move(recorded.commits)};
  const Lifecycle& vm = instance.diagnosis.vm;
  if (vm.name.ends_with("-dm")) stub_findings_[vm.domid] = instance.diagnosis.findings;
  const auto inherited = VXS_TRY(stub_findings(instance));
  // The previous instance of a VM that migrates in is on another host.
  const bool is_linkable = vm.domid != 0 && !vm.first_name.empty() && vm.has_times &&
                           !vm.awaits_migration && !vm.migrated_in_at;
  const bool seeks_loop = is_linkable && depth_ >= Depth::kLoop && may_be_in_loop(vm);
  if (seeks_loop || (is_linkable && depth_ == Depth::kContext))
    VXS_TRY(link_earlier_runs(instance, recorded.history));
  VXS_TRY(compare_with_live_vms(vm, recorded.history));
  if (recorded.history.previous_run || !recorded.history.shared_disks.empty() ||
      !recorded.history.duplicates.empty() || !inherited.empty())
    instance.diagnosis = diagnosis::diagnose(recorded.history, inherited);
  VXS_TRY(excuse_if_stub_domain(instance));
  for (const DomId domid : recorded.partly_read_domains) {
    if (instance.diagnosis.findings.empty()) break;
    instance.diagnosis.findings.front().hint += fmt::format(
        ". Not all events of {} were examined, because there are too many; 'vxs log --op refused "
        "--by {}' lists its refused requests",
        vm.label_of(domid), vm.operand_of(domid));
  }
  if (seeks_loop) VXS_TRY(note_missing_runs(instance.diagnosis));
  if (depth_ == Depth::kContext) VXS_TRY(note_change_before_crash(instance));
  return instance;
}

Result<std::optional<Instance>> InstanceLinker::diagnose_alone(
    DomId domid, Seq seq, const store::ObjectId& as_of, std::int64_t until_us,
    std::span<const diagnosis::Finding> inherited) const {
  const auto head = VXS_TRY(reader::read_commit_head(repository_, as_of));
  std::optional<Instance> result;
  const auto visit = [&](const InstanceLocation& location) -> Result<bool> {
    if (location.first_seq > seq) return true;
    RecordedInstance recorded = VXS_TRY(read_instance(repository_, location, until_us));
    if (!recorded.history.records.empty())
      result = Instance{diagnosis::diagnose(recorded.history, inherited), location.first_seq,
                        location.end_seq, std::move(recorded.commits)};
    return false;
  };
  VXS_TRY(find_instances(repository_, head, {.domids = {domid}}, visit));
  return result;
}

Result<void> InstanceLinker::excuse_if_stub_domain(Instance& instance) const {
  diagnosis::Diagnosis& stub = instance.diagnosis;
  const auto end =
      std::ranges::lower_bound(instance.commits, stub.vm.cutoff.at.seq, {}, &InstanceCommit::seq);
  if (stub.findings.empty() || stub.vm.domid == 0 || end == instance.commits.begin()) return {};
  const DomId domid = find_guest(repository_, *std::prev(end), stub.vm);
  if (domid == 0) return {};
  // This also adds the guest to a report.
  stub.vm.domain_labels[domid] =
      reader::vm_label(reader::vm_name_in({repository_, std::prev(end)->tree}, domid), domid);
  stub.excuse_stub_domain(nullptr);  // This usually saves the search for the guest.
  if (stub.verdict() != diagnosis::Verdict::kFailed) return {};
  const auto guest =
      VXS_TRY(diagnose_alone(domid, instance.first_seq, head_, now_us_, stub.findings));
  if (guest && guest->diagnosis.vm.device_model.domid == stub.vm.domid)
    stub.excuse_stub_domain(&guest->diagnosis);
  return {};
}

Result<std::vector<diagnosis::Finding>> InstanceLinker::stub_findings(const Instance& guest) const {
  const Lifecycle& vm = guest.diagnosis.vm;
  const diagnosis::DeviceModel& model = vm.device_model;
  if (model.domid == 0 || !model.started_at) return {};
  if (const auto found = stub_findings_.find(model.domid); found != stub_findings_.end())
    return found->second;
  const InstanceCommit& last = guest.commits.back();
  const auto stub =
      VXS_TRY(diagnose_alone(model.domid, model.started_at->seq, vm.ended_at ? last.id : head_,
                             vm.ended_at ? last.time_us : now_us_));
  if (!stub || stub->first_seq < guest.first_seq) return {};
  return stub->diagnosis.findings;
}

Result<std::optional<InstanceLinker::Predecessor>> InstanceLinker::find_predecessor(
    const Lifecycle& vm, const InstanceCommit& start, bool is_recent) const {
  const std::string name = store::format_value(vm.first_name);
  reader::ChainQuery query{.key_filters = {[&](const CommitKey& key) {
                             return key.kind == CommitKey::Kind::kVmName && key.text == name;
                           }},
                           .up_to_seq = start.seq,
                           .prune = reader::prune_other_kinds(CommitKey::Kind::kVmName)};
  if (is_recent)
    query.since_us = start.time_us - diagnosis::kCrashLoopUptime - diagnosis::kTeardownTime;
  std::optional<DomId> domid;
  Seq named_seq = 0;
  const auto names_vm = [&](const reader::HistoryCommit& record,
                            const store::RequestTrailer& request) {
    if (record.id == start.id || record.seq() > start.seq) return false;
    const diagnosis::NodeRole role = diagnosis::classify_node(request.path);
    if (role.key != "name" || request.new_value() != name || record.message.domid() == role.domid)
      return false;
    domid = role.domid;
    named_seq = record.seq();
    return true;
  };
  // A search from the head shares its index parts with the searches for other VMs.
  VXS_TRY(find_recent_request(repository_, head_, query, names_vm));
  if (!is_recent) {
    const auto unindexed = VXS_TRY(reader::list_guests_in_snapshots(repository_, head_));
    for (const reader::NamedGuest& guest : unindexed) {
      if (guest.name != vm.first_name || guest.seq <= named_seq || guest.seq >= start.seq) continue;
      domid = guest.domid;
      named_seq = guest.seq;
    }
  }
  if (!domid) return std::nullopt;
  const auto found = VXS_TRY(diagnose_alone(*domid, named_seq, start.parent, start.time_us));
  if (!found) return std::nullopt;
  const Lifecycle& earlier = found->diagnosis.vm;
  // xl appends a suffix to the name of a domain that it replaces. xapi's names are not unique.
  const bool is_same_vm = vm.toolstack == Lifecycle::Toolstack::kXenopsd
                              ? earlier.uuid == vm.uuid
                              : earlier.name.starts_with(vm.first_name);
  if (!is_same_vm || earlier.cutoff.kind == diagnosis::Cutoff::Kind::kOpen) return std::nullopt;
  return Predecessor{found->diagnosis.as_earlier_run(), found->commits.front()};
}

Result<void> InstanceLinker::compare_with_live_vms(const Lifecycle& vm,
                                                   diagnosis::InstanceHistory& history) {
  if (vm.cutoff.kind != diagnosis::Cutoff::Kind::kOpen || vm.is_partial) return {};
  if (!disk_finder_ || !duplicate_finder_) {
    const auto head = VXS_TRY(reader::read_commit_head(repository_, head_));
    const reader::TreeView tree(repository_, head.tree);
    disk_finder_.emplace(tree);
    duplicate_finder_.emplace(tree);
  }
  history.shared_disks = VXS_TRY(disk_finder_->find(vm));
  history.duplicates = VXS_TRY(duplicate_finder_->find(vm));
  return {};
}

Result<void> InstanceLinker::link_earlier_runs(const Instance& instance,
                                               diagnosis::InstanceHistory& history) {
  const Lifecycle& vm = instance.diagnosis.vm;
  InstanceCommit start = instance.commits.front();
  while (history.short_runs.size() < diagnosis::kMaxShortRuns) {
    const bool is_recent = history.previous_run || depth_ != Depth::kContext;
    const auto [entry, is_new] = predecessors_.try_emplace({vm.first_name, start.seq});
    if (is_new) entry->second = VXS_TRY(find_predecessor(vm, start, is_recent));
    if (!entry->second) break;
    const diagnosis::EarlierRun& run = entry->second->run;
    if (!history.previous_run) history.previous_run = run;
    if (!run.is_short || !may_be_in_loop(vm) ||
        start.time_us - run.stopped_at.time_us > diagnosis::kTeardownTime)
      break;
    history.short_runs.push_back(run);
    start = entry->second->start;
  }
  return {};
}

Result<void> InstanceLinker::note_missing_runs(diagnosis::Diagnosis& diagnosis) const {
  const Lifecycle& vm = diagnosis.vm;
  const std::int64_t first_us =
      vm.short_runs.empty() ? vm.created_at.time_us : vm.short_runs.back().start_us;
  const auto expired = VXS_TRY(reader::find_removed(
      repository_, head_,
      {.since_us = first_us - diagnosis::kCrashLoopUptime, .until_us = first_us}));
  // Every query on a report already states its period.
  if (!expired.empty() && !vm.has_expired_start && !is_report(repository_))
    diagnosis.notes.emplace_back(
        "older history is missing, so any crashes just before this start are not counted");
  return {};
}

Result<void> InstanceLinker::note_change_before_crash(Instance& instance) const {
  const Lifecycle& vm = instance.diagnosis.vm;
  if (!vm.has_crashed() || vm.shut_down_at->is_inferred) return {};
  const diagnosis::Stamp& crash = *vm.shut_down_at;
  const auto commit =
      std::ranges::lower_bound(instance.commits, crash.seq, {}, &InstanceCommit::seq);
  if (commit == instance.commits.end()) return {};
  // The steps of the start itself are not news.
  const diagnosis::Stamp boot = vm.guest_started_at.value_or(vm.last_setup_step());
  const std::int64_t boot_us = boot.time_us + (vm.guest_started_at ? 0 : diagnosis::kReactionTime);
  const std::string home = xen::domain_path(vm.domid);
  const reader::ChainQuery query{
      .key_filters = {[&](const CommitKey& key) { return protocol::is_within(key.text, home); },
                      [](const CommitKey& key) {
                        return key.kind == CommitKey::Kind::kDomain && key.text == "0";
                      }},
      .after_seq = boot.seq,
      .since_us = std::max(boot_us, crash.time_us - diagnosis::kRecentTime),
      .prune = [&](const CommitKey& key) {
        return key.kind == CommitKey::Kind::kDomain ? std::nullopt
                                                    : store::prune_outside(key, home);
      }};
  const auto add_note = [&](const reader::HistoryCommit& record,
                            const store::RequestTrailer& request) {
    const reader::CommitConnection connection = reader::connection_of(record);
    std::string_view node = request.path;
    if (connection.command.empty() || record.seq() > crash.seq || request.implicit ||
        request.repeats_value() || !consume_prefix(node, home + '/'))
      return false;
    // Other nodes may hold credentials.
    const bool shows_value = request.op() == store::Op::kWrite &&
                             (node.starts_with("memory/") || node.starts_with("cpu/") ||
                              node == "control/sysrq" || node == "control/shutdown");
    instance.diagnosis.notes.push_back(fmt::format(
        "the toolstack's last change, which may be unrelated, was {} before the crash: {} {} {}{} "
        "(#{})",
        format_elapsed(crash.time_us - record.time_us),
        format_process(connection, std::string(record.started_by())),
        request.op() == store::Op::kRm ? "removed" : "set", node,
        shows_value ? fmt::format(" to {}", request.new_value()) : "", record.seq()));
    return true;
  };
  return find_recent_request(repository_, commit->id, query, add_note);
}

}  // namespace vxs::tools
