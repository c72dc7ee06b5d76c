// Describes the outcome of a transaction, and the changes that it collided with, as text and JSON.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "store/base/result.hh"
#include "tools/vxs/commits/entry.hh"

namespace vxs::tools {

/// Another client's change that made a transaction fail, or that a transaction overwrote.
struct Collision {
  std::optional<Seq> seq{};
  std::optional<DomId> domid{};
  std::string path{};
  /// As commit_client() and commit_author() return them. Without `record`, they name only the
  /// domain, and are empty if that is unknown too.
  std::string client{}, author{};
  std::optional<reader::HistoryCommit> record{};  ///< Not set if the history lacks the change.
  bool is_removed = false;   ///< The change was recorded, but is no longer in the history.
  bool has_expired = false;  ///< It was removed because of max-size or max-age.
  /// The change gave another domain the name that the transaction wrote.
  bool is_duplicate_name = false;

  /// Returns "#53 by libvirtd[812]".
  [[nodiscard]] std::string describe() const;
  [[nodiscard]] nlohmann::ordered_json json() const;
};

// The functions that return a Result read other commits, and fail with kIo or kDamaged.

/// Returns the change that made `commit` fail with EAGAIN, or nullopt for any other commit.
[[nodiscard]] Result<std::optional<Collision>> find_cause(const reader::HistoryCommit& commit,
                                                          reader::VmLabels& labels);
/// Returns one element for each overwritten node that `commit` lists, or only for `path`.
[[nodiscard]] Result<std::vector<Collision>> find_overwritten(const reader::HistoryCommit& commit,
                                                              reader::VmLabels& labels,
                                                              std::string_view path = {});

/// Whether `commit` is a transaction that committed after other changes had been made since its
/// start. Unlike HistoryCommit::is_merge(), this also works for a squashed record.
[[nodiscard]] Result<bool> was_merged(const reader::Repository& repository,
                                      const reader::HistoryCommit& commit);
/// Whether `commit` is a retry that succeeded without changes. It is stored like a failure.
[[nodiscard]] bool is_unchanged_retry(const reader::HistoryCommit& commit);
/// Returns nullopt if the start was not recorded, or if the clock was set back to before it.
[[nodiscard]] std::optional<std::int64_t> transaction_duration_us(
    const reader::HistoryCommit& commit);

/// Returns "committed", "READ /a conflicts with #8 by xl[656]", "aborted by the client" and so on.
[[nodiscard]] Result<StyledText> describe_outcome(const reader::HistoryCommit& commit,
                                                  reader::VmLabels& labels);
/// Returns the notes that follow an entry of the log: its failure, overwrites and previous attempt.
[[nodiscard]] Result<std::vector<StyledText>> transaction_notes(const reader::HistoryCommit& commit,
                                                                reader::VmLabels& labels);

/// Returns the field "conflicts_with" of a commit object.
[[nodiscard]] Result<nlohmann::ordered_json> conflict_json(const reader::HistoryCommit& commit,
                                                           reader::VmLabels& labels);
/// Returns the field "transaction" of a commit object.
[[nodiscard]] Result<nlohmann::ordered_json> transaction_json(const reader::HistoryCommit& commit,
                                                              reader::VmLabels& labels);

}  // namespace vxs::tools
