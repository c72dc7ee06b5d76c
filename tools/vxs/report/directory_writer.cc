#include "tools/vxs/report/directory_writer.hh"

#include <algorithm>
#include <vector>

#include "store/history/format/git_path.hh"

namespace vxs::tools {

store::ObjectId ObjectWriter::write(store::ObjectBuffer& buffer, store::ObjectType type,
                                    std::string_view bytes) {
  std::string_view old = buffer.bytes();
  if (old == bytes && !buffer.id().is_null()) return buffer.id();
  const auto prefix = static_cast<std::size_t>(std::ranges::mismatch(old, bytes).in1 - old.begin());
  while (old.size() > prefix && bytes.size() > prefix && old.back() == bytes.back()) {
    old.remove_suffix(1);
    bytes.remove_suffix(1);
  }
  buffer.replace(prefix, old.size() - prefix, bytes.substr(prefix));
  buffer.write(type, *pack_, hasher_);
  return buffer.id();
}

void DirectoryWriter::Container::put(const FilteredEntry& entry) {
  const std::string directory_key = entry.name + '/';
  entries.erase(directory_key);
  if (const auto file = entries.extract(entry.name))
    meta_lines.erase({file.mapped().created, entry.name});
  if (entry.id.is_null()) return;
  entries.emplace(entry.mode == store::EntryMode::kDirectory ? directory_key : entry.name, entry);
  if (!entry.meta_line.empty()) meta_lines[{entry.created, entry.name}] = entry.meta_line;
}

store::ObjectId DirectoryWriter::Container::write(ObjectWriter& objects, std::string meta) {
  for (const auto& [key, line] : meta_lines) meta += line;
  const std::string meta_name = ".meta";
  if (!meta.empty())
    put({.name = meta_name, .id = objects.write(meta_buffer, store::ObjectType::kBlob, meta)});
  std::string tree;
  tree.reserve(tree_buffer.bytes().size());
  for (const auto& [key, entry] : entries)
    store::append_entry(tree, entry.mode, entry.name, entry.id);
  entries.erase(meta_name);
  return objects.write(tree_buffer, store::ObjectType::kTree, tree);
}

void DirectoryWriter::put(const FilteredEntry& entry) {
  if (!is_fanned_out_ || entry.name.starts_with('.')) return own_.put(entry);
  const std::string& bucket = *changed_buckets_.insert(store::bucket_name(entry.name)).first;
  buckets_[bucket].put(entry);
}

void DirectoryWriter::set_fanned_out(bool is_fanned_out) {
  if (is_fanned_out == is_fanned_out_) return;
  std::vector<FilteredEntry> moved;
  for (const auto& [name, bucket] : buckets_) {
    own_.put({.name = name});
    for (const auto& [key, entry] : bucket.entries) moved.push_back(entry);
  }
  for (const auto& [key, entry] : own_.entries) moved.push_back(entry);
  for (const FilteredEntry& entry : moved) erase(entry.name);
  is_fanned_out_ = is_fanned_out;
  for (const FilteredEntry& entry : moved) put(entry);
}

bool DirectoryWriter::is_empty() const {
  const auto is_bucket = [this](const auto& item) { return buckets_.contains(item.second.name); };
  return std::ranges::all_of(own_.entries, is_bucket) &&
         std::ranges::all_of(buckets_,
                             [](const auto& item) { return item.second.entries.empty(); });
}

store::ObjectId DirectoryWriter::write(ObjectWriter& objects, std::string own_line) {
  for (const std::string& name : std::exchange(changed_buckets_, {})) {
    Container& bucket = buckets_[name];
    own_.put({.name = name,
              .mode = store::EntryMode::kDirectory,
              .id = bucket.entries.empty() ? store::ObjectId{} : bucket.write(objects, {})});
  }
  return own_.write(objects, std::move(own_line));
}

}  // namespace vxs::tools
