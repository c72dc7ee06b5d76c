#include "tools/vxs/diagnosis/investigator.hh"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <set>

#include "store/base/clocks.hh"
#include "store/base/numbers.hh"
#include "store/base/time_text.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/timeline.hh"
#include "store/history/reader/tree_diff.hh"
#include "store/history/reader/vm.hh"
#include "store/xen/device.hh"
#include "store/xen/paths.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/context/history_sync.hh"
#include "tools/vxs/context/moment.hh"
#include "tools/vxs/context/suggested_command.hh"
#include "tools/vxs/conversion/running_daemon.hh"
#include "tools/vxs/diagnosis/model/node_role.hh"

namespace vxs::tools {
namespace {

using diagnosis::Diagnosis;
using diagnosis::Lifecycle;

constexpr std::size_t kMinMedianSamples = 3;
/// The numbers of healthy VMs and of all VMs after which the sample is large enough.
constexpr int kMedianVms = 7, kMaxMedianCandidates = 20;
/// Limits the search on a host that rarely starts a VM.
constexpr std::uint64_t kMaxMedianCommits = 100'000;

/// Distinguishes a VM from stray nodes that were written manually, or by a late script.
bool is_real_vm(const Lifecycle& vm) {
  return vm.built_at || !vm.name.empty() || !vm.devices.empty();
}

Result<bool> is_created_later(const reader::Repository& repository,
                              const InstanceLocation& location, const InstanceQuery& query) {
  if (query.up_to_seq && location.first_seq > *query.up_to_seq) return true;
  if (!query.until_us || location.first_seq == 0) return false;
  const auto first = VXS_TRY(reader::read_commit_head(repository, location.first_commit.id));
  return first.time_us > *query.until_us;
}

LiveDomains find_live_domains(const Context& context) {
  const auto location = context.source.location();
  const auto& daemon = context.source.daemon();
  if (!location || !daemon ||
      !is_same_directory(daemon->history_repository.value_or(""), location->history_dir))
    return {};
  const auto domids = [](const std::optional<client::DomainList>& list) {
    return list ? std::set<DomId>(list->domids.begin(), list->domids.end()) : std::set<DomId>();
  };
  LiveDomains live{domids(daemon->zombie_domains), domids(daemon->cut_off_guests)};
  live.cut_off.merge(domids(daemon->disabled_guests));
  return live;
}

/// Adds the parts of a diagnosis that do not come from the history.
void add_context(const CommonOptions& common, const LiveDomains& live, Instance& instance) {
  instance.diagnosis.add_unrecorded_rings(live.cut_off);
  for (diagnosis::Finding& finding : instance.diagnosis.findings)
    finding.hint = with_source(common, finding.hint);
}

/// Returns "dom7" if that is the running VM called `name` and a log shows that it failed, or "".
/// The toolstack may have removed every trace of the failure from the present tree.
std::string find_unnamed_failure(const Context& context, const Investigator& log,
                                 const std::string& name) {
  const auto guests = context.source.configured_location().and_then(
      [](const Location& location) { return list_present_guests(location.socket); });
  if (!guests) return {};
  for (const auto& [domid, guest_name] : *guests) {
    if (guest_name != name) continue;
    std::string label = fmt::format("dom{}", domid);
    const auto found = log.find(label);
    if (found && found->diagnosis.verdict() == diagnosis::Verdict::kFailed) return label;
  }
  return {};
}

}  // namespace

void SpanMedians::add(const Diagnosis& sample) {
  // One sample per VM, so that a VM that keeps reconnecting a device does not skew the median.
  std::set<Key> seen;
  for (const diagnosis::Operation& operation : sample.operations) {
    for (const diagnosis::Span& span : operation.spans) {
      const Key key{operation.kind, span.component, span.device_class, span.action};
      if (span.state == diagnosis::Span::State::kDone && seen.insert(key).second)
        samples_[key].push_back(span.duration_us);
    }
  }
}

std::optional<std::int64_t> SpanMedians::median_us(const diagnosis::Operation& operation,
                                                   const diagnosis::Span& span) const {
  const auto found =
      samples_.find({operation.kind, span.component, span.device_class, span.action});
  if (found == samples_.end() || found->second.size() < kMinMedianSamples) return std::nullopt;
  std::vector<std::int64_t> samples = found->second;
  std::ranges::sort(samples);
  return samples[samples.size() / 2];
}

Result<Investigator> Investigator::open(const Context& context,
                                        const reader::Repository& repository, bool is_current,
                                        const std::string& revision) {
  const CommonOptions& common = context.common;
  const auto main = VXS_TRY(repository.main_head());
  const auto newest = VXS_TRY(reader::read_commit_head(repository, main));
  std::int64_t end_us = VXS_TRY(reader::time_reached(repository, newest));
  if (const auto& copy = context.source.copy()) end_us = std::max(end_us, copy->end_us());
  // The user of --repository knows that the history may be a saved one.
  const bool is_saved = !common.repository.empty() || context.source.is_temporary();
  const std::int64_t now_us = unix_time_us();
  const auto at_end = [&] {
    const auto live = is_current ? find_live_domains(context) : LiveDomains();
    const bool is_now = is_current && !is_saved;
    return Investigator(common, repository, newest, is_now ? std::max(end_us, now_us) : end_us,
                        live);
  };
  if (revision.empty()) return at_end();
  const Moment moment = VXS_TRY(select_moment(context, repository, revision));
  check_requests(context, moment, [](const store::RequestTrailer& request) {
    using Kind = diagnosis::NodeRole::Kind;
    const Kind kind = diagnosis::classify_node(request.path).kind;
    return kind != Kind::kNone && kind != Kind::kGuestAgent;
  });
  VXS_TRY(check_host_was_up(context, repository, moment));
  const reader::Revision& parsed = moment.revision;
  const auto head = VXS_TRY(reader::read_commit_head(repository, moment.commit));
  const bool is_time = parsed.kind == reader::Revision::Kind::kTime;
  // Silence after the last known moment is no evidence.
  const bool is_unrecorded = is_time && parsed.from_us > std::max(end_us, is_current ? now_us : 0);
  if (parsed.kind == reader::Revision::Kind::kHead || is_unrecorded) return at_end();
  const std::int64_t head_us = VXS_TRY(reader::time_reached(repository, head));
  const bool is_known = is_time && context.limits.decisive() == nullptr;
  return Investigator(common, repository, head, std::max(head_us, is_known ? parsed.from_us : 0));
}

Result<std::vector<reader::MissingRange>> Investigator::missing(reader::ChainQuery query) const {
  query.up_to_seq = head_.seq;
  const auto newest = VXS_TRY(repository_->main_head());
  return reader::find_missing(*repository_, newest, query);
}

Result<Instance> Investigator::find(const std::string& vm) const {
  const auto found = VXS_TRY(reader::find_vm(*repository_, head_.id, vm));
  // In a snapshot, a domain path may have been created before the instance's first record.
  Seq seq = found.from_seq == 0 ? found.to_seq : found.from_seq;
  // A domain can take over the domain path of an earlier one.
  if (const std::string prefix = fmt::format("dom{}@", found.domid); vm.starts_with(prefix))
    seq = std::max(seq, parse_integer<Seq>(vm.substr(prefix.size())).value_or(0));
  return find(found.domid, seq, found.to_seq);
}

Result<Instance> Investigator::find(DomId domid, Seq seq, Seq snapshot_seq) const {
  std::optional<Instance> result;
  InstanceLinker linker(*repository_, head_.id, now_us_, InstanceLinker::Depth::kContext);
  VXS_TRY(find_instances(
      *repository_, head_, {.domids = {domid}},
      [&](const InstanceLocation& location) -> Result<bool> {
        const auto& snapshots = location.shared->snapshots;
        const bool starts_in_snapshot =
            !snapshots.empty() && snapshots.back().age == location.first_commit.age;
        const bool is_later =
            location.first_seq > seq && !(starts_in_snapshot && location.first_seq <= snapshot_seq);
        if (is_later) return true;
        result = VXS_TRY(linker.diagnose(location));
        if (result) add_context(*common_, live_, *result);
        return !result;
      }));
  if (result) return *std::move(result);
  return not_found(fmt::format("cannot find dom{} in the history", domid),
                   fmt::format("for a VM named {0}, write {0}/DOMID", domid));
}

Result<void> Investigator::for_each(const InstanceQuery& query,
                                    const std::function<Result<bool>(const Instance&)>& visit,
                                    InstanceLinker::Depth depth) const {
  InstanceLinker linker(*repository_, head_.id, now_us_, depth);
  return find_instances(
      *repository_, head_, query, [&](const InstanceLocation& location) -> Result<bool> {
        if (VXS_TRY(is_created_later(*repository_, location, query))) return true;
        auto instance = VXS_TRY(linker.diagnose(location));
        if (instance) add_context(*common_, live_, *instance);
        return instance && is_real_vm(instance->diagnosis.vm) ? visit(*instance) : true;
      });
}

Result<std::optional<Instance>> Investigator::find_dom0_with_devices() const {
  std::optional<Instance> dom0;
  const auto devices =
      VXS_TRY(reader::TreeView(*repository_, head_.tree).find(xen::domain_path(0, "device")));
  if (!devices) return dom0;
  VXS_TRY(for_each({.domids = {0}}, [&](const Instance& instance) -> Result<bool> {
    dom0 = instance;
    return false;
  }));
  return dom0;
}

Result<SpanMedians> Investigator::span_medians(const Instance* excluded) const {
  SpanMedians medians;
  int sampled = 0, examined = 0;
  const auto sample = [&](const Instance& instance) -> Result<bool> {
    const bool is_excluded = excluded != nullptr && excluded->first_seq == instance.first_seq &&
                             excluded->diagnosis.vm.domid == instance.diagnosis.vm.domid;
    if (is_excluded) return true;
    medians.add(instance.diagnosis);
    if (instance.diagnosis.verdict() == diagnosis::Verdict::kHealthy) ++sampled;
    return sampled < kMedianVms && ++examined < kMaxMedianCandidates;
  };
  VXS_TRY(for_each({.max_commits = kMaxMedianCommits}, sample, InstanceLinker::Depth::kStubDomain));
  return medians;
}

Result<std::vector<Dependent>> Investigator::dependents(const Instance& instance) const {
  const Lifecycle& vm = instance.diagnosis.vm;
  std::vector<Dependent> dependents;
  if (vm.domid == 0) return dependents;
  store::ObjectId root = head_.tree;
  Seq seq = head_.seq;
  const auto stop = std::ranges::find_if(instance.commits, [&](const InstanceCommit& commit) {
    return commit.seq >= vm.cutoff.at.seq;
  });
  if (vm.ended_at && stop != instance.commits.end() && !stop->parent.is_null()) {
    const auto parent = VXS_TRY(reader::read_commit_head(*repository_, stop->parent));
    root = parent.tree;
    seq = parent.seq;
  }
  const reader::TreeView tree(*repository_, root);
  const auto add = [&](const reader::NodeChange& node) {
    const diagnosis::NodeRole role = diagnosis::classify_node(node.path);
    if (role.kind != diagnosis::NodeRole::Kind::kBackend) return true;
    // The domain controls its own directory, so trust only the frontend's link to it.
    const std::string_view device_class = xen::frontend_class(role.device_class);
    const auto link =
        tree.find(xen::frontend_path(*role.domid, device_class, role.device_id) + "/backend")
            .value_or(std::nullopt);
    if (!link || tree.value(*link).value_or("") != node.path) return true;
    auto dependent = std::ranges::find(dependents, *role.domid, &Dependent::domid);
    if (dependent == dependents.end())
      dependent = dependents.insert(dependent,
                                    {*role.domid, reader::vm_name_in(tree, *role.domid), {}, seq});
    dependent->devices.push_back(xen::device_name(device_class, role.device_id));
    return true;
  };
  VXS_TRY(reader::diff_trees(
      {*repository_, {}}, tree, xen::backends_path(vm.domid), add, [](std::string_view path) {
        const diagnosis::NodeRole role = diagnosis::classify_node(path);
        return role.kind != diagnosis::NodeRole::Kind::kNone && role.key.empty();
      }));
  std::ranges::sort(dependents, {}, &Dependent::domid);
  return dependents;
}

void require_vm(const Context& context, std::string& vm) {
  if (vm.empty()) return;
  context.source.require(vm, [context, &vm](const reader::Repository& log) {
    const auto investigator = Investigator::open(context, log, false);
    const auto found = investigator.and_then([&](const auto& opened) { return opened.find(vm); });
    if (found) {
      // A domid also matches the stray writes of a VM that is older than the log.
      const Diagnosis& result = found->diagnosis;
      return !result.vm.name.empty() || result.vm.ended_at.has_value() ||
             result.verdict() == diagnosis::Verdict::kFailed;
    }
    if (found.error().kind != Error::Kind::kNotFound) return true;
    const auto label = investigator ? find_unnamed_failure(context, *investigator, vm) : "";
    if (label.empty()) return false;
    context.limits.add(
        {Limit::Kind::kSource, fmt::format("the access log has '{}' only as {}", vm, label)});
    vm = label;
    return true;
  });
}

}  // namespace vxs::tools
