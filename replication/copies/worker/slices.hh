// Divides an epoch into slices, each of which Git can send with little memory.
#pragma once

#include <functional>
#include <optional>
#include <set>

#include "replication/copies/worker/manifest.hh"

namespace vxs::replication::copy_worker {

struct Slice {
  store::BranchHeads heads{};  ///< Both end at the same record.
  /// For an adopted or trimmed epoch: its other boundaries, and the refs before its holes.
  std::set<store::ObjectId> shallow{};
  NamedCommits refs{};

  [[nodiscard]] Fields format() const;
  [[nodiscard]] static Slice parse(const Fields& fields);
};

[[nodiscard]] std::string format_heads(const store::BranchHeads& heads);
[[nodiscard]] store::BranchHeads parse_heads(std::string_view text);

/// Returns true if a copy holds only the end of this epoch.
[[nodiscard]] inline bool is_trimmed(const store::Epoch& epoch) {
  return epoch.is_adopted && !epoch.start.heads[store::kMainBranch].is_null();
}

/// The first parents of both branches, from an epoch's end back to its start. Uses the index where
/// it exists. Errors: kIo, kDamaged.
class EpochChains {
 public:
  /// The references must outlive this object.
  EpochChains(store::RepositoryFiles& files, store::ObjectStore& objects,
              const store::Epoch& epoch);

  /// Returns the next `commits` of each branch at most, or nullopt if `from` is not on the chains.
  [[nodiscard]] Result<std::optional<Slice>> slice_after(const store::BranchHeads& from,
                                                         std::size_t commits);
  /// Returns the heads as they were `commits` before the end of `main`, or nullopt if that is not
  /// after the start.
  [[nodiscard]] Result<std::optional<store::BranchHeads>> heads_before(std::uint64_t commits);
  /// The number of commits on `main`.
  [[nodiscard]] Result<std::uint64_t> length();

 private:
  struct Link {
    store::ObjectId id;
    Seq seq = 0;
  };
  using Visitor = std::function<bool(const Link&)>;

  /// Visits the commits after the start, newest first, until `visit` returns false.
  Result<void> walk(store::BranchIndex branch, const Visitor& visit);
  Result<bool> walk_from(store::ObjectId id, const store::ObjectId& start, const Visitor& visit);
  /// Makes the base of the commit's transaction a boundary, if it precedes the start.
  Result<void> cut_base(const store::ObjectId& id, Slice& slice);

  store::RepositoryFiles& files_;
  store::ObjectStore& objects_;
  store::Epoch epoch_;
  std::set<store::ObjectId> shallow_, parts_;
  std::array<std::map<store::EpochNumber, store::ObjectId, std::greater<>>, store::kBranches.size()>
      before_holes_;
  std::string text_;
};

}  // namespace vxs::replication::copy_worker
