// Finds the epochs that hold values which redaction rules would have kept out of the history.
//
// The scan reads every commit in an epoch's packs. It uses neither the refs nor the index, because
// a crash can leave unreachable commits behind. An epoch's index files hold only text from its
// commit messages.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "store/base/result.hh"
#include "store/history/format/epochs.hh"
#include "store/history/format/redaction.hh"
#include "store/history/git/repository_files.hh"

namespace vxs::store::reader {

enum class Exposure : std::uint8_t {
  kNone,
  kPossible,    ///< The epoch holds a value whose path or complete text was not recorded.
  kUnreadable,  ///< It is damaged or adopted, so it cannot be checked.
  kCertain,     ///< It holds a matching value, or a part or a hash of one.
};

/// Safe to use while the daemon is writing. Not thread-safe.
class SecretScanner {
 public:
  SecretScanner(std::string repository, Redaction redaction)
      : files_(*env_, std::move(repository), false), redaction_(std::move(redaction)) {}

  /// Scans the epoch's published packs, except those that an earlier call has scanned. The result
  /// covers both. Error: kIo, if a failure is not evidence of damage.
  [[nodiscard]] Result<Exposure> scan(const Epoch& epoch);
  /// Fails with kIo if the repository has objects or index files that belong to no epoch, and which
  /// scan() therefore does not cover.
  [[nodiscard]] Result<void> check_no_stray_files();

 private:
  Result<void> scan_new_packs(const Epoch& epoch, Exposure& exposure);

  std::unique_ptr<Env> env_ = make_posix_env();
  RepositoryFiles files_;
  Redaction redaction_;
  std::map<EpochNumber, Exposure> results_;
  std::set<std::string> scanned_packs_;
  ObjectId clean_tree_;  // The last root tree that was found to hold no secret.
};

}  // namespace vxs::store::reader
