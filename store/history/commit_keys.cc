#include "store/history/commit_keys.hh"

#include <algorithm>
#include <charconv>
#include <optional>
#include <unordered_set>
#include <utility>
#include <vector>

#include "store/history/commit_message.hh"
#include "store/history/commit_object.hh"
#include "store/history/deed.hh"
#include "store/history/git_path.hh"
#include "store/history/subject.hh"
#include "store/history/time_text.hh"
#include "store/history/tree_text.hh"
#include "store/history/xen_path.hh"

namespace vxs::store {
namespace {

using Kind = CommitKey::Kind;

std::string_view take_until(std::string_view& rest, char end) noexcept {
  const std::string_view taken = rest.substr(0, rest.find(end));
  rest.remove_prefix(std::min(rest.size(), taken.size() + 1));
  return taken;
}

std::uint64_t number_of(std::string_view text) noexcept {
  std::uint64_t value = 0;
  std::from_chars(text.data(), text.data() + text.size(), value);
  return value;
}

bool is_below(std::string_view path, std::string_view directory) noexcept {
  return directory == "/" || (path.size() > directory.size() && path.starts_with(directory) &&
                              path[directory.size()] == '/');
}

/// Compares two Git trees and emits a key for each Xenstore path that differs.
class TreePaths {
 public:
  TreePaths(const ReadObject& read, const std::function<void(const CommitKey&)>& found)
      : read_(read), found_(found) {}

  HistoryResult<void> compare(const ObjectId& before, const ObjectId& now) {
    steps_.push_back({"", before, now});
    while (!steps_.empty()) {
      const Step step = std::move(steps_.back());
      steps_.pop_back();
      std::string old_tree, new_tree;
      if (auto done = read(step.before, ObjectType::kTree, old_tree); !done) return done;
      if (auto done = read(step.now, ObjectType::kTree, new_tree); !done) return done;
      if (auto done = compare_entries(step.path, old_tree, new_tree); !done) return done;
    }
    return {};
  }

 private:
  struct Step {
    std::string path;  ///< Empty for the root.
    ObjectId before, now;
  };

  HistoryResult<void> read(const ObjectId& id, ObjectType type, std::string& out) {
    out.clear();
    return id.is_null() ? HistoryResult<void>{} : read_(id, type, out);
  }

  void say(Kind kind, const std::string& path) { found_({kind, path.empty() ? "/" : path}); }

  /// Compares two tree objects, whose entries are in Git's sort order.
  HistoryResult<void> compare_entries(const std::string& path, std::string_view before,
                                      std::string_view now) {
    const auto is_tree = [](const TreeEntry& entry) { return entry.mode == EntryMode::kDirectory; };
    const auto next = [](std::string_view tree, std::optional<TreeEntry>& entry) {
      entry = entry_at(tree, entry->at + entry->size);
    };
    auto old_entry = entry_at(before, 0);
    auto new_entry = entry_at(now, 0);
    while (old_entry || new_entry) {
      const bool is_old =
          old_entry && (!new_entry || comes_before(old_entry->name, is_tree(*old_entry),
                                                   new_entry->name, is_tree(*new_entry)));
      const bool is_both = !is_old && old_entry && old_entry->name == new_entry->name &&
                           is_tree(*old_entry) == is_tree(*new_entry);
      const TreeEntry entry = is_old ? *old_entry : *new_entry;
      const ObjectId was = is_old || is_both ? old_entry->id : ObjectId{};
      const ObjectId is = is_old ? ObjectId{} : new_entry->id;
      if (is_old || is_both) next(before, old_entry);
      if (!is_old) next(now, new_entry);
      if (was == is) continue;
      if (auto done = take(path, entry, was, is); !done) return done;
    }
    return {};
  }

