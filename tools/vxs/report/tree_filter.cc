#include "tools/vxs/report/tree_filter.hh"

#include <fmt/format.h>

#include <algorithm>

#include "protocol/escape.hh"
#include "protocol/path.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/history/format/domain_file.hh"
#include "store/history/format/git_path.hh"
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
  if (root == hasher_.hash(store::ObjectType::kTree, "")) return write_tree("empty", {});
  view_ = reader::TreeView(view_.repository(), root);
  seq_ = seq;
  const Entry special = VXS_TRY(filter_special(later_watches));
  reader::HistoryNode node;
  node.kind = reader::HistoryNode::Kind::kDirectory;
  node.id = root;
  const Entry entry = VXS_TRY(filter_node("/", node, {special}));
  return entry.id;
}

Result<TreeFilter::Entry> TreeFilter::filter_node(const std::string& path,
                                                  const reader::HistoryNode& node, Entries extra) {
  if (path.size() > kMaxFilteredPathBytes) return damaged("cannot read a tree: it is too deep");
  const reader::NodeMeta meta = VXS_TRY(view_.meta(node));
  Entry entry{.name = versions_[path].entry.name, .created = meta.created};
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
  if (is_leaf || !value.empty()) entry.id = write(path, store::ObjectType::kBlob, value + '\n');
  const std::string permissions = store::format_permissions(meta.perms);
  store::MetaLineParts line{entry.name, meta.created, permissions, path == "/", false, {}};
  if (is_leaf) {
    store::append_meta_line(entry.meta_line, line);
    return entry;
  }

  const std::string old_meta =
      VXS_TRY(reader::TreeView(view_.repository(), node.id).read_file(".meta"));
  const auto old_line = store::find_meta_line(old_meta, ".");
  line.name = ".";
  line.fanned_out = old_line && old_line->fanned_out;
  Entries entries = VXS_TRY(filter_children(path, node));
  if (line.fanned_out) entries = write_buckets(path, entries);
  if (!value.empty()) extra.push_back({".value", entry.mode, entry.id});
  entries.insert(entries.end(), extra.begin(), extra.end());
  std::string own_line;
  store::append_meta_line(own_line, line);
  entry.mode = store::EntryMode::kDirectory;
  entry.id = write_tree(path, std::move(entries), std::move(own_line));
  return entry;
}

Result<TreeFilter::Entries> TreeFilter::filter_children(const std::string& path,
                                                        const reader::HistoryNode& node) {
  Entries entries;
  // Placeholders are numbered in creation order. Git's order would reveal the names' order or hash.
  std::multimap<store::CreationKey, std::pair<std::string, reader::HistoryNode>> changed;
  const auto children = VXS_TRY(view_.children(node));
  for (const reader::HistoryChild& child : children) {
    const std::string child_path = (path == "/" ? path : path + '/') + child.name;
    if (child.name.empty() || !scope_.has_node(child_path, seq_)) continue;
    if (const Version& known = versions_[child_path];
        known.original == node_fingerprint(child.node)) {
      entries.push_back(known.entry);
      continue;
    }
    const reader::NodeMeta meta = VXS_TRY(view_.meta(child.node));
    changed.emplace(meta.created, std::pair(child_path, child.node));
  }
  for (const auto& [created, child] : changed) {
    const Entry entry = VXS_TRY(filter_node(child.first, child.second));
    versions_[child.first] = {node_fingerprint(child.second), entry};
    entries.push_back(entry);
  }
  std::ranges::sort(entries, {}, &Entry::created);
  return entries;
}

