#include "store/history/reader/tree_view.hh"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <span>

#include "protocol/escape.hh"
#include "store/base/numbers.hh"
#include "store/base/result.hh"
#include "store/base/text.hh"
#include "store/history/format/domain_file.hh"
#include "store/history/format/git_path.hh"
#include "store/history/format/layout_version.hh"
#include "store/history/format/placeholders.hh"
#include "store/history/format/redaction.hh"

namespace vxs::store::reader {
namespace {

/// Returns the contents of a tree's `.meta` file, or "" if it has none.
Result<std::string> meta_file(const Repository& repository, std::string_view tree) {
  const auto entry = find_entry(tree, ".meta");
  return entry ? repository.blob(entry->id) : std::string();
}

tl::unexpected<Error> bad_meta(const ObjectId& id) {
  return io_error(fmt::format("cannot parse the .meta file for object {}", id.hex()));
}

/// Reads the full name of a directory with a hashed name (`~h…`) from its `.meta` file.
Result<std::string> hashed_directory_name(const Repository& repository, const ObjectId& id) {
  const auto tree = VXS_TRY(repository.tree(id));
  const auto file = VXS_TRY(meta_file(repository, tree));
  const auto line = find_meta_line(file, ".");
  if (!line || line->full_name.empty()) return bad_meta(id);
  return std::string(line->full_name);
}

bool is_subtree(const TreeEntry& entry) { return entry.mode == EntryMode::kDirectory; }

/// Returns the names of the leaves that may have different lines in the `.meta` files of two trees.
Result<std::set<std::string, std::less<>>> names_with_changed_meta(const Repository& repository,
                                                                   std::string_view from_tree,
                                                                   std::string_view to_tree) {
  std::set<std::string, std::less<>> names;
  const auto meta_id = [](std::string_view tree) {
    return find_entry(tree, ".meta").value_or(TreeEntry{}).id;
  };
  if (from_tree.empty() || to_tree.empty() || meta_id(from_tree) == meta_id(to_tree)) return names;
  const auto from_file = VXS_TRY(meta_file(repository, from_tree));
  const auto to_file = VXS_TRY(meta_file(repository, to_tree));
  // The lines are in creation order, and each is either matched in the other file or reported.
  for (std::string_view from = from_file, to = to_file; !from.empty() || !to.empty();) {
    const std::string_view from_line = from.substr(0, from.find('\n'));
    const std::string_view to_line = to.substr(0, to.find('\n'));
    if (from_line == to_line) {
      consume_until(from, '\n');
      consume_until(to, '\n');
      continue;
    }
    const auto created = [](std::string_view text) {
      return meta_line_at(text, 0).value_or(MetaLine{}).created;
    };
    const bool takes_from = to.empty() || (!from.empty() && created(from) <= created(to));
    std::string_view line = consume_until(takes_from ? from : to, '\n');
    names.emplace(consume_until(line, ' '));
  }
  return names;
}

/// Appends the children that `entries` of `tree` represent.
Result<void> append_children(const Repository& repository, std::string_view tree,
                             std::span<const TreeEntry> entries, std::vector<HistoryChild>& out) {
  std::map<std::string_view, std::size_t> leaves;  // Indexes into `out`.
  const std::size_t first = out.size();
  for (const TreeEntry& entry : entries) {
    if (!is_subtree(entry)) leaves.emplace(entry.name, out.size());
    HistoryChild& child = out.emplace_back();
    child.name = entry.name;
    child.node.id = entry.id;
    child.node.escaped = entry.mode == EntryMode::kEscaped;
    if (is_subtree(entry)) child.node.kind = HistoryNode::Kind::kDirectory;
  }
  std::string file;
  if (!leaves.empty()) file = VXS_TRY(meta_file(repository, tree));
  for (std::string_view rest = file; !rest.empty() && !leaves.empty(); consume_until(rest, '\n')) {
    const auto leaf = leaves.find(rest.substr(0, rest.find(' ')));
    if (leaf == leaves.end()) continue;
    if (const auto line = meta_line_at(rest, 0))
      out[leaf->second].node.meta_line = rest.substr(0, line->size);
    leaves.erase(leaf);
  }
  for (HistoryChild& child : std::span(out).subspan(first)) {
    if (!is_hashed_name(child.name)) continue;
    if (child.node.kind == HistoryNode::Kind::kDirectory) {
      child.name = VXS_TRY(hashed_directory_name(repository, child.node.id));
      continue;
    }
    const auto line = meta_line_at(child.node.meta_line, 0);
    if (!line || line->full_name.empty()) return bad_meta(child.node.id);
    child.name = line->full_name;
  }
  return {};
}

/// The two versions of each bucket that differs, by its name and a slash, which gives Git's order.
using ChangedBuckets = std::map<std::string, std::pair<ObjectId, ObjectId>>;

/// Compares two versions of a directory's own tree, or of one of its buckets.
Result<ChangedBuckets> compare_containers(const Repository& repository, const ObjectId& from_id,
                                          const ObjectId& to_id, ChangedChildren& changed) {
  const auto from_tree = VXS_TRY(repository.tree(from_id));
  const auto to_tree = VXS_TRY(repository.tree(to_id));
  const auto changed_meta = VXS_TRY(names_with_changed_meta(repository, from_tree, to_tree));
  ChangedBuckets buckets;
  std::vector<TreeEntry> from_entries;
  std::vector<TreeEntry> to_entries;
  auto from = entry_at(from_tree, 0);
  auto to = entry_at(to_tree, 0);
  while (from || to) {
    if (from && to && from->id == to->id && from->mode == to->mode && from->name == to->name &&
        (is_subtree(*to) || !changed_meta.contains(to->name))) {
      from = entry_at(from_tree, from->offset + from->size);
      to = entry_at(to_tree, to->offset + to->size);
      continue;
    }
    const bool takes_to =
        !from || (to && comes_before(to->name, is_subtree(*to), from->name, is_subtree(*from)));
    auto& entry = takes_to ? to : from;
    if (is_subtree(*entry) && is_bucket_name(entry->name)) {
      auto& versions = buckets[std::string(entry->name) + '/'];
      (takes_to ? versions.second : versions.first) = entry->id;
    } else if (!entry->name.starts_with('.')) {
      (takes_to ? to_entries : from_entries).push_back(*entry);
    }
    entry = entry_at(takes_to ? to_tree : from_tree, entry->offset + entry->size);
  }
  VXS_TRY(append_children(repository, from_tree, from_entries, changed.from));
  VXS_TRY(append_children(repository, to_tree, to_entries, changed.to));
  return buckets;
}

}  // namespace

Result<std::string> read_value(const Repository& repository, const ObjectId& blob,
                               bool is_escaped) {
  auto bytes = repository.blob(blob);
  if (!bytes) return bytes;
  if (!bytes->ends_with('\n')) {
    return io_error(fmt::format("blob {} does not end with a newline", blob.hex()));
  }
  bytes->pop_back();
  if (!is_escaped) return bytes;
  if (*bytes == kLayout1Omitted) return std::string(kOmitted);
  auto plain = protocol::unescape(*bytes);
  if (!plain)
    return io_error(fmt::format("blob {} contains an invalid escape sequence", blob.hex()));
  return *std::move(plain);
}

Result<ChangedChildren> changed_children(const Repository& repository, const ObjectId& from,
                                         const ObjectId& to) {
  ChangedChildren changed;
  if (from == to) return changed;
  const auto buckets = VXS_TRY(compare_containers(repository, from, to, changed));
  for (const auto& [name, versions] : buckets)
    VXS_TRY(compare_containers(repository, versions.first, versions.second, changed));
  return changed;
}

Result<std::optional<HistoryNode>> TreeView::find(std::string_view path) const {
  auto trace = VXS_TRY(trace_path(*repository_, TracedPath(path), root_));
  return std::move(trace.node);
}

Result<std::string> TreeView::value(const HistoryNode& node, bool* is_omitted) const {
  if (node.kind == HistoryNode::Kind::kSpecial) return std::string();
  ObjectId blob = node.id;
  bool escaped = node.escaped;
  if (node.kind == HistoryNode::Kind::kDirectory) {
    const auto tree = VXS_TRY(repository_->tree(node.id));
    const auto entry = find_entry(tree, ".value");
    if (!entry) return std::string();
    blob = entry->id;
    escaped = entry->mode == EntryMode::kEscaped;
  }
  auto value = read_value(*repository_, blob, escaped);
  if (is_omitted != nullptr) {
    // Check the raw blob: after unescaping, a placeholder such as `<omitted>` looks the same as a
    // value in which a guest wrote that text.
    const auto is_missing = [](std::string_view text) {
      return is_incomplete_value(text) || text.starts_with(kLayout1Omitted);
    };
    *is_omitted = !value || (escaped && repository_->blob(blob).map(is_missing).value_or(true));
    if (!*is_omitted && value->ends_with(".."))
      *is_omitted = history_source(*repository_).value_or(HistorySource()).may_have_cut(*value);
  }
  return value;
}

Result<std::string> TreeView::read_file(std::string_view git_path) const {
  ObjectId id = root_;
  while (!git_path.empty()) {
    const auto directory = VXS_TRY(repository_->tree(id));
    const auto entry = find_entry(directory, consume_until(git_path, '/'));
    if (!entry) return std::string();
    id = entry->id;
  }
  return repository_->blob(id);
}

Result<std::vector<DomId>> TreeView::introduced_domains() const {
  std::vector<DomId> domids;
  ObjectId id = root_;
  for (std::string_view path = kDomainFilesPath; !path.empty();) {
    const auto directory = VXS_TRY(repository_->tree(id));
    const auto entry = find_entry(directory, consume_until(path, '/'));
    if (!entry) return domids;
    id = entry->id;
  }
  const auto files = VXS_TRY(changed_children(*repository_, {}, id));
  for (const HistoryChild& file : files.to) {
    if (const auto domid = parse_integer<DomId>(file.name)) domids.push_back(*domid);
  }
  return domids;
}

Result<NodeMeta> TreeView::meta(const HistoryNode& node) const {
  Result<std::string> text = node.meta_line;
  if (node.kind == HistoryNode::Kind::kSpecial) {
    text =
        repository_->blob(node.id).map([](const std::string& perms) { return ". 0.0 " + perms; });
  } else if (node.kind == HistoryNode::Kind::kDirectory) {
    const auto tree = VXS_TRY(repository_->tree(node.id));
    text = meta_file(*repository_, tree);
  }
  if (!text) return tl::make_unexpected(text.error());
  const auto line =
      node.kind == HistoryNode::Kind::kLeaf ? meta_line_at(*text, 0) : find_meta_line(*text, ".");
  auto perms = line ? parse_permissions(line->permissions) : std::nullopt;
  if (!perms) return bad_meta(node.id);
  return NodeMeta{line->created, *std::move(perms)};
}

Result<std::vector<HistoryChild>> TreeView::children(const HistoryNode& node) const {
  if (node.kind != HistoryNode::Kind::kDirectory) return std::vector<HistoryChild>();
  auto all = VXS_TRY(changed_children(*repository_, {}, node.id));
  return std::move(all.to);
}

Result<std::vector<HistoryChild>> TreeView::children_in_order(const HistoryNode& node) const {
  auto all = children(node);
  if (!all) return all;
  std::vector<std::pair<CreationKey, std::size_t>> order;
  for (std::size_t i = 0; i < all->size(); ++i) {
    const auto line = VXS_TRY(meta((*all)[i].node));
    order.emplace_back(line.created, i);
  }
  std::sort(order.begin(), order.end());
  std::vector<HistoryChild> sorted;
  sorted.reserve(order.size());
  for (const auto& [created, index] : order) sorted.push_back(std::move((*all)[index]));
  return sorted;
}

}  // namespace vxs::store::reader
