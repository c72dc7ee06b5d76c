#include "transactions/recent_changes.hh"

#include <algorithm>
#include <set>
#include <tuple>
#include <vector>

#include "protocol/path.hh"
#include "transactions/path_hash.hh"

namespace vxs::transactions {
namespace {

/// Only this many nodes of a new chain get an entry, so that a deep path does not evict older
/// changes. The deeper nodes are found through their ancestors.
constexpr std::size_t kMaxChainEntries = 8;

/// Relates entries to one path, each in constant time.
class EntryMatcher {
 public:
  explicit EntryMatcher(std::string_view path) {
    PathHash::for_each_prefix(
        path, [this](PathHash hash, std::size_t) { prefixes_.push_back(hash.value()); });
  }
  [[nodiscard]] bool is_node(const RecentChanges::Entry& entry) const noexcept {
    return entry.path == prefixes_.back();
  }
  [[nodiscard]] bool is_node_or_ancestor(const RecentChanges::Entry& entry) const noexcept {
    return entry.depth < prefixes_.size() && entry.path == prefixes_[entry.depth];
  }
  [[nodiscard]] bool is_child(const RecentChanges::Entry& entry) const noexcept {
    return entry.parent == prefixes_.back();
  }

 private:
  std::vector<std::uint64_t> prefixes_;
};

/// Keeps only the last of equal entries among the newest `count`, which belong to one commit.
/// Otherwise a guest could repeat requests until its commit evicts its own first change, and so
/// avoid the charge for a conflict (E13).
void drop_repeated_entries(std::deque<RecentChanges::Entry>& entries, std::size_t count) {
  constexpr std::size_t kHarmlessCount = RecentChanges::kCapacity / 16;
  if (count <= kHarmlessCount) return;
  std::set<std::tuple<std::uint64_t, std::uint64_t, std::uint16_t, RecentChanges::Effect>> seen;
  const auto end = entries.rbegin() + static_cast<std::ptrdiff_t>(count);
  auto kept = entries.rbegin();
  for (auto entry = entries.rbegin(); entry != end; ++entry) {
    if (seen.insert({entry->path, entry->parent, entry->depth, entry->effect}).second)
      *kept++ = *entry;
  }
  entries.erase(end.base(), kept.base());
}

void evict_oldest_entries(std::deque<RecentChanges::Entry>& entries, Seq& complete_after) {
  for (; entries.size() > RecentChanges::kCapacity; entries.pop_front())
    complete_after = entries.front().source.seq;
}

}  // namespace

// --- recording ---------------------------------------------------------------------

/// The hashed form of a path.
class RecentChanges::Position {
 public:
  explicit Position(std::string_view path) {
    PathHash::for_each_prefix(path, [this](PathHash hash, std::size_t) { move_to(hash); });
  }
  void descend(std::string_view name) noexcept { move_to(path_.child(name)); }
  [[nodiscard]] Entry entry(Effect effect, const CommitSource& source) const noexcept {
    return {.source = source,
            .path = path_.value(),
            .parent = parent_.value(),
            .depth = static_cast<std::uint16_t>(levels_ - 1),
            .effect = effect};
  }

 private:
  void move_to(PathHash child) noexcept {
    parent_ = path_;
    path_ = child;
    ++levels_;
  }

