// Finds the attempts of a retried transaction, and the periods in which the history omitted the
// failed transactions of a guest.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/ids.hh"
#include "store/base/result.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/commit.hh"
#include "store/history/reader/repository.hh"

namespace vxs::store::reader {

struct RetryChain {
  static constexpr std::size_t kMaxRetries = 256;

  /// The first attempt, the requested one and the last kMaxRetries retries, oldest first.
  std::vector<HistoryCommit> attempts;
  /// False if an attempt before the last one is missing: it has expired, was omitted, or exceeds
  /// the limit.
  bool is_complete = true;
};

/// Returns the chain to which `transaction` belongs. It has one element if the transaction is no
/// retry and none was recorded for it. Errors: kIo.
[[nodiscard]] Result<RetryChain> find_attempts(const Repository& repository,
                                               const HistoryCommit& transaction);

/// Determines whether failed transactions eventually succeeded. It searches each part of the index
/// once, so use one object for a whole query. `repository` must outlive it.
class RetryOutcomes {
 public:
  explicit RetryOutcomes(const Repository& repository) : repository_(repository) {}

  /// Returns nullopt unless `entry` is on `failed` and its retries were recorded. Errors: kIo.
  [[nodiscard]] Result<std::optional<bool>> has_succeeded(const HistoryCommit& entry);

 private:
  struct Retries {
    Seq searched_from = ~Seq{0};
    std::size_t searched_parts = 0;
    ObjectId head{};
    std::map<Seq, ObjectId> newest{};  ///< By first attempt.
  };
  /// Adds the retries after record `seq`.
  Result<void> search(Retries& retries, Seq seq);

  const Repository& repository_;
  Retries applied_, failed_;
};

/// Returns the paths of a transaction's steps and of its conflict, which filters match in
/// addition to its requests. Returns none for other commits. The result refers to `commit`.
[[nodiscard]] std::vector<std::string_view> accessed_paths(const HistoryCommit& commit);

/// Stands for the failed transactions of a guest that were not recorded.
struct OmittedAttempts {
  std::optional<DomId> domid;  ///< Absent for the limits of an ingested history.
  Seq first_seq = 0;           ///< The first omitted record.
  std::int64_t start_us = 0;
  std::string reason;  ///< For example "over history quota". Escaped.

  /// Returns a sentence such as "some failed transactions of dom5 were not recorded (over history
  /// quota), starting with #81 at 2026-11-22 07:24:05".
  [[nodiscard]] std::string describe() const;
};

/// Returns the first omission of each guest that may overlap the range and domain of `filter`.
/// Errors: kIo.
[[nodiscard]] Result<std::vector<OmittedAttempts>> find_omitted_attempts(
    const Repository& repository, const LogFilter& filter);

}  // namespace vxs::store::reader
