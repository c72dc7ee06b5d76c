// The lineage of an HA store: the terms in which it was served, and the last record of each.
//
// Terms and sequence numbers alone cannot show that etcd has lost data, because a store that is
// served from a backup uses the same numbers again. The ID of each term's leader tells them apart.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"

namespace vxs::replication {

struct Lineage {
  struct Term {
    std::uint64_t number = 0;
    std::string id;  ///< LeaderKey::id of its leader
    Seq seq = 0;     ///< the last record that is known to have been committed
    friend bool operator==(const Term&, const Term&) = default;
  };
  static constexpr std::size_t kMaxTerms = 64;

  /// Incremented by each recovery. A lineage supersedes all lineages of earlier generations.
  std::uint64_t generation = 0;
  std::uint64_t cluster = 0;  ///< ID of the etcd cluster that was written to; 0 if unknown
  std::int64_t revision = 0;  ///< etcd revision of the leader key; 0 if unknown
  std::uint64_t since = 0;    ///< terms with a lower number have been dropped from `terms`
  /// After an accepted loss, the store continues from at least this sequence number. Histories and
  /// watchers would not notice the loss if its numbers were used again.
  Seq min_seq = 0;
  std::vector<Term> terms{};  ///< oldest first; at most kMaxTerms
  /// The pool's members when a host witnessed this state. A recovery waits for all of them. Empty
  /// in the store's own lineage in etcd.
  std::vector<std::string> members{};

  /// These return the number and the last record of the newest term, or 0 if there is none.
  [[nodiscard]] std::uint64_t term() const { return terms.empty() ? 0 : terms.back().number; }
  [[nodiscard]] Seq seq() const { return terms.empty() ? 0 : terms.back().seq; }

  /// Appends a term, dropping the oldest one if necessary.
  void add(Term term);
  /// Makes `last` the last record, by extending the newest term or by removing records.
  void set_seq(Seq last);
  /// Returns whether this lineage provably has every term and record of `other`.
  [[nodiscard]] bool contains(const Lineage& other) const;

  friend bool operator==(const Lineage&, const Lineage&) = default;
};

/// Formats a lineage as one line, for example:
/// "generation=0 cluster=77 revision=912 since=0 terms=1:5f3a:20,3:c04e:1234"
[[nodiscard]] std::string format_lineage(const Lineage& lineage);
/// The inverse of format_lineage(). Ignores unknown fields. Returns nullopt if `text` is invalid.
[[nodiscard]] std::optional<Lineage> parse_lineage(std::string_view text);

}  // namespace vxs::replication
