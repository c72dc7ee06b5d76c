#include "tools/vxs/diagnosis/failed_vms.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "store/base/numbers.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/timeline.hh"
#include "store/history/reader/vm.hh"
#include "store/xen/paths.hh"
#include "tools/vxs/context/history_sync.hh"
#include "tools/vxs/context/open_history.hh"
#include "tools/vxs/diagnosis/instance_linker.hh"
#include "tools/vxs/diagnosis/model/node_role.hh"
#include "tools/vxs/diagnosis/model/timeouts.hh"
#include "tools/vxs/diagnosis/vm_screening.hh"

namespace vxs::tools {
namespace {

using diagnosis::Cause;
using diagnosis::Diagnosis;
using diagnosis::Lifecycle;
using store::CommitKey;

/// A crash stays announced for this long although the VM is healthy again.
constexpr std::int64_t kCrashWindowUs = 10 * diagnosis::kMinute;
/// The history may defer the publication of a guest's own changes for this long.
constexpr std::int64_t kMaxDeferralUs = diagnosis::kMinute;

/// The domains that were created or had an event in a period.
struct ActiveDomains {
  Seq after_seq = 0;                    ///< The last record before the period.
  std::map<DomId, unsigned> creations;  ///< How many commits may have created each domain path.
  std::map<DomId, std::set<DomId>> backend_domains;  ///< Only those other than dom0.
};

bool may_create(const CommitKey& key) {
  return key.kind == CommitKey::Kind::kNodeCreated || key.kind == CommitKey::Kind::kSubtree;
}

/// Reads only the index.
Result<ActiveDomains> find_active_domains(const reader::Repository& repository,
                                          const reader::CommitHead& head, std::int64_t since_us) {
  ActiveDomains active;
  const auto position = VXS_TRY(reader::locate_time(repository, since_us, since_us - 1));
  const Seq after_seq = position.candidates.empty() ? 0 : position.candidates.front().seq;
  active.after_seq = after_seq;
  if (after_seq >= head.seq) return active;
  const auto is_relevant = [](const CommitKey& key) {
    if (key.kind == CommitKey::Kind::kDomainEvent) return true;
    const diagnosis::NodeRole role = diagnosis::classify_node(key.text);
    return may_create(key) && role.domid && role.key.empty() &&
           (role.kind == diagnosis::NodeRole::Kind::kDomain ||
            (role.kind == diagnosis::NodeRole::Kind::kBackend && role.host_domid != 0));
  };
  const auto prune = [](const CommitKey& key) -> std::optional<std::size_t> {
    if (key.kind == CommitKey::Kind::kDomainEvent) return std::nullopt;
    if (!may_create(key)) return 0;
    if (const auto size = store::prune_outside(key, xen::kDomainsPath)) return size;
    const std::size_t slash = key.text.find('/', xen::kDomainPrefix.size());
    if (slash == std::string_view::npos) return std::nullopt;
    if (key.text.starts_with(xen::domain_path(0) + '/')) return slash + 1;
    const auto size = store::prune_outside({key.kind, key.text.substr(slash)}, "/backend");
    return size ? std::optional(slash + *size) : std::nullopt;
  };
  const auto scan = [&](const store::IndexPart& part, std::size_t first, const auto&) {
    const bool is_last = part.oldest_seq() <= after_seq;
    const auto stamps = is_last ? part.stamps() : std::vector<store::IndexPart::Stamp>();
    const auto found = part.find(is_relevant, prune);
    std::set<std::pair<DomId, std::uint32_t>> counted;
    for (const auto& match : found.matches) {
      if (match.commit < first || (is_last && stamps[match.commit].seq <= after_seq)) continue;
      const CommitKey key = found.key(match);
      const diagnosis::NodeRole role = diagnosis::classify_node(key.text);
      if (key.kind == CommitKey::Kind::kDomainEvent) {
        active.creations.try_emplace(parse_integer<DomId>(key.text).value_or(0));
      } else if (role.kind == diagnosis::NodeRole::Kind::kDomain) {
        const DomId domid = role.domid.value_or(0);
        if (counted.emplace(domid, match.commit).second) ++active.creations[domid];
      } else {
        active.backend_domains[role.domid.value_or(0)].insert(role.host_domid);
      }
    }
    return !is_last;
  };
  VXS_TRY(reader::walk_index_parts(repository, head.id, scan));
  active.creations.erase(0);
  return active;
}

/// Returns the finding that shows a crash or a failed start, or null.
const diagnosis::Finding* announced_finding(const Diagnosis& result) {
  if (result.verdict() != diagnosis::Verdict::kFailed) return nullptr;
  const diagnosis::Finding& finding = result.findings.front();
  switch (finding.cause) {
    case Cause::kCrashLoop:
    case Cause::kGuestShutdown:
      return &finding;
    case Cause::kMigrationFailed:
    case Cause::kUnplugRefused:
    case Cause::kUnplugTimeout:
    case Cause::kNodesRemoved:
    case Cause::kDiskShared:
    case Cause::kDuplicateMac:
    case Cause::kDuplicateUuid:
    case Cause::kShutdownIgnored:
    case Cause::kShutdownStalled:
    case Cause::kRingDisabled:
      return result.vm.has_crashed() ? &finding : nullptr;
    default:
      break;
  }
  const auto device = std::ranges::find(result.devices, finding.device,
                                        [](const auto& each) { return each.record.name(); });
  const bool is_start = device == result.devices.end()
                            ? !result.vm.guest_started_at
                            : !device->record.is_hotplugged && !device->record.connected_at;
  return is_start || result.vm.has_crashed() ? &finding : nullptr;
}

/// xl appends a suffix to the name of a crashed domain that it keeps.
std::string stable_name(const Lifecycle& vm) {
  if (vm.name.empty()) return fmt::format("dom{}", vm.domid);
  const bool has_suffix = !vm.first_name.empty() && vm.name.starts_with(vm.first_name + '-');
  return has_suffix && vm.shut_down_at ? vm.first_name : vm.name;
}

class FailureFinder {
 public:
  /// The history is complete up to `known_us`.
  FailureFinder(const reader::Repository& repository, const reader::CommitHead& head,
                std::int64_t known_us, std::int64_t now_us)
      : repository_(repository),
        head_(head),
        tree_(repository, head.tree),
        now_us_(now_us),
        linker_(repository, head.id, known_us, InstanceLinker::Depth::kLoop) {}

