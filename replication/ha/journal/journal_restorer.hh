// Rebuilds a journal directory from its chunks in etcd.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "replication/etcd/etcd.hh"
#include "replication/ha/journal/journal_chunks.hh"
#include "store/base/result.hh"

namespace vxs::replication {

struct RestoreResult {
  std::uint64_t files = 0, bytes = 0;
  Seq seq = 0;  ///< sequence number of the last record or checkpoint; 0 if the journal is empty
  Extents extents{};  ///< all files in etcd, including skipped incomplete checkpoints
};

/// The caller sends the request from next() to etcd and passes the reply to add_page(), until that
/// returns true. Not thread-safe.
class JournalRestorer {
 public:
  /// `directory` is created, or emptied, when the first page arrives. `prefix` is the etcd key
  /// prefix of the journal. `env` must outlive this object.
  JournalRestorer(Env& env, std::string directory, std::string prefix);

  /// Returns the request for the next page. It reads the latest revision, which a compaction cannot
  /// remove, so the caller must ensure that the journal does not change.
  [[nodiscard]] ReadRequest next() const;
  /// Call this when a request has failed. Halves the page size, in case the cause was a timeout.
  void reduce_page_size() noexcept;
  /// Writes the chunks in `page` to disk. Returns true if this was the last page and all files are
  /// complete. Fails on an I/O error or if the keys do not form a valid journal; the directory is
  /// then unusable.
  [[nodiscard]] Result<bool> add_page(const Page& page);

  [[nodiscard]] const RestoreResult& result() const noexcept { return result_; }

 private:
  [[nodiscard]] Result<void> clear_directory();
  [[nodiscard]] Result<void> write_chunk(const KeyValue& chunk);
  [[nodiscard]] Result<void> open(const std::string& name);
  [[nodiscard]] Result<void> close();

  Env& env_;
  const std::string directory_, prefix_;
  std::string next_key_;
  std::int64_t page_bytes_, max_page_bytes_, key_limit_;
  std::string name_;               ///< the file being written
  std::unique_ptr<EnvFile> file_;  ///< null if the file is being skipped
  std::uint64_t end_offset_ = 0;
  RestoreResult result_;
};

}  // namespace vxs::replication
