#include "store/history/reader/path_trace.hh"

#include "protocol/path.hh"
#include "store/base/result.hh"
#include "store/history/format/git_path.hh"
#include "store/history/format/meta_file.hh"

namespace vxs::store::reader {
namespace {

/// Returns true if new children of `directory` are stored in buckets.
bool is_fanned_out(const Repository& repository, std::string_view directory) {
  const auto meta = find_entry(directory, ".meta");
  if (!meta) return false;
  const auto file = repository.blob(meta->id);
  const auto line = file ? find_meta_line(*file, ".") : std::nullopt;
  return line && line->fanned_out;
}

void append_name(std::string& path, std::string_view name) {
  if (!path.empty()) path += '/';
  path += name;
}

/// Completes the Git path of a missing node by appending the components from index `from` onwards.
void append_missing(const TracedPath& path, std::size_t from, bool parent_has_buckets,
                    std::string& git_path) {
  std::string parent_path;
  for (std::size_t i = 0; i < path.components().size(); ++i) {
    const TracedPath::Component& component = path.components()[i];
    if (i >= from) {
      const bool in_buckets = i == from
                                  ? parent_has_buckets
                                  : is_always_fanned_out(parent_path.empty() ? "/" : parent_path);
      if (in_buckets) append_name(git_path, component.bucket);
      append_name(git_path, component.git_name);
    }
    parent_path += '/' + component.git_name;
  }
}

/// Stores the leaf `entry` of the tree `container` in `trace`.
Result<void> read_leaf(const Repository& repository, std::string_view container,
                       const TreeEntry& entry, const PathTrace* previous, PathTrace& trace) {
  HistoryNode node;
  node.id = entry.id;
  node.escaped = entry.mode == EntryMode::kEscaped;
  if (const auto meta = find_entry(container, ".meta")) trace.meta = meta->id;
  if (previous != nullptr && previous->node && previous->meta == trace.meta &&
      !trace.meta.is_null()) {
    node.meta_line = previous->node->meta_line;
  } else if (!trace.meta.is_null()) {
    const auto file = VXS_TRY(repository.blob(trace.meta));
    if (const auto line = find_meta_line(file, entry.name)) {
      node.meta_line = file.substr(line->offset, line->size);
    }
  }
  trace.node = std::move(node);
  return {};
}

}  // namespace

TracedPath::TracedPath(std::string_view path) : special_(protocol::is_special(path)) {
  if (special_) {
    components_ = {{".special", ""}, {std::string(path.substr(1)), ""}};
    return;
  }
  for (const std::string_view name : protocol::PathComponents(path)) {
    components_.push_back({git_name(name), bucket_name(name)});
  }
}

Result<PathTrace> trace_path(const Repository& repository, const TracedPath& path,
                             const ObjectId& root, const PathTrace* previous) {
  PathTrace trace;
  if (root.is_null()) return trace;  // The empty tree before the first commit.
  const auto& components = path.components();
  PathTrace::Step step{root, 0, false};
  while (true) {
    if (previous != nullptr && trace.steps.size() < previous->steps.size() &&
        previous->steps[trace.steps.size()] == step) {
      return *previous;  // The remaining steps are identical.
    }
    trace.steps.push_back(step);
    if (step.component == components.size()) {  // The node is this tree.
      trace.node = HistoryNode{HistoryNode::Kind::kDirectory, step.tree, false, ""};
      return trace;
    }
    const auto tree = VXS_TRY(repository.tree(step.tree));
    const TracedPath::Component& component = components[step.component];
    const auto entry = find_entry(tree, component.git_name);
    if (entry && entry->mode == EntryMode::kDirectory) {
      append_name(trace.git_path, component.git_name);
      step = {entry->id, step.component + 1, false};
      continue;
    }
    if (entry && step.component + 1 == components.size()) {
      append_name(trace.git_path, component.git_name);
      if (path.special()) {
        trace.node = HistoryNode{HistoryNode::Kind::kSpecial, entry->id, false, ""};
        return trace;
      }
      VXS_TRY(read_leaf(repository, tree, *entry, previous, trace));
      return trace;
    }
    const auto bucket = step.in_bucket ? std::nullopt : find_entry(tree, component.bucket);
    if (bucket && bucket->mode == EntryMode::kDirectory) {
      append_name(trace.git_path, component.bucket);
      step = {bucket->id, step.component, true};
      continue;
    }
    const bool parent_has_buckets = !step.in_bucket && is_fanned_out(repository, tree);
    append_missing(path, step.component, parent_has_buckets, trace.git_path);
    return trace;
  }
}

}  // namespace vxs::store::reader
