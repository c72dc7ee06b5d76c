#include "store/history/reader/tree_check.hh"

#include <fmt/format.h>

#include <utility>

#include "protocol/escape.hh"
#include "store/base/text.hh"
#include "store/history/format/git_path.hh"
#include "store/history/format/meta_file.hh"
#include "store/history/format/watch_log.hh"
#include "store/history/reader/tree_view.hh"

namespace vxs::store::reader {
namespace {

/// About the tree of a host with 1,000 VMs, in at most 30 MiB.
constexpr std::size_t kRememberedObjects = 256U << 10U;
constexpr std::size_t kMaxMetaBytes = 1U << 20U;

}  // namespace

TreeChecker::TreeChecker(const Repository& repository, Report report)
    : repository_(repository), report_(std::move(report)), seen_(kRememberedObjects) {}

void TreeChecker::check(const ObjectId& root) {
  push(root, Kind::kDirectory);
  while (!pending_.empty()) {
    const Pending pending = pending_.back();
    pending_.pop_back();
    ++trees_;
    const auto tree = repository_.tree(pending.id);
    if (!tree) {
      report_(tree.error().message, Fault::kCorrupt);
      continue;
    }
    if (pending.kind == Kind::kSpecial) {
      check_special(*tree, pending.id);
    } else if (pending.kind == Kind::kPlainFiles) {
      check_plain_files(*tree);
    } else {
      check_directory(*tree, pending);
    }
  }
}

void TreeChecker::push(const ObjectId& id, Kind kind) {
  if (seen_.insert(id)) pending_.push_back({id, kind});
}

void TreeChecker::check_special(std::string_view tree, const ObjectId& id) {
  (void)for_each_entry(tree, [&](const TreeEntry& entry) {
    if (entry.mode == EntryMode::kDirectory) return push(entry.id, Kind::kPlainFiles);
    const auto file = repository_.blob(entry.id);
    if (!file) {
      report_(file.error().message, Fault::kCorrupt);
    } else if (entry.name == "watch-log") {
      if (WatchLogHeader::parse(*file)) return;
      report_(fmt::format("tree {}: invalid watch log", id.hex()), Fault::kModified);
    } else if (entry.name != "stale" &&
               (!file->ends_with('\n') ||
                !parse_permissions(std::string_view(*file).substr(0, file->size() - 1)))) {
      report_(fmt::format("tree {}: invalid permissions in {}", id.hex(),
                          protocol::escaped(entry.name)),
              Fault::kModified);
    }
  });
}

/// Checks a directory in `.special`, or one of its buckets.
void TreeChecker::check_plain_files(std::string_view tree) {
  (void)for_each_entry(tree, [&](const TreeEntry& entry) {
    if (entry.mode == EntryMode::kDirectory) return push(entry.id, Kind::kPlainFiles);
    if (!seen_.insert(entry.id)) return;
    if (const auto file = repository_.blob(entry.id); !file)
      report_(file.error().message, Fault::kCorrupt);
  });
}

void TreeChecker::check_directory(std::string_view tree, const Pending& pending) {
  const auto meta = read_meta(find_entry(tree, ".meta").value_or(TreeEntry()).id);
  if (!meta) return report_(meta.error().message, Fault::kCorrupt);
  const auto require_line = [&, &is_valid = (*meta)->is_valid](std::string_view name) {
    if (const auto line = is_valid.find(name); line != is_valid.end() && line->second) return;
    report_(fmt::format("tree {}: missing or invalid .meta entry for {}", pending.id.hex(),
                        protocol::escaped(name)),
            Fault::kModified);
  };
  if (pending.kind == Kind::kDirectory) require_line(".");
  const bool is_valid = for_each_entry(tree, [&](const TreeEntry& entry) {
    if (entry.name == ".meta") return;
    if (entry.mode != EntryMode::kDirectory) {
      if (entry.name != ".value") require_line(entry.name);
      check_value(entry);
    } else if (entry.name == ".special") {
      push(entry.id, Kind::kSpecial);
    } else {
      push(entry.id, is_bucket_name(entry.name) ? Kind::kBucket : Kind::kDirectory);
    }
  });
  if (!is_valid) report_(fmt::format("cannot parse tree {}", pending.id.hex()), Fault::kCorrupt);
}

void TreeChecker::check_value(const TreeEntry& entry) {
  if (!seen_.insert(entry.id)) return;
  ++values_;
  const auto value = read_value(repository_, entry.id, entry.mode == EntryMode::kEscaped);
  if (!value) report_(value.error().message, Fault::kCorrupt);
}

Result<const TreeChecker::Meta*> TreeChecker::read_meta(const ObjectId& id) {
  if (const auto known = metas_.find(id); known != metas_.end()) return &known->second;
  std::string text = id.is_null() ? std::string() : VXS_TRY(repository_.blob(id));
  if (meta_bytes_ > kMaxMetaBytes) {
    metas_.clear();
    meta_bytes_ = 0;
  }
  Meta& meta = metas_[id];
  meta.text = std::move(text);
  meta_bytes_ += meta.text.size();
  for (std::string_view rest = meta.text; !rest.empty();) {
    const auto line = meta_line_at(rest, 0);
    const std::string_view name = consume_until(rest, '\n');
    // As in find_meta_line(), the first line for a name counts.
    meta.is_valid.emplace(name.substr(0, name.find(' ')),
                          line && parse_permissions(line->permissions));
  }
  return &meta;
}

}  // namespace vxs::store::reader