  HistoryResult<void> take(const std::string& path, const TreeEntry& entry, const ObjectId& was,
                           const ObjectId& is) {
    const bool is_both = !was.is_null() && !is.is_null();
    if (entry.name == ".special") {
      found_({Kind::kMade, "@introduceDomain"});
      found_({Kind::kMade, "@releaseDomain"});
    } else if (entry.name == ".value") {
      say(Kind::kWritten, path);
    } else if (entry.name == ".meta") {
      return compare_lines(path, was, is);
    } else if (is_hashed_name(entry.name) || (!is_both && is_bucket_name(entry.name))) {
      // A hashed name hides the real name, and a whole bucket has too many names to list.
      say(Kind::kAll, path);
    } else if (is_both && entry.mode == EntryMode::kDirectory) {
      steps_.push_back({is_bucket_name(entry.name) ? path : below(path, entry.name), was, is});
    } else {
      say(is_both ? Kind::kWritten : Kind::kAll, below(path, entry.name));
    }
    return {};
  }

  /// Compares two `.meta` blobs. Each line describes the directory itself or one of its leaves.
  HistoryResult<void> compare_lines(const std::string& path, const ObjectId& was,
                                    const ObjectId& is) {
    std::string before, now;
    if (auto done = read(was, ObjectType::kBlob, before); !done) return done;
    if (auto done = read(is, ObjectType::kBlob, now); !done) return done;
    std::unordered_set<std::string_view> known;
    for (std::string_view rest = before; !rest.empty();) known.insert(take_until(rest, '\n'));
    for (std::string_view rest = now; !rest.empty();) {
      std::string_view line = take_until(rest, '\n');
      if (known.contains(line)) continue;
      const std::string_view name = take_until(line, ' ');
      if (is_hashed_name(name)) {
        say(Kind::kAll, path);
      } else {
        say(Kind::kMade, name == "." ? path : below(path, name));
      }
    }
    return {};
  }

  static std::string below(const std::string& path, std::string_view name) {
    return std::string(path).append("/").append(name);
  }

  const ReadObject& read_;
  const std::function<void(const CommitKey&)>& found_;
  std::vector<Step> steps_;
};

/// Parses the trailers of a commit message in a single pass and emits their keys.
class Trailers {
 public:
  explicit Trailers(const std::function<void(const CommitKey&)>& found) : found_(found) {}

  void take(std::string_view message) {
    const std::size_t begin = message.find("\n\n");
    if (begin == std::string_view::npos) return;
    for (std::string_view rest = message.substr(begin + 2); !rest.empty();) {
      const std::string_view line = take_until(rest, '\n');
      const std::size_t colon = line.find(": ");
      if (colon != std::string_view::npos) take(line.substr(0, colon), line.substr(colon + 2));
    }
  }

  Seq seq = 0, epoch = 0;
  std::optional<std::int64_t> time_us;
  bool is_folded = false;
  bool lists_all = true;  ///< False if the list is truncated ("… and 12 more").
  /// True if the message lists changed nodes or the commit is known to change none.
  bool says_what = false;

 private:
  void take(std::string_view name, std::string_view text) {
    if (name == "Request") {
      take_request(text);
    } else if (name == "Seq" || name == "After-Seq") {
      seq = number_of(text);
    } else if (name == "Time") {
      time_us = parse_utc_time(text);
    } else if (name == "Domain") {
      take_domain(text);
    } else if (name == "Record") {
      take_domain(process_field(text, "domain"));
      take_process(text);
    } else if (name == "Connection" || name == "Started-By") {
      take_process(text);
    } else if (name == "Domain-Event") {
      found_({Kind::kLife, domain_});
      says_what = true;
    } else if (name == "Squashed") {
      is_folded = true;
    } else if (name == "Aggregated") {
      found_({Kind::kLate, {}});
    } else if (name == "Previous-Epoch") {
      epoch = number_of(text);
      says_what = true;
    } else if (name == "Split") {
      says_what = true;
    }
  }

  void take_domain(std::string_view text) {
    domain_ = text;
    if (!text.empty() && text[0] >= '0' && text[0] <= '9') found_({Kind::kDomain, text});
  }

  /// Example input: "17 pid=812 uid=0 command=xl create"
  void take_process(std::string_view text) {
    for (const std::string_view key : {"pid", "command"}) {
      const std::string_view value = process_field(text, key);
      if (value.empty()) continue;
      const std::size_t equals = key.size() + 1;
      found_({Kind::kProcess, {value.data() - equals, value.size() + equals}});
    }
  }

