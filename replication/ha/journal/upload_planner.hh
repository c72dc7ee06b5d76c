// Plans the upload of a journal. UploadPlanner compares the local files with the chunks that
// etcd already holds and computes the changes for the next transaction. It does no network I/O.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/etcd/etcd.hh"
#include "replication/ha/journal/journal_chunks.hh"
#include "replication/pool/actions.hh"
#include "store/base/result.hh"

namespace vxs::replication {

/// Orders the uploads so that etcd holds a recoverable journal after every transaction:
/// - Records are uploaded before checkpoints, because replies may be waiting for them.
/// - A checkpoint is uploaded from its last chunk to its first, so it is complete exactly when the
///   chunk at offset 0 exists.
/// - A file that was deleted locally is deleted from etcd only after all remaining files have been
///   uploaded.
///
/// Not thread-safe.
class UploadPlanner {
 public:
  /// `prefix` is the etcd key prefix of the journal, including the trailing slash. `env` must
  /// outlive this object.
  UploadPlanner(Env& env, std::string directory, std::string prefix);

  /// Resumes from the chunks that an earlier UploadPlanner uploaded from the same directory. Call
  /// this before the first next(). Fails if a key is not a valid chunk name.
  [[nodiscard]] Result<void> resume_from(const std::vector<KeyValue>& keys);
  /// Resumes from the chunks that the directory has just been restored from.
  void resume_from(const Extents& restored);

  /// Returns the next batch, with at most 256 KiB of records and 64 KiB of checkpoint data. The
  /// batch is empty if etcd is up to date. Until confirm() is called, later batches repeat these
  /// changes.
  [[nodiscard]] Result<Batch> next();
  /// Records that the batch from the last next() has been committed.
  void confirm() { confirmed_ = pending_; }

 private:
  /// The part of a file that is stored in etcd: the byte range [begin, end).
  struct RemoteFile {
    std::uint32_t identity = 0;  ///< JournalFile::identity, or 0 if unknown
    std::uint64_t begin = 0, end = 0;
    store::SegmentOpening opening{};
    RecordCursor records{};
  };
  using RemoteFiles = std::map<std::string, RemoteFile>;
  /// The state of a batch under construction.
  struct BatchBuilder {
    Batch batch;
    RemoteFiles remote_after;
    std::uint64_t record_budget = 0;  ///< remaining space for records, in bytes
    bool complete = true;
  };
  using Files = std::vector<std::pair<std::string, JournalFile>>;

  [[nodiscard]] Result<void> add_all_files(BatchBuilder& builder, Files& files) const;
  [[nodiscard]] Result<Files> open_files(BatchBuilder& builder) const;
  [[nodiscard]] Result<void> add_records(BatchBuilder& builder, const std::string& name,
                                         JournalFile& file) const;
  [[nodiscard]] Result<void> add_checkpoint(BatchBuilder& builder, const std::string& name,
                                            JournalFile& file, bool& can_add_chunk) const;
  void remove_deleted_files(BatchBuilder& builder, const Files& files) const;
  [[nodiscard]] bool remove_if_replaced(BatchBuilder& builder, const std::string& name,
                                        const JournalFile& file) const;
  [[nodiscard]] Result<void> add_chunk(BatchBuilder& builder, const std::string& name,
                                       JournalFile& file, std::uint64_t from,
                                       std::uint64_t to) const;
  [[nodiscard]] static Seq recoverable_seq(const RemoteFiles& remote_files);

  Env& env_;
  const std::string directory_, prefix_;
  RemoteFiles confirmed_;  ///< the current contents of etcd
  RemoteFiles pending_;    ///< the contents once the last batch is committed
};

}  // namespace vxs::replication
