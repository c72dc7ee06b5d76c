#include "replication/ha/journal/upload_planner.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <functional>
#include <utility>

#include "store/base/result.hh"
#include "store/journal/format/segment_format.hh"

namespace vxs::replication {
namespace {

/// Maximum size of the records in one transaction. etcd takes 100 ms to commit 1 MiB, and no reply
/// can be released during that time.
constexpr std::uint64_t kMaxRecordBytes = 4 * kMaxChunkBytes;
/// Limits on the puts and deletes in one batch. Together they stay below etcd's limit of 128
/// operations per transaction.
constexpr std::size_t kMaxChunks = 60, kMaxDeletes = 60;

}  // namespace

UploadPlanner::UploadPlanner(Env& env, std::string directory, std::string prefix)
    : env_(env), directory_(std::move(directory)), prefix_(std::move(prefix)) {}

Result<void> UploadPlanner::resume_from(const std::vector<KeyValue>& keys) {
  for (const KeyValue& key : keys) {
    const auto chunk = parse_chunk_name(std::string_view(key.key).substr(prefix_.size()));
    if (!chunk)
      return damaged(
          fmt::format("invalid etcd key {}: expected a journal chunk (FILE/OFFSET)", key.key));
    // The listing has no values, so the length of a segment's last chunk is unknown. Setting `end`
    // to the start of that chunk makes next() upload it again.
    confirmed_.try_emplace(chunk->file, RemoteFile{.begin = chunk->offset}).first->second.end =
        chunk->offset;
  }
  return {};
}

void UploadPlanner::resume_from(const Extents& restored) {
  for (const auto& [name, extent] : restored) {
    confirmed_[name] = {.begin = extent.begin, .end = extent.end, .records = extent.records};
  }
}

Result<Batch> UploadPlanner::next() {
  BatchBuilder builder{.batch = {}, .remote_after = confirmed_, .record_budget = kMaxRecordBytes};
  auto files = VXS_TRY(open_files(builder));
  VXS_TRY(add_all_files(builder, files));
  builder.batch.seq = recoverable_seq(builder.remote_after);
  pending_ = std::move(builder.remote_after);
  builder.batch.is_complete = builder.complete;
  return std::move(builder.batch);
}

Result<void> UploadPlanner::add_all_files(BatchBuilder& builder, Files& files) const {
  for (auto& [name, file] : files) {
    if (!store::parse_segment_name(name)) continue;
    VXS_TRY(add_records(builder, name, file));
  }
  builder.batch.has_all_records = builder.record_budget > 0;
  bool can_add_chunk = true;
  for (auto& [name, file] : files) {
    if (!store::parse_checkpoint_name(name)) continue;
    VXS_TRY(add_checkpoint(builder, name, file, can_add_chunk));
  }
  if (builder.complete) remove_deleted_files(builder, files);
  return {};
}

/// Returns the journal files sorted by name. They are opened newest first: a segment stops growing
/// once its successor exists, so this order cannot miss a record between two segments.
Result<UploadPlanner::Files> UploadPlanner::open_files(BatchBuilder& builder) const {
  auto names = VXS_TRY(env_.list_directory(directory_));
  std::sort(names.begin(), names.end(), std::greater<>());  // the numbers are zero-padded
  Files files;
  for (const std::string& name : names) {
    if (!store::parse_segment_name(name) && !store::parse_checkpoint_name(name)) continue;
    auto file = open_journal_file(env_, directory_, name);
    if (file) {
      files.emplace_back(name, *std::move(file));
    } else if (file.error().code == ENOENT) {
      builder.complete = false;  // deleted since the listing; the next call lists again
    } else {
      return tl::unexpected(file.error());
    }
  }
  std::reverse(files.begin(), files.end());
  return files;
}

void UploadPlanner::remove_deleted_files(BatchBuilder& builder, const Files& files) const {
  for (const auto& [name, remote] : confirmed_) {
    const auto has_same_name = [&name = name](const auto& file) { return file.first == name; };
    if (std::any_of(files.begin(), files.end(), has_same_name)) continue;
    if (builder.batch.deleted_prefixes.size() == kMaxDeletes) break;
    builder.batch.deleted_prefixes.push_back(prefix_ + name + "/");
    builder.remote_after.erase(name);
  }
}

/// Returns the last sequence number that recovery would reach from these files. Recovery starts at
/// the newest complete checkpoint, or at a segment that starts from an empty store, and stops at
/// the first gap.
Seq UploadPlanner::recoverable_seq(const RemoteFiles& remote_files) {
  Seq seq = 0;
  for (const auto& [name, remote] : remote_files) {  // checkpoint names sort before segment names
    if (const auto checkpoint_seq = store::parse_checkpoint_name(name)) {
      if (remote.begin == 0) seq = std::max(seq, *checkpoint_seq);
    } else if (remote.records.seq > seq &&
               (remote.opening.starts_empty || remote.opening.continues_from <= seq)) {
      seq = remote.records.seq;
    }
  }
  return seq;
}

/// If the file has been replaced by another one with the same name, schedules the deletion of its
/// chunks and returns true. The new file is uploaded in a later batch, because etcd rejects a
/// transaction that both deletes and puts a key.
///
/// A complete checkpoint is never deleted here. The daemon may rewrite it under the same name, but
/// the state at a given sequence number is always the same.
bool UploadPlanner::remove_if_replaced(BatchBuilder& builder, const std::string& name,
                                       const JournalFile& file) const {
  const auto remote = builder.remote_after.find(name);
  if (remote == builder.remote_after.end() || remote->second.identity == file.identity)
    return false;
  const bool is_identity_unknown = remote->second.identity == 0;
  if (remote->second.begin == 0 && (is_identity_unknown || store::parse_checkpoint_name(name)))
    return false;
  builder.batch.deleted_prefixes.push_back(prefix_ + name + "/");
  builder.remote_after.erase(remote);
  builder.complete = false;
  builder.record_budget = 0;  // later segments must wait for this one
  return true;
}

Result<void> UploadPlanner::add_records(BatchBuilder& builder, const std::string& name,
                                        JournalFile& file) const {
  if (remove_if_replaced(builder, name, file) || file.bytes == 0) return {};
  RemoteFile& remote = builder.remote_after[name];
  remote.identity = file.identity;
  remote.opening = file.opening;
  while (remote.end < file.bytes && builder.batch.puts.size() < kMaxChunks) {
    // Never shorten a chunk to fit the budget: etcd may already hold a longer chunk at this offset,
    // which the put would truncate.
    const std::uint64_t size = std::min(file.bytes - remote.end, kMaxChunkBytes);
    if (size > builder.record_budget) break;
    VXS_TRY(add_chunk(builder, name, file, remote.end, remote.end + size));
    remote.end += size;
    builder.record_budget -= size;
  }
  if (remote.end < file.bytes) {
    builder.complete = false;
    builder.record_budget = 0;  // later segments must wait for this one
  }
  return remote.records.advance(*file.file, std::min(remote.end, file.bytes));
}

Result<void> UploadPlanner::add_checkpoint(BatchBuilder& builder, const std::string& name,
                                           JournalFile& file, bool& can_add_chunk) const {
  if (remove_if_replaced(builder, name, file) || file.bytes == 0) return {};
  const auto [found, inserted] =
      builder.remote_after.try_emplace(name, RemoteFile{file.identity, file.bytes, file.bytes});
  RemoteFile& remote = found->second;
  if (remote.begin > 0 && can_add_chunk) {
    can_add_chunk = false;
    const std::uint64_t from = (remote.begin - 1) / kMaxChunkBytes * kMaxChunkBytes;
    VXS_TRY(add_chunk(builder, name, file, from, remote.begin));
    remote.begin = from;
  }
  if (remote.begin > 0) builder.complete = false;
  return {};
}

Result<void> UploadPlanner::add_chunk(BatchBuilder& builder, const std::string& name,
                                      JournalFile& file, std::uint64_t from,
                                      std::uint64_t to) const {
  Transaction::Put put{prefix_ + format_chunk_name({name, from}), {}};
  VXS_TRY(file.file->read_at(from, to - from, put.value));
  if (put.value.size() != to - from) {
    return os_error("read", directory_ + "/" + name, EIO);
  }
  builder.batch.puts.push_back(std::move(put));
  return {};
}

}  // namespace vxs::replication
