#include "store/history/format/epoch_scan.hh"

#include <algorithm>
#include <cerrno>
#include <tuple>
#include <utility>

#include "store/history/format/commit_message.hh"
#include "store/history/git/object_store.hh"
#include "store/history/git/pack_file.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/git/tree_object.hh"

namespace vxs::store {
namespace {

/// Returns the objects of a pack that may be commits. A corrupt index lists none.
Result<std::vector<ObjectId>> list_possible_commits(Env& env, const std::string& stem) {
  std::vector<ObjectId> all, ids;
  const auto entries = read_pack_order(env, stem).and_then([&](auto order) {
    return visit_packed_ids(env, stem, [&](const ObjectId& id) { all.push_back(id); }).map([&] {
      return std::move(order);
    });
  });
  if (!entries && entries.error().kind != Error::Kind::kDamaged && entries.error().code != EIO)
    return tl::unexpected(entries.error());
  if (!entries || entries->size() != all.size()) return ids;
  // Git's own packs have further kinds of entries.
  const bool is_foreign = parse_epoch_file(stem.substr(stem.rfind('/') + 1)).epoch == 0;
  const auto file = VXS_TRY(env.open_file(stem + ".pack", false));
  constexpr std::size_t kHeaderBytes = 32;
  std::string bytes;
  std::vector<std::uint64_t> offsets;
  for (const PackedObject& entry : *entries) {
    const auto header =
        file->read_at(entry.offset, kHeaderBytes, bytes) ? parse_entry_header(bytes) : std::nullopt;
    const bool is_commit =
        header && (header->type == kOfsDelta
                       ? std::ranges::binary_search(offsets, entry.offset - header->distance)
                       : header->type == static_cast<unsigned>(ObjectType::kCommit));
    if (!is_commit && !is_foreign) continue;
    ids.push_back(all[entry.position]);
    offsets.push_back(entry.offset);
  }
  return ids;
}

}  // namespace

std::vector<std::string> packs_of_epoch(const RepositoryFiles& files,
                                        std::span<const std::string> names, const Epoch& epoch) {
  std::vector<std::string> packs;
  for (const std::string& name : names) {
    if (!name.ends_with(".idx") || !epoch.owns(parse_epoch_file(name).epoch)) continue;
    const std::string stem = name.substr(0, name.rfind('.'));
    if (std::ranges::binary_search(names, stem + ".pack"))
      packs.push_back(files.path() + "/objects/pack/" + stem);
  }
  return packs;
}

Result<EpochScan> EpochScan::read(Env& env, ObjectStore& objects, std::vector<std::string> packs) {
  EpochScan scan(objects, std::move(packs));
  const ObjectId empty_tree = objects.hasher().hash(ObjectType::kTree, "");
  std::string text;
  for (const std::string& stem : scan.packs_) {
    const auto ids = VXS_TRY(list_possible_commits(env, stem));
    for (const ObjectId& id : ids) {
      const auto commit = objects.read_commit(id, text);
      if (!commit && commit.error().kind != Error::Kind::kDamaged)
        return tl::unexpected(commit.error());
      if (!commit) continue;
      scan.commits_[id] = {.branch = commit->tree == empty_tree ? kFailedBranch : kMainBranch,
                           .tree = commit->tree,
                           .parents = commit->parents,
                           .seq = newest_seq_trailer(commit->message),
                           .time_us = time_trailer(commit->message).value_or(0)};
    }
  }
  for (const auto& [id, commit] : scan.commits_) {
    if (commit.parents.size() < 2) continue;
    if (const auto merged = scan.commits_.find(commit.parents[1]); merged != scan.commits_.end())
      merged->second.is_transaction = true;
  }
  return scan;
}

ObjectId EpochScan::oldest(BranchIndex branch) const {
  ObjectId found;
  for (const auto& [id, commit] : commits_) {
    if (commit.branch != branch || commit.is_transaction ||
        (!commit.parents.empty() && commits_.contains(commit.parents[0])))
      continue;
    if (found.is_null() || commit.seq < commits_.at(found).seq) found = id;
  }
  return found;
}

ObjectId EpochScan::oldest_parent() const {
  const auto first = commits_.find(oldest(kMainBranch));
  return first == commits_.end() || first->second.parents.empty() ? ObjectId{}
                                                                  : first->second.parents[0];
}

EpochBoundary EpochScan::boundary_at(const BranchHeads& heads) const {
  const auto main = commits_.find(heads[kMainBranch]);
  if (main == commits_.end()) return {};
  return {main->second.seq, main->second.time_us, heads};
}

Result<std::optional<EpochBoundary>> EpochScan::find_start(Env& env) const {
  BranchHeads heads{oldest(kMainBranch), oldest(kFailedBranch)};
  if (heads[kMainBranch].is_null()) return std::nullopt;
  // A branch that was created during the epoch is not part of its start.
  ObjectId& failed = heads[kFailedBranch];
  if (!failed.is_null() && commits_.at(failed).parents.empty() && has_child_of(failed)) failed = {};

  std::set<ObjectId> needed;
  std::string text;
  for (std::vector trees{commits_.at(heads[kMainBranch]).tree}; !trees.empty();) {
    const ObjectId tree = trees.back();
    trees.pop_back();
    if (!needed.insert(tree).second) continue;
    const auto is_read = objects_->read(tree, ObjectType::kTree, text);
    if (!is_read && is_read.error().kind != Error::Kind::kDamaged)
      return tl::unexpected(is_read.error());
    if (!is_read) return std::nullopt;
    (void)for_each_entry(text, [&](const TreeEntry& entry) {
      if (entry.mode == EntryMode::kDirectory) return trees.push_back(entry.id);
      needed.insert(entry.id);
    });
  }
  for (const std::string& stem : packs_)
    VXS_TRY(visit_packed_ids(env, stem, [&needed](const ObjectId& id) { needed.erase(id); }));
  return needed.empty() ? std::optional(boundary_at(heads)) : std::nullopt;
}

void EpochScan::mark_complete(const Epoch& epoch, const std::set<ObjectId>& shallow) {
  std::multimap<ObjectId, ObjectId> children;
  std::vector<ObjectId> completed;
  std::string text;
  for (auto& [id, commit] : commits_) {
    const bool is_start = std::ranges::count(epoch.start.heads, id) != 0 ||
                          (epoch.is_adopted && shallow.contains(id));
    // An adopted epoch also has loose objects.
    std::erase_if(commit.parents, [&](const ObjectId& parent) {
      return epoch.is_adopted && !commits_.contains(parent) && objects_->read_commit(parent, text);
    });
    for (const ObjectId& parent : commit.parents) children.emplace(parent, id);
    if (!is_start && !commit.parents.empty()) continue;
    commit.depth = 1;
    completed.push_back(id);
  }
  while (!completed.empty()) {
    const auto [first, last] = children.equal_range(completed.back());
    completed.pop_back();
    for (auto link = first; link != last; ++link) {
      Commit& child = commits_.at(link->second);
      if (child.depth != 0 ||
          !std::ranges::all_of(child.parents, [&](const auto& id) { return is_complete(id); }))
        continue;
      child.depth = commits_.at(child.parents[0]).depth + 1;
      completed.push_back(link->second);
    }
  }
}

bool EpochScan::is_complete(const ObjectId& id) const {
  const auto commit = commits_.find(id);
  return commit != commits_.end() && commit->second.depth != 0;
}

bool EpochScan::has_child_of(const ObjectId& id) const {
  return std::ranges::any_of(commits_, [&id](const auto& entry) {
    return !entry.second.parents.empty() && entry.second.parents[0] == id;
  });
}

EpochBoundary EpochScan::end(const BranchHeads& preferred) const {
  // A branch has several tips if a crash has left unpublished commits.
  const auto rank = [](const Commit& commit) { return std::tuple(commit.seq, commit.depth); };
  BranchHeads heads;
  for (const auto& [id, commit] : commits_) {
    if (commit.depth == 0 || commit.is_transaction) continue;
    ObjectId& head = heads[commit.branch];
    if (head.is_null() || rank(commit) > rank(commits_.at(head))) head = id;
  }
  for (const BranchIndex branch : kBranches) {
    if (is_complete(preferred[branch])) heads[branch] = preferred[branch];
  }
  return boundary_at(heads);
}

Seq EpochScan::newest_seq(BranchIndex branch) const {
  Seq seq = 0;
  for (const auto& [id, commit] : commits_) {
    if (commit.branch == branch && !commit.is_transaction) seq = std::max(seq, commit.seq);
  }
  return seq;
}

}  // namespace vxs::store
