#include "store/history/index/commit_keys.hh"

#include <algorithm>
#include <optional>
#include <unordered_set>
#include <utility>
#include <vector>

#include "protocol/path.hh"
#include "store/base/numbers.hh"
#include "store/base/result.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/git_path.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/format/refusal.hh"
#include "store/history/format/trailer.hh"
#include "store/history/format/transaction_steps.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/git/tree_object.hh"
#include "store/xen/paths.hh"

namespace vxs::store {
namespace {

using Kind = CommitKey::Kind;

/// Compares two Git trees and emits a key for each Xenstore path that differs.
class TreeDiffer {
 public:
  TreeDiffer(const ReadObject& read, const std::function<void(const CommitKey&)>& on_key)
      : read_(read), on_key_(on_key) {}

  Result<void> compare(const ObjectId& before, const ObjectId& after) {
    pending_.push_back({"", before, after});
    while (!pending_.empty()) {
      const DirectoryPair pair = std::move(pending_.back());
      pending_.pop_back();
      std::string old_tree, new_tree;
      VXS_TRY(read(pair.before, ObjectType::kTree, old_tree));
      VXS_TRY(read(pair.after, ObjectType::kTree, new_tree));
      VXS_TRY(compare_entries(pair.path, old_tree, new_tree));
    }
    return {};
  }

 private:
  struct DirectoryPair {
    std::string path;  ///< Empty for the root.
    ObjectId before, after;
  };

  Result<void> read(const ObjectId& id, ObjectType type, std::string& out) {
    out.clear();
    return id.is_null() ? Result<void>{} : read_(id, type, out);
  }

  void emit(Kind kind, const std::string& path) { on_key_({kind, path.empty() ? "/" : path}); }

  /// Compares two tree objects, whose entries are in Git's sort order.
  Result<void> compare_entries(const std::string& path, std::string_view before,
                               std::string_view after) {
    const auto is_tree = [](const TreeEntry& entry) { return entry.mode == EntryMode::kDirectory; };
    const auto next = [](std::string_view tree, std::optional<TreeEntry>& entry) {
      entry = entry_at(tree, entry->offset + entry->size);
    };
    auto old_entry = entry_at(before, 0);
    auto new_entry = entry_at(after, 0);
    while (old_entry || new_entry) {
      const bool only_in_old =
          old_entry && (!new_entry || comes_before(old_entry->name, is_tree(*old_entry),
                                                   new_entry->name, is_tree(*new_entry)));
      const bool in_both = !only_in_old && old_entry && old_entry->name == new_entry->name &&
                           is_tree(*old_entry) == is_tree(*new_entry);
      const TreeEntry entry = only_in_old ? *old_entry : *new_entry;
      const ObjectId old_id = only_in_old || in_both ? old_entry->id : ObjectId{};
      const ObjectId new_id = only_in_old ? ObjectId{} : new_entry->id;
      if (only_in_old || in_both) next(before, old_entry);
      if (!only_in_old) next(after, new_entry);
      if (old_id == new_id) continue;
      VXS_TRY(compare_entry(path, entry, old_id, new_id));
    }
    return {};
  }

  Result<void> compare_entry(const std::string& path, const TreeEntry& entry,
                             const ObjectId& old_id, const ObjectId& new_id) {
    const bool in_both = !old_id.is_null() && !new_id.is_null();
    if (entry.name == ".special") {
      on_key_({Kind::kNodeCreated, "@introduceDomain"});
      on_key_({Kind::kNodeCreated, "@releaseDomain"});
    } else if (entry.name == ".value") {
      emit(Kind::kNodeWritten, path);
    } else if (entry.name == ".meta") {
      return compare_meta(path, old_id, new_id);
    } else if (is_hashed_name(entry.name) || (!in_both && is_bucket_name(entry.name))) {
      // A hashed name hides the real name, and a whole bucket has too many names to list.
      emit(Kind::kSubtree, path);
    } else if (in_both && entry.mode == EntryMode::kDirectory) {
      pending_.push_back(
          {is_bucket_name(entry.name) ? path : join_path(path, entry.name), old_id, new_id});
    } else {
      emit(in_both ? Kind::kNodeWritten : Kind::kSubtree, join_path(path, entry.name));
    }
    return {};
  }