  Result<std::vector<FailedVm>> find() {
    // A start can fail some minutes after its last event.
    const std::int64_t since_us = now_us_ - kRecentWindowUs - diagnosis::kBootTime;
    ActiveDomains active = VXS_TRY(find_active_domains(repository_, head_, since_us));
    std::map<DomId, std::set<DomId>> others;
    RunningVms running(tree_);
    for (const auto& [domid, creations] : active.creations) {
      std::set<DomId>& hosts = active.backend_domains[domid];
      hosts.insert(0);
      if (creations > 1 || !VXS_TRY(running.has_started(domid, hosts))) {
        others.emplace(domid, hosts);
      } else if (creations == 1) {
        started_.emplace(domid, head_.tree);
      }
    }
    if (others.empty()) return {};
    auto ended = VXS_TRY(find_deliberate_ends(repository_, head_, active.after_seq, others));
    InstanceQuery query{.since_us = since_us};
    for (const auto& [domid, hosts] : others) {
      if (!ended.contains(domid)) query.domids.insert(domid);
    }
    started_.merge(ended);
    if (query.domids.empty()) return {};
    VXS_TRY(find_instances(repository_, head_, query,
                           [this](const InstanceLocation& location) { return visit(location); }));
    return std::move(failures_);
  }

 private:
  /// What the newer instances of a VM have shown.
  struct Outcome {
    bool is_announced = false;
    std::optional<std::int64_t> healthy_since_us;
  };

  [[nodiscard]] Result<std::string> name_in(const store::ObjectId& root, DomId domid) const {
    const reader::TreeView tree(repository_, root);
    const auto node = VXS_TRY(tree.find(xen::domain_path(domid, "name")));
    return node ? tree.value(*node) : std::string();
  }

  /// Spares the diagnosis of the many earlier instances of a VM that restarts at will.
  [[nodiscard]] Result<bool> is_decided(const InstanceLocation& location) const {
    if (location.first_seq == 0 || outcomes_.empty()) return false;
    const auto first = VXS_TRY(reader::read_commit_head(repository_, location.first_commit.id));
    const auto found = outcomes_.find(VXS_TRY(name_in(first.tree, location.domid)));
    if (found == outcomes_.end()) return false;
    const Outcome& outcome = found->second;
    return outcome.is_announced ||
           outcome.healthy_since_us.value_or(now_us_) <= now_us_ - kCrashWindowUs;
  }

