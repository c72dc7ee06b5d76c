#include "store/history/reader/tree_view.hh"

#include <fmt/format.h>

#include <algorithm>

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

/// Advances `cursor` through `tree` to the sort position of `target`. Returns true if the entry
/// there is identical to `target`.
bool advance_to(std::string_view tree, std::optional<TreeEntry>& cursor, const TreeEntry& target) {
  const auto is_tree = [](const TreeEntry& entry) { return entry.mode == EntryMode::kDirectory; };
  while (cursor && comes_before(cursor->name, is_tree(*cursor), target.name, is_tree(target))) {
    cursor = entry_at(tree, cursor->offset + cursor->size);
  }
  return cursor && cursor->id == target.id && cursor->mode == target.mode &&
         cursor->name == target.name;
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

Result<std::vector<ChildContainer>> child_containers(const Repository& repository,
                                                     const ObjectId& directory) {
  const auto tree = VXS_TRY(repository.tree(directory));
  std::vector<ChildContainer> containers{{"", directory}};
  (void)for_each_entry(tree, [&](const TreeEntry& entry) {
    if (entry.mode == EntryMode::kDirectory && is_bucket_name(entry.name)) {
      containers.push_back({std::string(entry.name), entry.id});
    }
  });
  return containers;
}

Result<void> append_children(const Repository& repository, const ObjectId& container,
                             std::vector<HistoryChild>& out, const ObjectId& baseline) {
  const auto tree = VXS_TRY(repository.tree(container));
  const auto file = VXS_TRY(meta_file(repository, tree));
  const auto other = VXS_TRY(repository.tree(baseline));
  const auto other_meta = meta_file(repository, other);  // Holds the permissions of the leaves.
  const bool has_same_meta = other_meta && *other_meta == file;
  auto other_entry = entry_at(other, 0);
  for (std::size_t offset = 0; offset < tree.size();) {
    const auto entry = entry_at(tree, offset);
    if (!entry) break;
    offset += entry->size;
    const bool is_tree = entry->mode == EntryMode::kDirectory;
    if (entry->name.starts_with('.') || (is_tree && is_bucket_name(entry->name))) continue;
    if ((is_tree || has_same_meta) && advance_to(other, other_entry, *entry)) continue;
    HistoryChild child;
    child.name = entry->name;
    child.node.id = entry->id;
    const bool hashed = is_hashed_name(entry->name);
    if (is_tree) {
      child.node.kind = HistoryNode::Kind::kDirectory;
      if (hashed) {
        child.name = VXS_TRY(hashed_directory_name(repository, entry->id));
      }
    } else {
      child.node.escaped = entry->mode == EntryMode::kEscaped;
      const auto line = find_meta_line(file, entry->name);
      if (line) child.node.meta_line = file.substr(line->offset, line->size);
      if (hashed) {
        if (!line || line->full_name.empty()) return bad_meta(entry->id);
        child.name = line->full_name;
      }
    }
    out.push_back(std::move(child));
  }
  return {};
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
  const auto buckets = VXS_TRY(child_containers(*repository_, id));
  for (const ChildContainer& bucket : buckets) {
    const auto files = VXS_TRY(repository_->tree(bucket.tree));
    (void)for_each_entry(files, [&](const TreeEntry& file) {
      if (const auto domid = parse_integer<DomId>(file.name)) domids.push_back(*domid);
    });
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
  std::vector<HistoryChild> all;
  if (node.kind != HistoryNode::Kind::kDirectory) return all;
  const auto containers = VXS_TRY(child_containers(*repository_, node.id));
  for (const ChildContainer& container : containers) {
    VXS_TRY(append_children(*repository_, container.tree, all));
  }
  return all;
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