  PathHash path_;
  PathHash parent_;
  std::size_t levels_ = 0;
};

void RecentChanges::add(const Position& position, Effect effect, const CommitSource& source) {
  entries_.push_back(position.entry(effect, source));
}

void RecentChanges::add_run(const store::Tree& before, std::span<const store::Change> run,
                            const CommitSource& source) {
  const store::Change& change = run.front();
  Position position(change.path);
  if (change.kind == store::ChangeKind::kCreate) {
    for (std::size_t i = 0; i < std::min(run.size(), kMaxChainEntries); ++i) {
      if (i != 0) position.descend(protocol::base_name(run[i].path));
      add(position, Effect::kCreated, source);
    }
  } else if (change.kind == store::ChangeKind::kRemove) {
    add(position, Effect::kRemoved, source);
  } else if (const store::Node* node = before.find(change.path)) {
    if (change.kind == store::ChangeKind::kWrite) {
      if (node->value() != change.value) add(position, Effect::kValue, source);
    } else if (node->perms() != change.perms) {
      add(position, Effect::kPermissions, source);
    }
  }
  evict_oldest_entries(entries_, complete_after_);
}

void RecentChanges::add_commit(const store::Tree& before, const store::Tree& after,
                               std::span<const store::Change> changes, const CommitSource& source) {
  const std::size_t old_size = entries_.size();
  while (!changes.empty()) {
    const auto run = store::pop_run(changes);
    const std::string_view path = run.front().path;
    const store::Node* const old = before.find(path);
    const store::Node* const now = after.find(path);
    switch (run.front().kind) {
      case store::ChangeKind::kCreate:
        add_created(old, now, run, source);
        break;
      case store::ChangeKind::kWrite:
        if (old != nullptr && now != nullptr && old->value() != now->value())
          add(Position(path), Effect::kValue, source);
        break;
      case store::ChangeKind::kSetPerms:
        if (now != nullptr && (old == nullptr || old->perms() != now->perms()))
          add(Position(path), Effect::kPermissions, source);
        break;
      case store::ChangeKind::kRemove:
        if (old != nullptr)
          add(Position(path), now != nullptr ? Effect::kReplaced : Effect::kRemoved, source);
        break;
    }
  }
  drop_repeated_entries(entries_, entries_.size() - old_size);
  evict_oldest_entries(entries_, complete_after_);
}

void RecentChanges::add_created(const store::Node* before, const store::Node* after,
                                std::span<const store::Change> run, const CommitSource& source) {
  Position position(run.front().path);
  std::size_t replaced = 0;
  for (std::size_t created = 0; after != nullptr && created < kMaxChainEntries;) {
    if (before == nullptr) {
      add(position, Effect::kCreated, source);
      ++created;
    } else {
      // This proves to removal() that the node outlived the replacement of an ancestor.
      if (replaced++ < kMaxChainEntries) add(position, Effect::kReplaced, source);
      if (before->value() != after->value()) add(position, Effect::kValue, source);
      if (before->perms() != after->perms()) add(position, Effect::kPermissions, source);
    }
    run = run.subspan(1);
    if (run.empty()) return;
    const std::string_view name = protocol::base_name(run.front().path);
    position.descend(name);
    if (before != nullptr) before = before->find_child(name);
    after = after->find_child(name);
  }
}

// --- queries -----------------------------------------------------------------------

RecentChanges::Range::Range(const RecentChanges& changes, Seq since, Seq until)
    : is_complete_(since >= changes.complete_after_) {
  const auto is_after = [](Seq seq) {
    return [seq](const Entry& entry) { return entry.source.seq > seq; };
  };
  const std::deque<Entry>& entries = changes.entries_;
  newest_ = std::partition_point(entries.rbegin(), entries.rend(), is_after(until));
  end_ = std::partition_point(newest_, entries.rend(), is_after(since));
}

const RecentChanges::Entry* RecentChanges::Range::last_change(std::string_view path,
                                                              Effect effect) const {
  const EntryMatcher matcher(path);
  const auto found = std::find_if(newest_, end_, [&](const Entry& entry) {
    return entry.effect == Effect::kCreated ? matcher.is_node_or_ancestor(entry)
                                            : entry.effect == effect && matcher.is_node(entry);
  });
  return found != end_ ? &*found : nullptr;
}

const RecentChanges::Entry* RecentChanges::Range::first_change(std::string_view path,
                                                               Effect effect) const {
  const EntryMatcher matcher(path);
  const auto found = std::find_if(end_.base(), newest_.base(), [&](const Entry& entry) {
    return entry.effect == Effect::kRemoved ? matcher.is_node_or_ancestor(entry)
                                            : entry.effect == effect && matcher.is_node(entry);
  });
  return found != newest_.base() ? &*found : nullptr;
}

const RecentChanges::Entry* RecentChanges::Range::removal(std::string_view path) const {
  const EntryMatcher matcher(path);
  const Entry* found = nullptr;
  // The node may have been gone before an ancestor was removed, so continue back to the last entry
  // that proves its existence.
  for (auto entry = newest_; entry != end_; ++entry) {
    if (!matcher.is_node_or_ancestor(*entry)) continue;
    if (entry->effect == Effect::kRemoved ||
        (entry->effect == Effect::kReplaced && !matcher.is_node(*entry))) {
      found = &*entry;
    }
    if (matcher.is_node(*entry)) return found;
  }
  return is_complete_ ? found : nullptr;
}

const RecentChanges::Entry* RecentChanges::Range::last_child_change(std::string_view path) const {
  constexpr std::size_t kMaxCandidates = 64;
  const EntryMatcher matcher(path);
  std::vector<const Entry*> candidates;  // newest first
  for (auto entry = newest_; entry != end_ && candidates.size() < kMaxCandidates; ++entry) {
    if (entry->effect == Effect::kValue || entry->effect == Effect::kPermissions) continue;
    if (matcher.is_child(*entry) || matcher.is_node_or_ancestor(*entry))
      candidates.push_back(&*entry);
  }
  for (const Entry* candidate : candidates) {
    const auto is_same_node = [&](const Entry* other) { return other->path == candidate->path; };
    const Entry* first = *std::find_if(candidates.rbegin(), candidates.rend(), is_same_node);
    const Entry* last = *std::find_if(candidates.begin(), candidates.end(), is_same_node);
    if (first->effect != Effect::kCreated || last->effect != Effect::kRemoved) return candidate;
  }
  return candidates.empty() ? nullptr : candidates.front();
}

}  // namespace vxs::transactions