  /// Returns true if a VM of that name was created after the record `seq`, and has run.
  [[nodiscard]] Result<bool> has_restarted(const std::string& name, Seq seq) {
    for (const auto& [domid, root] : std::exchange(started_, {}))
      started_by_name_.emplace(VXS_TRY(name_in(root, domid)), std::pair(domid, root));
    const auto [begin, end] = started_by_name_.equal_range(name);
    for (auto entry = begin; entry != end; ++entry) {
      const auto& [domid, root] = entry->second;
      const reader::TreeView tree(repository_, root);
      const auto path = VXS_TRY(tree.find(xen::domain_path(domid)));
      if (path && VXS_TRY(tree.meta(*path)).created.seq > seq) return true;
    }
    return false;
  }

  Result<bool> visit(const InstanceLocation& location) {
    if (VXS_TRY(is_decided(location))) return true;
    const auto instance = VXS_TRY(linker_.diagnose(location));
    if (!instance) return true;
    const Diagnosis& result = instance->diagnosis;
    const Lifecycle& vm = result.vm;
    if (!vm.built_at && vm.name.empty()) return true;  // These are stray nodes.
    const std::string name = stable_name(vm);
    Outcome& outcome = outcomes_[name];
    const diagnosis::Finding* const finding = announced_finding(result);
    if (finding == nullptr) {
      const bool has_run = vm.guest_started_at || vm.is_hvm || !vm.ended_at;
      if (has_run && result.verdict() == diagnosis::Verdict::kHealthy)
        outcome.healthy_since_us = vm.created_at.time_us;
      return true;
    }
    const bool has_crashed = vm.has_crashed() || finding->cause == Cause::kCrashLoop;
    const std::int64_t time_us =
        has_crashed && vm.shut_down_at ? vm.shut_down_at->time_us : finding->at.time_us;
    const bool is_healthy_again =
        outcome.healthy_since_us || VXS_TRY(has_restarted(name, location.first_seq));
    const std::int64_t window_us =
        is_healthy_again ? (has_crashed ? kCrashWindowUs : 0) : kRecentWindowUs;
    // The problem must also end if the clock was far ahead at the time.
    if (outcome.is_announced || std::abs(now_us_ - time_us) >= window_us) return true;
    outcome.is_announced = true;
    failures_.push_back({.name = name,
                         .operand = vm.operand_of(vm.domid),
                         .kind = name_of(finding->cause),
                         .has_crashed = has_crashed,
                         .time_us = time_us});
    return true;
  }

  const reader::Repository& repository_;
  reader::CommitHead head_;
  reader::TreeView tree_;
  std::int64_t now_us_;
  InstanceLinker linker_;
  /// The VMs that need no diagnosis, each with a tree in which it runs, until has_restarted().
  std::map<DomId, store::ObjectId> started_;
  std::multimap<std::string, std::pair<DomId, store::ObjectId>> started_by_name_;
  std::map<std::string, Outcome> outcomes_;
  std::vector<FailedVm> failures_;
};

}  // namespace

Result<std::vector<FailedVm>> find_failed_vms(const HealthSnapshot& health,
                                              client::Publish publish) {
  if (!health.daemon || !health.daemon->rings || health.is_state_dir_hung) return {};
  const client::Status& daemon = *health.daemon;
  if (daemon.history_seq.value_or(0) == 0) return {};
  const bool is_recording = daemon.history_state == client::HistoryState::kOk;
  const auto lag_us = static_cast<std::int64_t>(daemon.history_lag_seconds.value_or(0) * 1e6);
  bool is_current = daemon.history_seq >= daemon.seq;
  if (!is_current && publish == client::Publish::kYes && is_recording && lag_us < kMaxDeferralUs) {
    is_current =
        sync_history(health.location.history_dir, health.location.socket, daemon).value_or(false);
  }
  const auto repository = VXS_TRY(open_published_history(health.location.history_dir));
  const auto head = VXS_TRY(reader::read_commit_head(repository, VXS_TRY(repository.main_head())));
  // Silence is evidence only up to the oldest change that the history may lack.
  std::int64_t known_us = VXS_TRY(reader::time_reached(repository, head));
  if (is_current) {
    known_us = std::max(known_us, health.time_us);
  } else if (is_recording) {
    known_us = std::max(known_us, health.time_us - std::max(lag_us, kMaxDeferralUs));
  }
  return FailureFinder(repository, head, known_us, health.time_us).find();
}

}  // namespace vxs::tools
