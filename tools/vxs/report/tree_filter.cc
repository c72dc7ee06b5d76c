#include "tools/vxs/report/tree_filter.hh"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <utility>

#include "protocol/escape.hh"
#include "protocol/path.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/history/format/domain_file.hh"
#include "store/history/format/placeholders.hh"
#include "store/history/format/stale_paths.hh"
#include "store/history/format/watch_log.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {
namespace {

/// Bounds the recursion. No valid path is longer.
constexpr std::size_t kMaxFilteredPathBytes = 4096;
/// A client chooses the depth of a watch. No path has more components than this.
constexpr std::uint32_t kMaxPublicWatchDepth = kMaxFilteredPathBytes / 2;

std::string node_fingerprint(const reader::HistoryNode& node) {
  return std::string(node.id.raw()) + (node.escaped ? 'x' : '-') + node.meta_line;
}

std::string public_time(std::string_view text) {
  std::string result;
  if (const auto time_us = parse_utc_time(text)) append_utc_time(result, *time_us);
  return result.empty() ? "unknown" : result;
}

}  // namespace

std::string_view public_shutdown_reason(std::string_view word) noexcept {
  const std::string_view known = store::kShutdownReasons.name(store::kShutdownReasons.parse(word));
  return known.empty() ? "reason-withheld" : known;
}

Result<store::ObjectId> TreeFilter::filter(const store::ObjectId& root, Seq seq,
                                           std::string_view later_watches) {
  if (root == store::ObjectHasher().hash(store::ObjectType::kTree, ""))
    return DirectoryWriter().write(objects_);
  view_ = reader::TreeView(view_.repository(), root);
  seq_ = seq;
  const FilteredEntry special = VXS_TRY(filter_special(later_watches));
  directory_of(root_).writer.put(special);
  reader::HistoryNode node;
  node.kind = reader::HistoryNode::Kind::kDirectory;
  node.id = root;
  const reader::NodeMeta meta = VXS_TRY(view_.meta(node));
  VXS_TRY(filter_node("/", node, meta, root_));
  return root_.entry.id;
}

TreeFilter::Directory& TreeFilter::directory_of(Version& version) {
  if (!version.directory) version.directory = std::make_unique<Directory>();
  return *version.directory;
}

Result<std::vector<reader::HistoryChild>> TreeFilter::advance(Directory& directory,
                                                              const store::ObjectId& tree) {
  auto changed = VXS_TRY(reader::changed_children(view_.repository(), directory.original, tree));
  directory.original = tree;
  for (const reader::HistoryChild& child : changed.from) {
    const auto known = directory.children.find(child.name);
    if (known != directory.children.end()) directory.writer.erase(known->second.entry.name);
  }
  return std::move(changed.to);
}

Result<void> TreeFilter::filter_node(const std::string& path, const reader::HistoryNode& node,
                                     const reader::NodeMeta& meta, Version& version) {
  if (path.size() > kMaxFilteredPathBytes) return damaged("cannot read a tree: it is too deep");
  FilteredEntry& entry = version.entry;
  entry = {.name = entry.name, .created = meta.created};
  if (entry.name.empty()) {
    const std::string new_path = anonymiser_.path(path);
    entry.name = new_path.substr(new_path.rfind('/') + 1);
  }
  bool is_missing = false;
  std::string value = VXS_TRY(view_.value(node, &is_missing));
  if (!is_missing || (value != store::kOmitted && value != store::kRedacted))
    value = anonymiser_.value(path, value);
  if (store::is_incomplete_value(value)) {
    entry.mode = store::EntryMode::kEscaped;
    value = protocol::escaped(value);
  }
  const bool is_leaf = node.kind == reader::HistoryNode::Kind::kLeaf;
  if (is_leaf || !value.empty())
    entry.id = objects_.write(version.value, store::ObjectType::kBlob, value + '\n');
  const std::string permissions = store::format_permissions(meta.perms);
  store::MetaLineParts line{entry.name, meta.created, permissions, path == "/", false, {}};
  if (is_leaf) {
    store::append_meta_line(entry.meta_line, line);
    return {};
  }

  const std::string old_meta =
      VXS_TRY(reader::TreeView(view_.repository(), node.id).read_file(".meta"));
  const auto old_line = store::find_meta_line(old_meta, ".");
  line.name = ".";
  line.fanned_out = old_line && old_line->fanned_out;
  Directory& directory = directory_of(version);
  directory.writer.set_fanned_out(line.fanned_out);
  VXS_TRY(filter_children(path, node, directory));
  directory.writer.put({".value", entry.mode, entry.id});
  std::string own_line;
  store::append_meta_line(own_line, line);
  entry.mode = store::EntryMode::kDirectory;
  entry.id = directory.writer.write(objects_, std::move(own_line));
  return {};
}

