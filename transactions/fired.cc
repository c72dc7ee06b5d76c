#include "transactions/fired.hh"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "protocol/path.hh"
#include "store/path_cache.hh"
#include "transactions/path_hash.hh"

namespace vxs::transactions {
namespace {

store::PermRef perms_before(const store::Tree& before, std::string_view path) {
  const store::Node* node = before.find(path);
  return node != nullptr ? node->perms() : store::PermRef{};
}

constexpr std::size_t kUntouched = ~std::size_t{0};

/// A path that a transaction changed.
struct Named {
  std::string_view path;
  const store::Node* before = nullptr;  ///< the node before the transaction, if it existed
  bool removed = false;                 ///< the existing node was removed
  bool made = false;                    ///< the node did not exist before, but does afterwards
  std::size_t touched = kUntouched;
};

/// If an operation's path extends more than this many bytes beyond its nearest existing ancestor,
/// the path is cached so that the walk is not repeated.
constexpr std::size_t kLongSearch = 16;

/// Sorts `changed` by first access. Each request accesses its own node first, then the ancestors up
/// to the nearest existing one (E2, E3). The log may contain the same long path thousands of times
/// without matching any changed path, so repeated walks are skipped.
void sort_by_touch(std::vector<Named>& named, std::span<const LoggedOperation> log) {
  if (named.size() < 2 || log.empty()) return;
  HashCache hashes;
  std::vector<std::pair<std::uint64_t, Named*>> places;
  places.reserve(named.size());
  for (Named& one : named) places.emplace_back(hashes.of(one.path).value(), &one);
  std::sort(places.begin(), places.end());
  std::map<std::string_view, std::size_t> looked_up_to;
  std::size_t order = 0;
  for (const auto& logged : log) {
    if (order == named.size()) break;
    const std::string_view path = logged.operation.path;
    if (protocol::is_special(path)) continue;
    if (path.size() > logged.ancestor_length + kLongSearch) {
      const auto [seen, fresh] = looked_up_to.try_emplace(path, logged.ancestor_length);
      if (!fresh && seen->second <= logged.ancestor_length) continue;
      seen->second = logged.ancestor_length;
    }
    (void)hashes.of(path);
    hashes.upwards([&](PathHash hash, std::size_t length) {
      if (length < logged.ancestor_length) return false;
      const auto place = std::lower_bound(places.begin(), places.end(),
                                          std::pair(hash.value(), static_cast<Named*>(nullptr)));
      if (place != places.end() && place->first == hash.value()) {
        Named& one = *place->second;
        if (one.touched == kUntouched) one.touched = order++;
      }
      return true;
    });
  }
  std::stable_sort(named.begin(), named.end(),
                   [](const Named& a, const Named& b) { return a.touched < b.touched; });
}

}  // namespace

void fired_by_request(const store::Tree& before, std::span<const store::Change> changes,
                      std::vector<Fired>& out) {
  for (const auto& change : changes) {
    if (change.implicit) continue;
    const bool removed = change.kind == store::ChangeKind::kRemove;
    out.push_back(Fired{.path = change.path,
                        .removed = removed,
                        .children_first = true,
                        .old_perms = perms_before(before, change.path)});
  }
}

void fired_by_transaction(const store::Tree& before, std::span<const store::Change> changes,
                          std::span<const LoggedOperation> log, std::vector<Fired>& out) {
  std::vector<Named> named;
  std::map<std::string_view, std::size_t> places;  // path -> index in `changed`
  // The created paths, tracked only if there are removals. Ordered, so that a subtree is a range.
  std::map<std::string_view, std::size_t> made;
  const bool removes = std::any_of(changes.begin(), changes.end(), [](const auto& change) {
    return change.kind == store::ChangeKind::kRemove;
  });
  store::NodeCache nodes(before);
  for (const auto& change : changes) {
    if (change.implicit || protocol::is_special(change.path)) continue;
    const auto [place, fresh] = places.try_emplace(change.path, named.size());
    if (fresh) named.push_back({.path = change.path, .before = nodes.find(change.path)});
    Named& one = named[place->second];
    if (change.kind != store::ChangeKind::kRemove) {
      one.made = one.before == nullptr;
      if (one.made && removes) made.insert(*place);
      continue;
    }
    one.removed = one.before != nullptr;
    one.made = false;
    made.erase(change.path);
    const std::string below = std::string(change.path) + '/';
    auto under = made.lower_bound(below);
    while (under != made.end() && under->first.starts_with(below)) {
      named[under->second].made = false;
      under = made.erase(under);
    }
  }
  sort_by_touch(named, log);
  for (const Named& one : named) {
    // A node that was created and removed again does not fire (D13). A node that was changed and
    // then removed with an ancestor fires like any other change (D4).
    if (one.before == nullptr && !one.made) continue;
    out.push_back(
        Fired{.path = one.path,
              .removed = one.removed,
              .children_first = false,
              .old_perms = one.before != nullptr ? one.before->perms() : store::PermRef{}});
  }
}

void fired_by_record(const store::Tree& before, const store::CommitRecord& record,
                     std::vector<Fired>& out) {
  const bool transaction =
      record.kind == store::CommitKind::kTransaction || record.kind == store::CommitKind::kMerge;
  if (transaction) {
    fired_by_transaction(before, record.changes, {}, out);
  } else {
    fired_by_request(before, record.changes, out);
  }
}

}  // namespace vxs::transactions
