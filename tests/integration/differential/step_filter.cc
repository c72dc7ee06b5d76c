#include "tests/integration/differential/step_filter.hh"

#include <algorithm>

#include "tests/support/wire_client.hh"

namespace vxs::differential {
namespace {

bool is_write(uint32_t type) {
  return type == support::kWrite || type == support::kMkdir || type == support::kRm ||
         type == support::kSetPerms;
}

bool is_creation(uint32_t type) { return type == support::kWrite || type == support::kMkdir; }

bool is_read(uint32_t type) {
  return type == support::kRead || type == support::kDirectory || type == support::kDirectoryPart ||
         type == support::kGetPerms;
}

size_t index(int slot) { return static_cast<size_t>(slot); }

}  // namespace

std::optional<std::string_view> region_of(std::string_view path) {
  for (const std::string_view region : kRegions) {
    if (path.starts_with(region) && (path.size() == region.size() || path[region.size()] == '/')) {
      return region;
    }
  }
  return std::nullopt;
}

bool StepFilter::is_open(unsigned client, int slot) const {
  return slot >= 0 && transaction_regions_[client][index(slot)].has_value();
}

const std::string& StepFilter::region(unsigned client, int slot) const {
  return *transaction_regions_[client][index(slot)];
}

bool StepFilter::is_locked(std::string_view region) const {
  return std::any_of(
      transaction_regions_.begin(), transaction_regions_.end(), [&](const auto& slots) {
        return std::any_of(slots.begin(), slots.end(), [&](const auto& transaction_region) {
          return transaction_region == region;
        });
      });
}

unsigned StepFilter::open_count() const {
  unsigned count = 0;
  for (const auto& slots : transaction_regions_) {
    count += static_cast<unsigned>(std::count_if(
        slots.begin(), slots.end(),
        [](const auto& transaction_region) { return transaction_region.has_value(); }));
  }
  return count;
}

bool StepFilter::admits_write(const Step& step, const std::string& path) const {
  const auto region = region_of(path);
  const bool outside_regions = !region || (step.type == support::kRm && path == *region);
  if (outside_regions) return step.slot == kNoTransaction && open_count() == 0;
  if (step.slot == kNoTransaction) return !is_locked(*region);
  const auto is_recreated = [&](const auto& parent) {
    return parent.second == Parent::kRemovedWithAncestor && is_creation(step.type) &&
           path.starts_with(parent.first);
  };
  return this->region(step.client, step.slot) == *region &&
         std::ranges::none_of(parents_, is_recreated);
}

bool StepFilter::admits_read(const Step& step, const std::string& path) const {
  if (step.slot == kNoTransaction) return true;
  const auto region = region_of(path);
  return !region || this->region(step.client, step.slot) == *region;
}

bool StepFilter::admits_target(const Step& step) const {
  const auto domids = domids_in(step);
  return open_count() == 0 && (domids.size() < 2 || domids[0] > domids[1]);
}

bool StepFilter::destroys_target(const Step& step) const {
  const auto dying_domids = domids_in(step);
  const auto is_dying = [&](uint32_t domid) {
    return std::find(dying_domids.begin(), dying_domids.end(), domid) != dying_domids.end();
  };
  for (unsigned client = kSockets; client < kClients; ++client) {
    if (is_dying(domid_of(client))) continue;
    if (std::any_of(targets_[client].begin(), targets_[client].end(), is_dying)) return true;
  }
  return false;
}

bool StepFilter::admits_machine(const Step& step) const {
  const auto domids = domids_in(step);
  const bool create = step.kind == Kind::kCreate;
  const bool changes_nodes = create || step.kind == Kind::kDestroy;
  if (step.kind == Kind::kDestroy && destroys_target(step)) return false;
  return !domids.empty() && !(changes_nodes && open_count() > 0) &&
         std::all_of(domids.begin(), domids.end(), [&](uint32_t domid) {
           return guest_state_.exists[client_index(domid)] != create;
         });
}

bool StepFilter::admits(const Step& step) const {
  if (is_machine_step(step.kind)) return admits_machine(step);
  if (!guest_state_.reachable[step.client]) return false;
  if (step.kind == Kind::kRequest && step.type == support::kSetTarget && !admits_target(step)) {
    return false;
  }
  if (step.kind == Kind::kRequest && step.type == support::kRelease &&
      (open_count() > 0 || destroys_target(step))) {
    return false;
  }
  if (step.kind == Kind::kRequest && step.type == support::kIntroduce) {
    const auto domids = domids_in(step);
    if (!domids.empty() && suspended_[client_index(domids.front())]) return false;
  }
  if (step.slot >= 0 && step.kind != Kind::kStart && !is_open(step.client, step.slot)) return false;
  switch (step.kind) {
    case Kind::kStart:
      return !is_open(step.client, step.slot) && missing_roots_.empty() && !is_locked(step.payload);
    case Kind::kEnd:
    case Kind::kReconnect:
      return true;
    default:
      break;
  }
  if (step.slot == kBogusTransaction) return true;
  const auto path = path_of(step);
  if (!path) return true;  // The path is rejected before any node is accessed.
  if (step.kind == Kind::kListAll || is_read(step.type)) return admits_read(step, *path);
  return !is_write(step.type) || admits_write(step, *path);
}

void StepFilter::close_all(unsigned client) {
  for (auto& slot : transaction_regions_[client]) slot.reset();
}

void StepFilter::set_guest_state(const GuestState& state) {
  guest_state_ = state;
  for (unsigned client = 0; client < kClients; ++client) {
    if (!guest_state_.reachable[client]) close_all(client);
    suspended_[client] =
        guest_state_.reachable[client] && (suspended_[client] || guest_state_.suspended[client]);
    if (!guest_state_.exists[client]) targets_[client].clear();
  }
}

void StepFilter::record_parents(const Step& step, const std::string& path) {
  if (step.type == support::kWrite) parents_[path + '/'] = Parent::kNamed;
  if (step.type == support::kRm) {
    for (auto& [parent, state] : parents_) {
      const bool is_below = parent.size() > path.size() + 1 && parent.starts_with(path + '/');
      if (is_below && state == Parent::kImplicit) state = Parent::kRemovedWithAncestor;
    }
  } else if (is_creation(step.type)) {
    for (size_t end = path.find('/', 1); end != std::string::npos; end = path.find('/', end + 1))
      parents_.emplace(path.substr(0, end + 1), Parent::kImplicit);
  }
}

void StepFilter::record_step(const Step& step, bool succeeded) {
  switch (step.kind) {
    case Kind::kStart:
      if (succeeded) transaction_regions_[step.client][index(step.slot)] = step.payload;
      std::erase_if(parents_,
                    [&](const auto& parent) { return region_of(parent.first) == step.payload; });
      return;
    case Kind::kEnd:
      transaction_regions_[step.client][index(step.slot)].reset();
      return;
    case Kind::kReconnect:
      close_all(step.client);
      return;
    case Kind::kDestroy:  // The domain may own a region's root.
      missing_roots_ = {kRegions.begin(), kRegions.end()};
      return;
    case Kind::kBurst:
    case Kind::kRequest:
      break;
    default:
      return;
  }
  if (step.type == support::kIntroduce && succeeded) {
    for (const uint32_t domid : domids_in(step)) close_all(client_index(domid));
  }
  if (step.slot == kBogusTransaction) return;
  if (step.type == support::kResume && succeeded && !domids_in(step).empty()) {
    suspended_[client_index(domids_in(step).front())] = false;
  }
  if (step.type == support::kRelease && succeeded) {
    for (const uint32_t domid : domids_in(step)) targets_[client_index(domid)].clear();
    missing_roots_ = {kRegions.begin(), kRegions.end()};
  }
  if (step.type == support::kSetTarget && succeeded && domids_in(step).size() == 2) {
    targets_[client_index(domids_in(step)[0])].insert(domids_in(step)[1]);
  }
  if (step.type == support::kResetWatches) return close_all(step.client);
  const auto path = path_of(step);
  if (!path || !is_write(step.type)) return;
  const auto region = region_of(*path);
  if (!region) return;
  if (step.slot >= 0 && succeeded) record_parents(step, *path);
  if (step.type == support::kRm && *path == *region) missing_roots_.emplace(*region);
  // Only a well-formed MKDIR of the region root guarantees that the root exists again.
  if (step.type == support::kMkdir && step.payload == std::string(*region) + '\0' && succeeded) {
    missing_roots_.erase(std::string(*region));
  }
}

}  // namespace vxs::differential
