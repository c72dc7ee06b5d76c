// Extracts the search keys of a commit for the history index: the nodes that it changed,
// the domain and process that made it, and the VM names and values that it set
// (docs/reference/git-format.md, "The index").
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/git/object_id.hh"
#include "store/history/git/object_store.hh"

namespace vxs::store {

struct CommitKey {
  enum class Kind : char {
    kSubtree = 'a',  ///< The node `text` or any descendant may have been created or removed.
    kDomain = 'd',   ///< The domain with ID `text` made the change.
    /// An aggregate commit, whose records may predate earlier commits. `text` is empty.
    kAggregate = 'e',
    kRetry = 'f',   ///< A retry of the transaction whose first attempt is record `text`.
    kMarker = 'k',  ///< A marker, which records no change. `text` is empty.
    /// The domain with ID `text` was introduced, shut down, resumed or released, or one of its
    /// requests was refused.
    kDomainEvent = 'l',
    kNodeCreated = 'm',  ///< The node `text` was created or its permissions changed.
    kVmName = 'n',       ///< A VM was named `text`, formatted as in commit messages.
    kOverwrite = 'o',    ///< A transaction overwrote a concurrent change. `text` is empty.
    kProcess = 'p',      ///< This process ("pid=812" or "command=xl") or its child made the change.
    kRefusedPath = 'r',  ///< A request for the path `text` was refused. The node did not change.
    kTransaction = 't',  ///< The change was made in a transaction. `text` is empty.
    /// A node was set to the value `text` (see is_indexed_value()). "…" stands for any value that
    /// the message does not show in full.
    kValue = 'v',
    kNodeWritten = 'w',  ///< The node `text` was written, or a failed transaction accessed it.
  } kind = Kind::kSubtree;
  std::string_view text;

  [[nodiscard]] bool is_node() const noexcept {
    return kind == Kind::kSubtree || kind == Kind::kNodeCreated || kind == Kind::kNodeWritten;
  }
};

/// Returns true if a value, formatted as in commit messages, is indexed. Numbers are not, because
/// most commits contain one and they are rarely searched for.
[[nodiscard]] bool is_indexed_value(std::string_view formatted) noexcept;

/// A predicate that selects the keys that a query is interested in.
using KeyPredicate = std::function<bool(const CommitKey&)>;

/// Lets a search skip keys without decoding them. Returns a length n such that the search wants no
/// key of this kind that starts with the first n bytes of this text, or nullopt if there is none.
using KeyPruner = std::function<std::optional<std::size_t>(const CommitKey&)>;

/// The KeyPruner of a search for the nodes at, above and below `path`.
[[nodiscard]] std::optional<std::size_t> prune_outside(const CommitKey& key,
                                                       std::string_view path) noexcept;

/// Returns true if a commit with this key may have changed the node at `path` or one of its
/// descendants. Domain events match the path "/", because they are stored in the root tree.
[[nodiscard]] bool may_touch(const CommitKey& key, std::string_view path) noexcept;

/// The metadata needed to walk a commit chain without reading each commit object.
struct ChainCommit {
  ObjectId id;
  ObjectId parent;               ///< First parent; null for a root commit.
  Seq seq = 0;                   ///< From `Seq:` or `After-Seq:`.
  std::int64_t time_us = 0;      ///< Time of the change, since the Unix epoch.
  std::int64_t latest_time = 0;  ///< See ParsedCommit.
};

/// Parses the commit object `text` and calls `on_key` for each of its keys, possibly more than once
/// per key. CommitKey::text is valid only during the call. The changes of a merged transaction are
/// attributed to the merge commit. Trees are read only if the message does not list every change.
/// Errors: kDamaged, or any error from `read`.
[[nodiscard]] Result<ChainCommit> read_commit_keys(
    const ReadObject& read, const ObjectId& id, std::string_view text,
    const std::function<void(const CommitKey&)>& on_key);

}  // namespace vxs::store