Result<TreeFilter::Entry> TreeFilter::filter_special(std::string_view later_watches) {
  const reader::Repository& repository = view_.repository();
  const std::string root = VXS_TRY(repository.tree(view_.root()));
  const auto special = store::find_entry(root, ".special");
  if (!special) return Entry{};
  Version& known = versions_[".special"];
  if (known.original == special->id.raw() && later_watches.empty()) return known.entry;
  const std::string tree = VXS_TRY(repository.tree(special->id));
  Entries entries;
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
      Entry directory =
          VXS_TRY(filter_numbered_files(*entry, name == "domains" ? domain_file : watch_part));
      entries.push_back(std::move(directory));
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
    if (!text.empty())
      entries.push_back({.name = name, .id = write(path, store::ObjectType::kBlob, text)});
  }
  known = {std::string(special->id.raw()).append(later_watches),
           {".special", store::EntryMode::kDirectory, write_tree(".special", std::move(entries))}};
  return known.entry;
}

Result<TreeFilter::Entry> TreeFilter::filter_numbered_files(const store::TreeEntry& directory,
                                                            const FileFilter& convert) {
  const std::string name(directory.name);
  Version& known = versions_[name];
  if (known.original == directory.id.raw()) return known.entry;
  reader::HistoryNode node;
  node.kind = reader::HistoryNode::Kind::kDirectory;
  node.id = directory.id;
  Entries entries;
  const auto files = VXS_TRY(view_.children(node));
  for (const reader::HistoryChild& file : files) {
    const auto number = parse_integer<std::uint32_t>(file.name);
    if (!number) continue;
    Version& version = versions_[name + '/' + file.name];
    if (version.original != file.node.id.raw()) {
      const std::string original = VXS_TRY(view_.repository().blob(file.node.id));
      version = {std::string(file.node.id.raw()), {std::to_string(*number)}};
      if (const std::string text = convert(*number, original); !text.empty())
        version.entry.id = write(name, store::ObjectType::kBlob, text);
    }
    if (!version.entry.id.is_null()) entries.push_back(version.entry);
  }
  known = {std::string(directory.id.raw()), {name, store::EntryMode::kDirectory}};
  if (!entries.empty()) known.entry.id = write_tree(name, write_buckets(name, entries));
  return known.entry;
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

TreeFilter::Entries TreeFilter::write_buckets(const std::string& key, const Entries& children) {
  std::map<std::string, Entries> buckets;
  for (const Entry& child : children) buckets[store::bucket_name(child.name)].push_back(child);
  Entries entries;
  for (auto& [name, members] : buckets)
    entries.push_back(
        {name, store::EntryMode::kDirectory, write_tree(key + name, std::move(members))});
  return entries;
}

store::ObjectId TreeFilter::write_tree(const std::string& key, Entries entries, std::string meta) {
  for (const Entry& entry : entries) meta += entry.meta_line;
  if (!meta.empty())
    entries.push_back(
        {.name = ".meta", .id = write(key + ".meta", store::ObjectType::kBlob, meta)});
  std::ranges::sort(entries, [](const Entry& a, const Entry& b) {
    return store::comes_before(a.name, a.mode == store::EntryMode::kDirectory, b.name,
                               b.mode == store::EntryMode::kDirectory);
  });
  std::string tree;
  for (const Entry& entry : entries) {
    if (!entry.id.is_null()) store::append_entry(tree, entry.mode, entry.name, entry.id);
  }
  return write(key, store::ObjectType::kTree, tree);
}

store::ObjectId TreeFilter::write(const std::string& key, store::ObjectType type,
                                  std::string_view bytes) {
  store::ObjectBuffer& buffer = buffers_[{key, type}];
  std::string_view old = buffer.bytes();
  if (old == bytes && !buffer.id().is_null()) return buffer.id();
  const auto prefix = static_cast<std::size_t>(std::ranges::mismatch(old, bytes).in1 - old.begin());
  while (old.size() > prefix && bytes.size() > prefix && old.back() == bytes.back()) {
    old.remove_suffix(1);
    bytes.remove_suffix(1);
  }
  buffer.replace(prefix, old.size() - prefix, bytes.substr(prefix));
  buffer.write(type, pack_, hasher_);
  return buffer.id();
}

}  // namespace vxs::tools