Result<void> TreeFilter::filter_children(const std::string& path, const reader::HistoryNode& node,
                                         Directory& directory) {
  // Even a child that has not changed can enter or leave the scope.
  if (scope_.differs(std::exchange(directory.seq, seq_), seq_)) VXS_TRY(advance(directory, {}));
  const auto children = VXS_TRY(advance(directory, node.id));
  const std::string prefix = path == "/" ? path : path + '/';
  // Placeholders are numbered in creation order. Git's order would reveal the names' order or hash.
  std::multimap<store::CreationKey, std::pair<const reader::HistoryChild*, reader::NodeMeta>>
      changed;
  for (const reader::HistoryChild& child : children) {
    if (child.name.empty() || !scope_.has_node(prefix + child.name, seq_)) continue;
    if (const Version& known = directory.children[child.name];
        known.original == node_fingerprint(child.node)) {
      directory.writer.put(known.entry);
      continue;
    }
    const reader::NodeMeta meta = VXS_TRY(view_.meta(child.node));
    changed.emplace(meta.created, std::pair(&child, meta));
  }
  for (const auto& [child, meta] : std::views::values(changed)) {
    Version& version = directory.children[child->name];
    VXS_TRY(filter_node(prefix + child->name, child->node, meta, version));
    version.original = node_fingerprint(child->node);
    directory.writer.put(version.entry);
  }
  return {};
}

Result<FilteredEntry> TreeFilter::filter_special(std::string_view later_watches) {
  const reader::Repository& repository = view_.repository();
  const std::string root = VXS_TRY(repository.tree(view_.root()));
  const auto special = store::find_entry(root, ".special");
  if (!special) return FilteredEntry{".special"};
  if (special_.original == special->id.raw() && later_watches.empty()) return special_.entry;
  const std::string tree = VXS_TRY(repository.tree(special->id));
  Directory& directory = directory_of(special_);
  for (const auto& known : directory.children) directory.writer.erase(known.first);
  const FileFilter domain_file = [this](std::uint32_t domid, std::string_view text) {
    return scope_.has_domain(static_cast<DomId>(domid), seq_) ? filter_domain_file(text) : "";
  };
  const FileFilter watch_part = [this](std::uint32_t, std::string_view text) {
    return filter_watch_log(text);
  };
  for (auto entry = store::entry_at(tree, 0); entry;
       entry = store::entry_at(tree, entry->offset + entry->size)) {
    const std::string name(entry->name), path = ".special/" + name;
    if (entry->mode == store::EntryMode::kDirectory) {
      if (name != "domains" && path != store::kWatchLogDirectory) continue;
      Version& version = directory.children[name];
      VXS_TRY(filter_numbered_files(*entry, name == "domains" ? domain_file : watch_part, version));
      directory.writer.put(version.entry);
      continue;
    }
    std::string original = VXS_TRY(repository.blob(entry->id));
    std::string text;
    if (path == store::kWatchLogFile) {
      text = filter_watch_log(original.append(later_watches));
    } else if (path == store::kStaleFile) {
      text = filter_stale_paths(original);
    } else if (is_listed_word("introduceDomain releaseDomain", name)) {
      if (const auto perms = store::parse_permissions(trim(original)))
        text = store::format_permissions(*perms) + '\n';
    }
    if (text.empty()) continue;
    store::ObjectBuffer& blob = directory.children[name].value;
    directory.writer.put(
        {.name = name, .id = objects_.write(blob, store::ObjectType::kBlob, text)});
  }
  special_.original = std::string(special->id.raw()).append(later_watches);
  special_.entry = {".special", store::EntryMode::kDirectory, directory.writer.write(objects_)};
  return special_.entry;
}