  /// Compares two `.meta` blobs. Each line describes the directory itself or one of its leaves.
  Result<void> compare_meta(const std::string& path, const ObjectId& old_id,
                            const ObjectId& new_id) {
    std::string before, after;
    VXS_TRY(read(old_id, ObjectType::kBlob, before));
    VXS_TRY(read(new_id, ObjectType::kBlob, after));
    std::unordered_set<std::string_view> old_lines;
    for (std::string_view rest = before; !rest.empty();)
      old_lines.insert(consume_until(rest, '\n'));
    for (std::string_view rest = after; !rest.empty();) {
      std::string_view line = consume_until(rest, '\n');
      if (old_lines.contains(line)) continue;
      const std::string_view name = consume_until(line, ' ');
      if (is_hashed_name(name)) {
        emit(Kind::kSubtree, path);
      } else {
        emit(Kind::kNodeCreated, name == "." ? path : join_path(path, name));
      }
    }
    return {};
  }

  static std::string join_path(const std::string& path, std::string_view name) {
    return std::string(path).append("/").append(name);
  }

  const ReadObject& read_;
  const std::function<void(const CommitKey&)>& on_key_;
  std::vector<DirectoryPair> pending_;
};

/// Emits the keys for the trailers of a commit message. This runs for every commit, so it reads
/// them in a single pass without building a CommitMessage.
class MessageKeys {
 public:
  explicit MessageKeys(const std::function<void(const CommitKey&)>& on_key) : on_key_(on_key) {}

  void add_message(std::string_view message) {
    for (std::string_view lines = trailer_lines(message); !lines.empty();) {
      const Trailer trailer = consume_trailer(lines);
      add(trailer);
    }
  }

  Seq seq = 0;
  std::optional<std::int64_t> time_us;
  bool is_squashed = false;
  bool is_complete = true;  ///< False if the list is truncated ("… and 12 more").
  /// True if the message lists changed nodes or the commit is known to change none.
  bool describes_changes = false;

 private:
  void add(Trailer trailer) {
    switch (trailer.key) {
      case TrailerKey::kRequest:
        add_request(RequestTrailer::parse(trailer.text));
        break;
      case TrailerKey::kSeq:
      case TrailerKey::kAfterSeq:
        seq = consume_integer<Seq>(trailer.text).value_or(0);
        break;
      case TrailerKey::kTime:
        time_us = parse_utc_time(trailer.text);
        break;
      case TrailerKey::kDomain:
        add_domain(trailer.text);
        break;
      case TrailerKey::kRecord:
        add_domain(process_field(trailer.text, "domain"));
        if (!process_field(trailer.text, "transaction").empty()) on_key_({Kind::kTransaction, {}});
        add_process(trailer.text);
        break;
      case TrailerKey::kConnection:
      case TrailerKey::kStartedBy:
        add_process(trailer.text);
        break;
      case TrailerKey::kDomainEvent:
        on_key_({Kind::kDomainEvent, domain_});
        if (const auto refusal = parse_refusal(trailer.text); refusal && !refusal->path.empty()) {
          on_key_({Kind::kRefusedPath, refusal->stored_path()});
        }
        describes_changes = true;
        break;
      case TrailerKey::kSquashed:
        is_squashed = true;
        break;
      case TrailerKey::kAggregated:
        on_key_({Kind::kAggregate, {}});
        break;
      case TrailerKey::kMarker:
        on_key_({Kind::kMarker, {}});
        describes_changes = true;
        break;
      case TrailerKey::kSplit:
        describes_changes = true;
        break;
      default:
        add_transaction(trailer);
        break;
    }
  }

  void add_transaction(const Trailer& trailer) {
    switch (trailer.key) {
      case TrailerKey::kTransaction:
        on_key_({Kind::kTransaction, {}});
        break;
      case TrailerKey::kRetryOf:
        on_key_({Kind::kRetry, process_field(trailer.text, "first")});
        break;
      case TrailerKey::kOverwrote:
        on_key_({Kind::kOverwrite, {}});
        break;
      case TrailerKey::kOutcome:
        describes_changes = has_failed_ = true;
        break;
      case TrailerKey::kStep:
        if (const auto step = StepTrailer::parse(trailer.text); has_failed_ || step.is_write()) {
          add_accessed_path(step.path);
        }
        break;
      case TrailerKey::kConflictsWith:
        add_accessed_path(process_field(trailer.text, "path"));
        describes_changes = true;
        break;
      default:
        break;
    }
  }

  void add_accessed_path(std::string_view path) {
    if (!path.empty()) on_key_({Kind::kNodeWritten, path});
  }

  void add_domain(std::string_view text) {
    domain_ = text;
    if (!text.empty() && text[0] >= '0' && text[0] <= '9') on_key_({Kind::kDomain, text});
  }

  /// Example input: "17 pid=812 uid=0 command=xl create"
  void add_process(std::string_view text) {
    for (const std::string_view key : {"pid", "command"}) {
      const std::string_view value = process_field(text, key);
      if (value.empty()) continue;
      const std::size_t equals = key.size() + 1;
      on_key_({Kind::kProcess, {value.data() - equals, value.size() + equals}});
    }
  }

