#include "transactions/fired.hh"

#include <algorithm>
#include <map>
#include <utility>

#include "protocol/path.hh"
#include "store/tree/path_cache.hh"
#include "transactions/path_hash.hh"

namespace vxs::transactions {
namespace {

store::PermRef perms_before(const store::Tree& before, std::string_view path) {
  const store::Node* node = before.find(path);
  return node != nullptr ? node->perms() : store::PermRef{};
}

constexpr std::size_t kNotAccessed = ~std::size_t{0};

/// A path that a transaction changed.
struct ChangedPath {
  std::string_view path;
  const store::Node* before = nullptr;  ///< the node before the transaction, if it existed
  bool removed = false;                 ///< the existing node was removed
  std::size_t access_order = kNotAccessed;
};

/// If an operation's path extends more than this many bytes beyond its nearest existing ancestor,
/// sort_by_first_access() remembers the path so that it does not walk the same ancestors again.
constexpr std::size_t kLongWalkBytes = 16;

/// Sorts `changed` by first access. Each request accesses its own node first, then the ancestors up
/// to the nearest existing one (E2, E3). The log may contain the same long path thousands of times
/// without matching any changed path, so repeated walks are skipped.
void sort_by_first_access(std::vector<ChangedPath>& changed, std::span<const LoggedOperation> log) {
  if (changed.size() < 2 || log.empty()) return;
  HashCache hashes;
  std::vector<std::pair<std::uint64_t, ChangedPath*>> by_hash;
  by_hash.reserve(changed.size());
  for (ChangedPath& entry : changed) by_hash.emplace_back(hashes.of(entry.path).value(), &entry);
  std::sort(by_hash.begin(), by_hash.end());
  std::map<std::string_view, std::size_t> walked_up_to;
  std::size_t order = 0;
  for (const auto& logged : log) {
    if (order == changed.size()) break;
    const std::string_view path = logged.operation.path;
    if (protocol::is_special(path)) continue;
    if (path.size() > logged.ancestor_length + kLongWalkBytes) {
      const auto [seen, inserted] = walked_up_to.try_emplace(path, logged.ancestor_length);
      if (!inserted && seen->second <= logged.ancestor_length) continue;
      seen->second = logged.ancestor_length;
    }
    (void)hashes.of(path);
    hashes.walk_up([&](PathHash hash, std::size_t length) {
      if (length < logged.ancestor_length) return false;
      const auto match =
          std::lower_bound(by_hash.begin(), by_hash.end(),
                           std::pair(hash.value(), static_cast<ChangedPath*>(nullptr)));
      if (match != by_hash.end() && match->first == hash.value()) {
        ChangedPath& entry = *match->second;
        if (entry.access_order == kNotAccessed) entry.access_order = order++;
      }
      return true;
    });
  }
  std::stable_sort(changed.begin(), changed.end(), [](const ChangedPath& a, const ChangedPath& b) {
    return a.access_order < b.access_order;
  });
}

}  // namespace

void fired_by_request(const store::Tree& before, std::span<const store::Change> changes,
                      std::vector<FiredPath>& out) {
  // A new node had no permissions, and a WRITE does not change them.
  const bool keeps_perms = !changes.empty() && store::run_length(changes) == changes.size() &&
                           (changes.front().kind == store::ChangeKind::kCreate ||
                            changes.front().kind == store::ChangeKind::kWrite);
  for (const auto& change : changes) {
    if (change.implicit) continue;
    const bool removed = change.kind == store::ChangeKind::kRemove;
    out.push_back(
        FiredPath{.path = change.path,
                  .removed = removed,
                  .children_first = true,
                  .old_perms = keeps_perms ? store::PermRef{} : perms_before(before, change.path)});
  }
}

void fired_by_transaction(const store::Tree& before, std::span<const store::Change> changes,
                          std::span<const LoggedOperation> log, std::vector<FiredPath>& out) {
  std::vector<ChangedPath> changed;
  std::map<std::string_view, std::size_t> index;  // path -> index in `changed`
  bool has_removals = false;
  store::NodeCache nodes(before);
  for (const auto& change : changes) {
    if (change.implicit || protocol::is_special(change.path)) continue;
    const auto [match, inserted] = index.try_emplace(change.path, changed.size());
    if (inserted) changed.push_back({.path = change.path, .before = nodes.find(change.path)});
    if (change.kind != store::ChangeKind::kRemove) continue;
    has_removals = true;
    ChangedPath& entry = changed[match->second];
    entry.removed = entry.before != nullptr;
  }
  sort_by_first_access(changed, log);
  for (const ChangedPath& entry : changed) {
    // A node that was changed and then removed with an ancestor fires like any other change (D4).
    out.push_back(
        FiredPath{.path = entry.path,
                  .removed = entry.removed,
                  .children_first = false,
                  .may_be_transient = has_removals && entry.before == nullptr,
                  .old_perms = entry.before != nullptr ? entry.before->perms() : store::PermRef{}});
  }
}

void fired_by_record(const store::Tree& before, const store::CommitRecord& record,
                     std::vector<FiredPath>& out) {
  const bool is_transaction =
      record.kind == store::CommitKind::kTransaction || record.kind == store::CommitKind::kMerge;
  if (is_transaction) {
    fired_by_transaction(before, record.changes, {}, out);
  } else {
    fired_by_request(before, record.changes, out);
  }
}

}  // namespace vxs::transactions