Result<void> TreeFilter::filter_numbered_files(const store::TreeEntry& tree,
                                               const FileFilter& convert, Version& version) {
  Directory& directory = directory_of(version);
  if (directory.original == tree.id) return {};
  directory.writer.set_fanned_out(true);
  const auto files = VXS_TRY(advance(directory, tree.id));
  for (const reader::HistoryChild& file : files) {
    const auto number = parse_integer<std::uint32_t>(file.name);
    if (!number) continue;
    Version& known = directory.children[file.name];
    if (known.original != file.node.id.raw()) {
      const std::string original = VXS_TRY(view_.repository().blob(file.node.id));
      known.original = file.node.id.raw();
      known.entry = {std::to_string(*number)};
      // The files resemble each other, so each is stored as a delta against the previous one.
      if (const std::string text = convert(*number, original); !text.empty())
        known.entry.id = objects_.write(version.value, store::ObjectType::kBlob, text);
    }
    directory.writer.put(known.entry);
  }
  version.entry = {std::string(tree.name), store::EntryMode::kDirectory};
  if (!directory.writer.is_empty()) version.entry.id = directory.writer.write(objects_);
  return {};
}

std::string TreeFilter::filter_domain_file(std::string_view text) {
  const auto field = [text](std::string_view key) { return store::domain_file_value(text, key); };
  std::string file;
  if (const auto incarnation = parse_integer<Incarnation>(field("incarnation")))
    file += fmt::format("incarnation {}\n", *incarnation);
  if (const std::string uuid = anonymiser_.uuid(field("uuid")); !uuid.empty())
    file += fmt::format("uuid {}\n", uuid);
  if (!field("introduced").empty())
    file += fmt::format("introduced {}\n", public_time(field("introduced")));
  if (const auto shutdown = split_once(field("shutdown"), " ")) {
    file += fmt::format("shutdown {} {}\n", public_time(shutdown->first),
                        public_shutdown_reason(shutdown->second));
  }
  return file;
}

std::string TreeFilter::filter_watch_log(std::string_view text) {
  auto header = store::WatchLogHeader::parse(text).value_or(store::WatchLogHeader{});
  header.room = 0;  // It depends on the lengths of the original names.
  std::string log = header.format();
  store::for_each_watch_line(text, [&](std::string_view line) {
    const auto event = store::WatchEvent::parse(line);
    const std::string path = unescaped_field(event.path);
    if (!scope_.has_node(path, event.seq)) return;
    const store::WatchClient& client = event.client;
    // A watch needs no permission, so any guest can put text of its choice into such a path.
    if (event.is_watch() && !scope_.has_domain(client.domid, event.seq)) return;
    store::WatchEvent kept{
        .seq = event.seq,
        .time_us = event.time_us,
        .kind = event.kind,
        .connection = event.connection,
        .number = event.number,
        .path = store::escape_watch_field(anonymiser_.path(path)),
        .guest = event.guest,
        .client = {
            .domid = client.domid,
            .incarnation = client.incarnation,
            .is_privileged = client.is_privileged,
            .host = anonymiser_.placeholder("host", unescaped_field(client.host)),
            .pid = client.pid,
            .tool = store::escape_watch_field(anonymiser_.program(unescaped_field(client.tool))),
            .command = anonymiser_.command(client.command, client.pid != 0)}};
    if (event.depth) kept.depth = std::min(*event.depth, kMaxPublicWatchDepth);
    kept.append_to(log);
  });
  return log;
}

std::string TreeFilter::filter_stale_paths(std::string_view text) {
  std::string file;
  store::StalePaths::parse(text).erase_if([&](const store::StalePaths::Entry& entry) {
    if (scope_.has_node(entry.path, seq_))
      file += fmt::format("{} {}\n", entry.guest, anonymiser_.path(entry.path));
    return false;
  });
  return file;
}

}  // namespace vxs::tools
