// Writes the output of ingestion to a new repository.
#pragma once

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "store/base/env.hh"
#include "store/base/keep_free.hh"
#include "tools/vxs/ingest/ingest.hh"
#include "tools/vxs/report_file/temporary_history.hh"

namespace vxs::store {
class HistoryWriter;
}

namespace vxs::tools {

/// Removes the repository again unless finish() succeeds, even if this process is killed.
class NewHistory final : public ingest::HistorySink {
 public:
  /// With `may_number`, an existing "a.git" is avoided by using "a-2.git", and so on.
  NewHistory(std::string path, bool may_number, std::vector<std::string> redaction_rules);
  NewHistory(const NewHistory&) = delete;
  NewHistory& operator=(const NewHistory&) = delete;
  ~NewHistory() override;

  [[nodiscard]] const std::string& path() const noexcept { return path_; }

  /// Applies a history quota to each guest, and makes writes fail with ENOSPC once half of the free
  /// space in `directory` is used. Call it before open().
  void limit_size(const std::string& directory);
  /// The guests that exceeded that quota. Valid after finish().
  [[nodiscard]] const std::set<DomId>& over_quota() const noexcept { return over_quota_; }

  Result<void> open(const ingest::Snapshot& snapshot) override;
  Result<void> add_gap(Seq seq, std::int64_t time_us, std::string_view reason) override;
  Result<void> add(const store::Record& record) override;
  Result<void> add_reset(const store::StartRecord& start) override;
  Result<void> finish();

 private:
  Result<std::string> create_directory();
  Result<void> publish_if_full();

  std::string path_;
  bool may_number_;
  std::vector<std::string> redaction_rules_;
  std::unique_ptr<TemporaryHistory> unfinished_;
  std::uint64_t guest_quota_bytes_ = 0;
  std::set<DomId> over_quota_;
  std::unique_ptr<Env> env_ = make_posix_env();
  std::unique_ptr<KeepFreeEnv> limited_env_;
  std::unique_ptr<store::HistoryWriter> writer_;
};

/// Reads the configuration in `file`, or the default one if that is empty. Unlike a query, this
/// rejects invalid files, because a skipped rule would expose secrets. Errors: kRejected.
[[nodiscard]] Result<std::vector<std::string>> read_redaction_rules(const std::string& file);

/// Returns options with the current time and the local time zone.
[[nodiscard]] ingest::IngestOptions local_ingest_options();

}  // namespace vxs::tools
