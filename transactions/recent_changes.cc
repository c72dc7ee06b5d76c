#include "transactions/recent_changes.hh"

#include <algorithm>

#include "transactions/path_hash.hh"

namespace vxs::transactions {

void RecentChanges::add(std::span<const store::Change> run, Seq seq, DomId author) {
  // The first node of a new chain is an ancestor of all the others, so recording it is enough to
  // match a conflict anywhere in the chain.
  const store::Change& change = run.front();
  PathHash parent;
  PathHash path;
  PathHash::for_each_prefix(change.path, [&](PathHash hash, std::size_t) {
    parent = path;
    path = hash;
  });
  const bool changes_children =
      change.kind == store::ChangeKind::kCreate || change.kind == store::ChangeKind::kRemove;
  add(Entry{.seq = seq,
            .path = path.value(),
            .parent = changes_children ? parent.value() : 0,
            .author = author,
            .kind = change.kind});
}

void RecentChanges::add(const Entry& entry) {
  if (entries_.size() < kSize) {
    entries_.push_back(entry);
    return;
  }
  entries_[next_] = entry;
  next_ = (next_ + 1) % kSize;
}

std::optional<RecentChanges::Culprit> RecentChanges::find_last_change(std::string_view path,
                                                                      bool match_value,
                                                                      bool match_children,
                                                                      Seq since) const {
  std::vector<std::uint64_t> prefix_hashes;
  PathHash::for_each_prefix(
      path, [&](PathHash hash, std::size_t) { prefix_hashes.push_back(hash.value()); });
  const std::uint64_t path_hash = prefix_hashes.back();
  std::sort(prefix_hashes.begin(), prefix_hashes.end());
  std::optional<Culprit> newest;
  for (const Entry& entry : entries_) {
    if (entry.seq <= since || (newest && entry.seq < newest->seq)) continue;
    const bool matches =
        entry.kind == store::ChangeKind::kWrite
            ? match_value && entry.path == path_hash
            : std::binary_search(prefix_hashes.begin(), prefix_hashes.end(), entry.path) ||
                  (match_children && entry.parent == path_hash);
    if (matches) newest = Culprit{.seq = entry.seq, .author = entry.author};
  }
  return newest;
}

}  // namespace vxs::transactions