  void add_request(const RequestTrailer& request) {
    const Op op = request.op();
    const std::string_view path = request.path;
    if (!request.is_listed()) {
      is_complete = false;
      return;
    }
    describes_changes = true;
    if (op == Op::kWrite) {
      on_key_({Kind::kNodeWritten, path});
    } else {
      on_key_({op == Op::kRm ? Kind::kSubtree : Kind::kNodeCreated, path});
    }
    if (op == Op::kRm || op == Op::kPerms) return;
    const std::string_view value = after_arrow(request.value);
    if (is_indexed_value(value))
      on_key_({Kind::kValue, value.ends_with(kEllipsis) ? kEllipsis : value});
    if (xen::is_domain_name_path(path)) on_key_({Kind::kVmName, value});
  }

  const std::function<void(const CommitKey&)>& on_key_;
  std::string_view domain_;  // Domain of the record being parsed.
  bool has_failed_ = false;
};

tl::unexpected<Error> parse_error(const ObjectId& id) {
  return damaged("cannot parse commit " + id.hex());
}

Result<void> compare_with_parent(const ReadObject& read, const ParsedCommit& commit,
                                 const std::function<void(const CommitKey&)>& on_key) {
  ObjectId parent_tree;
  std::string text;
  if (!commit.parents.empty()) {
    VXS_TRY(read(commit.parents[0], ObjectType::kCommit, text));
    const auto parent = parse_commit(text);
    if (!parent) return parse_error(commit.parents[0]);
    parent_tree = parent->tree;
  }
  return TreeDiffer(read, on_key).compare(parent_tree, commit.tree);
}

}  // namespace

bool is_indexed_value(std::string_view formatted) noexcept {
  const auto is_letter = [](char c) { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z'); };
  return std::ranges::any_of(formatted, is_letter) || formatted.ends_with(kEllipsis);
}

std::optional<std::size_t> prune_outside(const CommitKey& key, std::string_view path) noexcept {
  if (!key.is_node()) return 0;
  if (key.text == "/" || path == "/") return std::nullopt;  // The root covers special nodes too.
  const auto [in_key, in_path] = std::ranges::mismatch(key.text, path);
  const bool is_below = in_key != key.text.end() && in_path == path.end() && *in_key == '/';
  if (in_key == key.text.end() || is_below) return std::nullopt;
  return static_cast<std::size_t>(in_key - key.text.begin()) + 1;
}

bool may_touch(const CommitKey& key, std::string_view path) noexcept {
  // The root covers special nodes too.
  if (key.kind == Kind::kSubtree && (key.text == "/" || protocol::is_below(path, key.text)))
    return true;
  switch (key.kind) {
    case Kind::kSubtree:
    case Kind::kNodeCreated:
    case Kind::kNodeWritten:
      return path == "/" || protocol::is_within(key.text, path);
    case Kind::kDomainEvent:
      return path == "/";
    default:
      return false;
  }
}

Result<ChainCommit> read_commit_keys(const ReadObject& read, const ObjectId& id,
                                     std::string_view text,
                                     const std::function<void(const CommitKey&)>& on_key) {
  const auto commit = parse_commit(text);
  if (!commit) return parse_error(id);
  MessageKeys trailers(on_key);
  trailers.add_message(commit->message);
  ChainCommit info;
  info.id = id;
  if (!commit->parents.empty()) info.parent = commit->parents[0];
  info.seq = trailers.seq;
  info.time_us = trailers.time_us.value_or(commit->author_time * kSecondUs);
  info.latest_time = commit->latest_time;
  std::string branch_text;
  std::optional<ParsedCommit> branch;
  if (commit->parents.size() > 1 && !trailers.describes_changes) {
    VXS_TRY(read(commit->parents[1], ObjectType::kCommit, branch_text));
    branch = parse_commit(branch_text);
    if (!branch) return parse_error(commit->parents[1]);
    trailers.add_message(branch->message);
  }
  if (!trailers.is_complete) on_key({Kind::kValue, kEllipsis});
  // A change that a squashed commit does not list may have been reverted within that commit, so a
  // tree comparison would miss it. In that case, and if the message describes no changes, assume
  // that any node may have changed.
  if (!trailers.describes_changes || (trailers.is_squashed && !trailers.is_complete)) {
    on_key({Kind::kSubtree, "/"});
  } else if (!trailers.is_complete) {
    VXS_TRY(compare_with_parent(read, *commit, on_key));
    VXS_TRY(branch ? compare_with_parent(read, *branch, on_key) : Result<void>{});
  }
  return info;
}

}  // namespace vxs::store
