// Reads and writes one file ("part") of the commit index (docs/reference/git-format.md, "The
// index"). A part covers up to several thousand consecutive commits and maps search keys to them.
// It is named after its newest commit, whose ID determines all ancestors, so it stays valid for as
// long as its commits exist, regardless of ref updates.
#pragma once

#include <cassert>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "store/base/result.hh"
#include "store/base/varint.hh"
#include "store/history/index/commit_keys.hh"

namespace vxs::store {

/// The index directory, relative to the repository.
inline constexpr std::string_view kIndexDirectory = "vxenstored/index";

class IndexPart {
 public:
  /// Returns nullopt if `bytes` is corrupt or has another format version. The commit IDs make up
  /// most of the file and are not verified here; see verify_ids(). `owner` must keep `bytes` alive.
  [[nodiscard]] static std::optional<IndexPart> parse(std::string_view bytes,
                                                      std::shared_ptr<const void> owner);
  [[nodiscard]] static std::optional<IndexPart> parse(std::string bytes) {
    const auto owner = std::make_shared<const std::string>(std::move(bytes));
    return parse(*owner, owner);
  }

  /// Number of commits, at least 1. Commits are numbered from the newest, which is 0.
  [[nodiscard]] std::size_t size() const noexcept { return count_; }
  /// REQUIRES: commit < size().
  [[nodiscard]] ObjectId id(std::size_t commit) const noexcept;
  /// Verifies the checksum of the commit IDs and caches the result. Not thread-safe.
  [[nodiscard]] bool verify_ids() const noexcept;
  /// The parent of the oldest commit, or null if it has none.
  [[nodiscard]] const ObjectId& parent() const noexcept { return parent_; }
  /// The latest committer date up to the newest commit, in seconds; see ParsedCommit::latest_time.
  [[nodiscard]] std::int64_t latest_time() const noexcept { return latest_time_; }
  [[nodiscard]] Seq newest_seq() const noexcept { return newest_seq_; }
  [[nodiscard]] Seq oldest_seq() const noexcept { return oldest_seq_; }
  /// The earliest time of any commit, which need not be that of the oldest commit.
  [[nodiscard]] std::int64_t earliest_us() const noexcept { return earliest_us_; }
  /// The time of the newest commit.
  [[nodiscard]] std::int64_t newest_us() const noexcept;

  struct Stamp {
    Seq seq = 0;
    std::int64_t time_us = 0;
  };
  /// Returns the sequence number and time of each commit, newest first.
  [[nodiscard]] std::vector<Stamp> stamps() const;
  /// Returns the number of commits whose sequence number is greater than `seq`. Unlike stamps(), it
  /// is cheap enough to call for each row of a result. Not thread-safe.
  [[nodiscard]] std::size_t count_after(Seq seq) const;

  struct SearchResult {
    std::vector<std::string> keys;  ///< the matching keys, each prefixed with its kind
    struct Match {
      std::uint32_t commit = 0;
      std::uint32_t key = 0;  ///< index into `keys`
    };
    std::vector<Match> matches;  ///< sorted by commit, newest first
    [[nodiscard]] CommitKey key(const Match& match) const noexcept {
      const std::string& text = keys[match.key];
      return {static_cast<CommitKey::Kind>(text[0]), std::string_view(text).substr(1)};
    }
  };
  /// Returns the keys that satisfy `predicate`, and their commits. Calls it once for each key that
  /// `prune` does not exclude.
  [[nodiscard]] SearchResult find(const KeyPredicate& predicate, const KeyPruner& prune = {}) const;
  /// Returns true if the part has an aggregate commit, whose records may be older than the
  /// preceding commits.
  [[nodiscard]] bool has_aggregates() const;

 private:
  IndexPart() = default;

  /// A position from which the stamps can be decoded.
  struct SeekPoint {
    VarintReader numbers;
    Seq newer_seq = 0;  ///< of the preceding commit
  };

  std::shared_ptr<const void> owner_;
  mutable std::vector<SeekPoint> seek_points_;  ///< those that count_after() has passed
  std::string_view stamps_, keys_, blocks_, ids_;
  std::size_t count_ = 0;
  std::uint32_t ids_checksum_ = 0;
  mutable std::optional<bool> ids_valid_;  ///< nullopt until verify_ids() is called
  ObjectId parent_;
  Seq newest_seq_ = 0, oldest_seq_ = 0;
  std::int64_t latest_time_ = 0, earliest_us_ = 0;
};

/// Builds a part from consecutive commits. They may be added newest first or oldest first, but the
/// order must not change.
class IndexBuilder {
 public:
  explicit IndexBuilder(ReadObject read) : read_(std::move(read)) {}

  /// Adds the next commit; `text` is the raw commit object. Fails with the errors of
  /// read_commit_keys(), in which case the commit is not added.
  [[nodiscard]] Result<ChainCommit> add(const ObjectId& id, std::string_view text);
  [[nodiscard]] std::size_t size() const noexcept { return commits_.size(); }
  /// Approximate memory usage, without the bounded buffer of unsorted keys.
  [[nodiscard]] std::size_t bytes() const noexcept {
    return commits_.size() * sizeof(Commit) + sorted_keys_.size();
  }
  /// REQUIRES: size() > 0. The same applies to oldest().
  [[nodiscard]] const ChainCommit& newest() const noexcept {
    assert(size() > 0);
    return oldest_first_ ? last_ : first_;
  }
  [[nodiscard]] const ChainCommit& oldest() const noexcept {
    assert(size() > 0);
    return oldest_first_ ? first_ : last_;
  }
  /// Returns the contents of the index file.
  [[nodiscard]] std::string encode() const;
  /// Sorts the recently added keys, so that later calls to encode() need not.
  void sort_keys();
  /// Frees spare capacity.
  void shrink();
  /// Removes all commits and frees their memory.
  void clear();

 private:
  /// An occurrence of a key that is not in sorted_keys_ yet.
  struct PendingKey {
    std::uint32_t offset = 0, size = 0;  ///< range within pending_text_
    std::uint32_t commit = 0;
  };
  [[nodiscard]] std::size_t pending_bytes() const noexcept {
    return pending_.size() * sizeof(PendingKey) + pending_text_.size();
  }
  /// Returns sorted_keys_ with the pending keys merged into it.
  [[nodiscard]] std::string merged_keys() const;

  /// Smaller than ChainCommit, because thousands of these are always in memory.
  struct Commit {
    ObjectId id;
    Seq seq = 0;
    std::int64_t time_us = 0;
  };

  ReadObject read_;
  std::vector<Commit> commits_;
  ChainCommit first_, last_;   ///< the first and last commits added
  bool oldest_first_ = false;  ///< true if commits are added oldest first
  /// Prefix-compressed as in the file, which takes a tenth of the memory of a map. Commits are
  /// numbered in the order of add(); each key lists its last commit and then the steps back.
  std::string sorted_keys_;
  std::vector<PendingKey> pending_;  ///< in the order of add()
  std::string pending_text_;
};

}  // namespace vxs::store