  /// Example input: "write /a/b 3→4"
  void take_request(std::string_view text) {
    const std::string_view op = take_until(text, ' ');
    const std::string_view path = take_until(text, ' ');
    if (!path.starts_with('/') && !path.starts_with('@')) {
      lists_all = false;
      return;
    }
    says_what = true;
    if (op == "write") {
      found_({Kind::kWritten, path});
    } else {
      found_({op == "rm" ? Kind::kAll : Kind::kMade, path});
    }
    if (op == "rm" || op == "perms") return;
    ShownChange change;
    change.value = text;
    const std::string_view value = new_value(change);
    if (is_key(value)) found_({Kind::kValue, value.ends_with(kEllipsis) ? kEllipsis : value});
    if (!path.ends_with("/name")) return;
    const XenPath node = parse_xen_path(path);
    if (node.side != XenPath::Side::kNone || node.keeper != node.domid || node.rest != "name") {
      return;
    }
    found_({Kind::kNamed, new_value(change)});
  }

  const std::function<void(const CommitKey&)>& found_;
  std::string_view domain_;  // Domain of the record being parsed.
};

tl::unexpected<HistoryError> not_understood(const ObjectId& id) {
  return damaged("cannot parse commit " + id.hex());
}

HistoryResult<void> compare_with_parent(const ReadObject& read, const ParsedCommit& commit,
                                        const std::function<void(const CommitKey&)>& found) {
  ObjectId before;
  std::string text;
  if (!commit.parents.empty()) {
    if (auto done = read(commit.parents[0], ObjectType::kCommit, text); !done) return done;
    const auto parent = parse_commit(text);
    if (!parent) return not_understood(commit.parents[0]);
    before = parent->tree;
  }
  return TreePaths(read, found).compare(before, commit.tree);
}

}  // namespace

bool is_key(std::string_view shown) noexcept {
  const auto is_letter = [](char c) { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z'); };
  return std::ranges::any_of(shown, is_letter) || shown.ends_with(kEllipsis);
}

bool may_touch(const CommitKey& key, std::string_view path) noexcept {
  if (key.kind == Kind::kAll && is_below(path, key.text)) return true;
  switch (key.kind) {
    case Kind::kAll:
    case Kind::kMade:
    case Kind::kWritten:
      return key.text == path || is_below(key.text, path);
    case Kind::kLife:
      return path == "/";
    default:
      return false;
  }
}

HistoryResult<LineCommit> read_commit_keys(const ReadObject& read, const ObjectId& id,
                                           std::string_view text,
                                           const std::function<void(const CommitKey&)>& found) {
  const auto commit = parse_commit(text);
  if (!commit) return not_understood(id);
  Trailers trailers(found);
  trailers.take(commit->message);
  LineCommit line;
  line.id = id;
  if (!commit->parents.empty()) line.parent = commit->parents[0];
  line.seq = trailers.seq;
  line.time_us = trailers.time_us.value_or(commit->author_time * kSecondUs);
  line.committer_time = commit->committer_time;
  line.epoch = trailers.epoch;
  std::string branch_text;
  std::optional<ParsedCommit> branch;
  if (commit->parents.size() > 1) {
    if (auto done = read(commit->parents[1], ObjectType::kCommit, branch_text); !done) {
      return tl::unexpected(done.error());
    }
    branch = parse_commit(branch_text);
    if (!branch) return not_understood(commit->parents[1]);
    trailers.take(branch->message);
  }
  if (!trailers.lists_all) found({Kind::kValue, kEllipsis});
  // A change that a squashed commit does not list may have been reverted within that commit, so a
  // tree comparison would miss it.
  if (!trailers.says_what || (trailers.is_folded && !trailers.lists_all)) {
    found({Kind::kAll, "/"});
  } else if (!trailers.lists_all) {
    if (auto done = compare_with_parent(read, *commit, found); !done) {
      return tl::unexpected(done.error());
    }
    auto done = branch ? compare_with_parent(read, *branch, found) : HistoryResult<void>{};
    if (!done) return tl::unexpected(done.error());
  }
  return line;
}

}  // namespace vxs::store
