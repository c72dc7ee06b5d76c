// One file of the index (docs/git-layout.md, "The index"): some thousand commits that follow each
// other, and by which keys they are found. It is named by its newest commit, whose id stands for
// all that came before. So a part is right for as long as its commits are there, whatever refs do.
#pragma once

#include <cassert>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "store/history/commit_keys.hh"

namespace vxs::store {

/// Where the files are.
inline constexpr std::string_view kIndexFolder = "vxenstored/index";

class IndexPart {
 public:
  /// Nothing if the bytes are damaged, or of another version; of the ids, which are most of them,
  /// only has_good_ids() says it. The bytes are there for as long as `owner` is.
  [[nodiscard]] static std::optional<IndexPart> parse(std::string_view bytes,
                                                      std::shared_ptr<const void> owner);
  [[nodiscard]] static std::optional<IndexPart> parse(std::string bytes) {
    const auto owner = std::make_shared<const std::string>(std::move(bytes));
    return parse(*owner, owner);
  }

  /// Commits are counted from the newest, which is 0. There is at least one.
  [[nodiscard]] std::size_t size() const noexcept { return count_; }
  /// REQUIRES: commit < size().
  [[nodiscard]] ObjectId id(std::size_t commit) const noexcept;
  /// Looks at them once. One thread at a time.
  [[nodiscard]] bool has_good_ids() const noexcept;
  /// The parent of the oldest one; null: none.
  [[nodiscard]] const ObjectId& before() const noexcept { return before_; }
  /// LineCommit::epoch and committer_time of the newest one; no other has an epoch.
  [[nodiscard]] Seq epoch() const noexcept { return epoch_; }
  [[nodiscard]] std::int64_t committer_time() const noexcept { return committer_time_; }
  [[nodiscard]] Seq newest_seq() const noexcept { return newest_seq_; }
  [[nodiscard]] Seq oldest_seq() const noexcept { return oldest_seq_; }
  /// When the first of them happened, whichever it is.
  [[nodiscard]] std::int64_t earliest_us() const noexcept { return earliest_us_; }

  struct Moment {
    Seq seq = 0;
    std::int64_t time_us = 0;
  };
  [[nodiscard]] std::vector<Moment> moments() const;

  struct Found {
    std::vector<std::string> keys;  ///< that were wanted, with their kind in front
    struct Place {
      std::uint32_t commit = 0;
      std::uint32_t key = 0;  ///< of keys
    };
    std::vector<Place> places;  ///< newest commits first
    [[nodiscard]] CommitKey key(const Place& place) const noexcept {
      const std::string& text = keys[place.key];
      return {static_cast<CommitKey::Kind>(text[0]), std::string_view(text).substr(1)};
    }
  };
  /// Asks `wants` once for each key.
  [[nodiscard]] Found find(const std::function<bool(const CommitKey&)>& wants) const;
  /// True if a commit tells of records that are older than the commits before it.
  [[nodiscard]] bool has_summaries() const;

 private:
  IndexPart() = default;

  std::shared_ptr<const void> owner_;
  std::string_view moments_, keys_, ids_;
  std::size_t count_ = 0;
  std::uint32_t ids_checksum_ = 0;
  mutable std::optional<bool> has_good_ids_;  ///< nothing: nobody asked
  ObjectId before_;
  Seq epoch_ = 0, newest_seq_ = 0, oldest_seq_ = 0;
  std::int64_t committer_time_ = 0, earliest_us_ = 0;
};

/// Makes a part of commits that come all from the newest to the oldest, or all the other way.
class IndexBuilder {
 public:
  explicit IndexBuilder(ReadObject read) : read_(std::move(read)) {}

  /// The next commit, whose bytes are `text`. Errors, after which nothing of it is there: as
  /// read_commit_keys().
  [[nodiscard]] HistoryResult<LineCommit> add(const ObjectId& id, std::string_view text);
  [[nodiscard]] std::size_t size() const noexcept { return commits_.size(); }
  /// About what it takes of memory.
  [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }
  /// REQUIRES: size() > 0, for oldest() as well.
  [[nodiscard]] const LineCommit& newest() const noexcept {
    assert(size() > 0);
    return is_rising_ ? last_ : first_;
  }
  [[nodiscard]] const LineCommit& oldest() const noexcept {
    assert(size() > 0);
    return is_rising_ ? first_ : last_;
  }
  /// The bytes of the file.
  [[nodiscard]] std::string encode() const;
  /// Gives back what was taken for commits to come.
  void shrink();
  /// Gives all back.
  void clear();

 private:
  struct Hash {
    using is_transparent = void;
    std::size_t operator()(std::string_view text) const noexcept {
      return std::hash<std::string_view>{}(text);
    }
  };

  /// A value has hardly more than one commit, and there are as many of them as commits.
  struct Value {
    std::uint32_t at = 0, size = 0;  ///< in value_text_
    std::uint32_t commit = 0;
  };
  [[nodiscard]] std::string_view text_of(const Value& value) const noexcept {
    return std::string_view(value_text_).substr(value.at, value.size);
  }

  /// There are thousands of them in memory all the time.
  struct Commit {
    ObjectId id;
    Seq seq = 0;
    std::int64_t time_us = 0;
  };

  ReadObject read_;
  std::vector<Commit> commits_;
  LineCommit first_, last_;  ///< of commits_
  bool is_rising_ = false;   ///< the last one is the newest
  std::unordered_map<std::string, std::vector<std::uint32_t>, Hash, std::equal_to<>> keys_;
  std::vector<Value> values_;  ///< the other keys, in the order of their commits
  std::string value_text_;
  std::size_t bytes_ = 0;
  std::string key_;
};

}  // namespace vxs::store
