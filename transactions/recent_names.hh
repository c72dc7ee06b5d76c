// Records the names that privileged clients have recently given to domains, for the only exception
// to the merge rule (docs/explanation/transactions.md, "Domain names").
#pragma once

#include <cstddef>
#include <deque>
#include <optional>
#include <span>
#include <string>

#include "protocol/ids.hh"
#include "store/tree/change.hh"
#include "store/tree/tree.hh"

namespace vxs::transactions {

/// A bounded queue. Guests' commits never enter it, so they cannot evict an entry. Not thread-safe.
class RecentNames {
 public:
  static constexpr std::size_t kCapacity = 1024;

  /// A commit that changed a domain's name to `name`.
  struct Naming {
    std::string path;  ///< the domain's name node
    std::string name;
    Seq seq = 0;
    DomId author = kDomIdInvalid;  ///< kDomIdInvalid if unknown
  };

  /// True if `change` writes a domain's name. An empty name need not be unique, and does not count.
  [[nodiscard]] static bool writes_name(const store::Change& change) noexcept;

  /// Records the net effect of a privileged client's commit.
  void add_commit(const store::Tree& before, const store::Tree& after,
                  std::span<const store::Change> changes, Seq seq, DomId author);
  /// Discards all entries. The commits up to `seq` then count as unrecorded.
  void reset(Seq seq) noexcept {
    if (!namings_.empty()) namings_.clear();
    complete_after_ = seq;
  }

  /// Returns a commit after `since` that gave another domain the name that `write` writes. Takes
  /// time linear in the number of names given since then.
  ///
  /// If some of those commits are unrecorded, as after a restart, it also searches all domains in
  /// `head` for a name that has been modified since then, and that no guest is permitted to write.
  [[nodiscard]] std::optional<Naming> find_duplicate(const store::Change& write, Seq since,
                                                     const store::Tree& head) const;

 private:
  std::deque<Naming> namings_;
  Seq complete_after_ = 0;
};

}  // namespace vxs::transactions
