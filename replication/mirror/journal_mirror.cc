#include "replication/mirror/journal_mirror.hh"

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
/// This fraction of the budget is reserved for skips.
constexpr std::uint64_t kSkipShareDivisor = 4;

/// Returns the name of the oldest segment that recovery from the checkpoint at `seq` may read, or
/// "" if the sorted `files` include no segment.
std::string first_segment_after(const std::vector<std::pair<std::string, JournalFile>>& files,
                                Seq seq) {
  std::string first;
  for (const auto& [name, file] : files) {
    if (!store::parse_segment_name(name) || file.bytes == 0) continue;
    if (first.empty() || file.opening.continues_from <= seq) first = name;
  }
  return first;
}

}  // namespace

JournalMirror::JournalMirror(Env& env, std::string directory, std::string prefix,
                             MirrorBudget* budget)
    : env_(env),
      directory_(std::move(directory)),
      prefix_(std::move(prefix)),
      budget_(budget == nullptr ? nullptr : &budget->journal) {}

Result<void> JournalMirror::resume_from(const std::vector<KeyValue>& keys) {
  for (const KeyValue& key : keys) {
    const auto chunk = parse_chunk_name(std::string_view(key.key).substr(prefix_.size()));
    if (!chunk)
      return damaged(
          fmt::format("invalid etcd key {}: expected a journal chunk (FILE/OFFSET)", key.key));
    // The listing has no values, so the length of a segment's last chunk is unknown. Setting `end`
    // to the start of that chunk makes next() upload it again.
    const auto [remote, inserted] = confirmed_.try_emplace(
        chunk->file, RemoteFile{.begin = chunk->offset, .end = chunk->offset});
    if (!inserted)
      remote->second.cost += chunk_cost(chunk->file, chunk->offset - remote->second.end);
    if (inserted && store::parse_checkpoint_name(chunk->file))
      remote->second.cost = chunk_cost(chunk->file, kMaxChunkBytes);  // for the last chunk
    remote->second.end = chunk->offset;
  }
  return {};
}

void JournalMirror::resume_from(const Extents& restored) {
  for (const auto& [name, extent] : restored) {
    confirmed_[name] = {.begin = extent.begin, .end = extent.end, .records = extent.records};
  }
}

Result<Batch> JournalMirror::next() {
  BatchBuilder builder{.batch = {}, .remote_after = confirmed_, .record_budget = kMaxRecordBytes};
  auto files = VXS_TRY(open_files(builder));
  VXS_TRY(budget_ == nullptr ? add_all_files(builder, files) : add_within_budget(builder, files));
  pending_cost_ = builder.batch.empty() ? 0 : kTransactionCost;
  for (const Transaction::Put& put : builder.batch.puts)
    pending_cost_ += put_cost(put.key.size() + put.value.size());
  builder.batch.seq = recoverable_seq(builder.remote_after);
  pending_ = std::move(builder.remote_after);
  builder.batch.is_complete = pending_complete_ = builder.complete;
  return std::move(builder.batch);
}

void JournalMirror::confirm() {
  confirmed_ = pending_;
  complete_ = pending_complete_;
  if (budget_ != nullptr) budget_->charge(std::exchange(pending_cost_, 0), stored_cost(confirmed_));
}

Result<void> JournalMirror::add_all_files(BatchBuilder& builder, Files& files) const {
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

Result<void> JournalMirror::add_within_budget(BatchBuilder& builder, Files& files) {
  if (skip_) {
    const bool is_skipping = VXS_TRY(continue_skip(builder));
    if (is_skipping) return {};
  }
  drop_skipped_files(files);
  std::uint64_t backlog = 0;
  Files::value_type* newest = nullptr;  // the newest checkpoint
  for (auto& entry : files) {
    auto& [name, file] = entry;
    if (file.bytes == 0) continue;
    backlog += missing_cost(name, file);
    const auto remote = builder.remote_after.find(name);
    if (store::parse_checkpoint_name(name)) {
      newest = &entry;
    } else if (remote != builder.remote_after.end() && remote->second.identity == 0) {
      // After resume_from(), the records in etcd are not known yet.
      remote->second.opening = file.opening;
      VXS_TRY(remote->second.records.advance(*file.file, std::min(remote->second.end, file.bytes)));
    }
  }
  const Seq newest_seq =
      newest == nullptr ? 0 : store::parse_checkpoint_name(newest->first).value_or(0);
  const bool can_skip = newest != nullptr && newest_seq > skipped_to_;
  const std::uint64_t skip_cost = can_skip ? missing_cost(newest->first, newest->second) : 0;
  const std::uint64_t skip_share = budget_->limit() / kSkipShareDivisor;
  const bool fits = backlog == 0 || backlog + skip_share <= budget_->available();
  const Seq seq = recoverable_seq(builder.remote_after);
  const auto oldest =
      std::ranges::find(files, first_segment_after(files, 0), &Files::value_type::first);
  const bool has_gap = can_skip && seq > 0 && oldest != files.end() &&
                       !oldest->second.opening.starts_empty &&
                       oldest->second.opening.continues_from > seq;
  if (fits && !has_gap) return add_all_files(builder, files);
  if (!fits) budget_->record_throttling();
  if (can_skip && skip_cost <= budget_->available() && (fits || budget_->now() >= next_skip_)) {
    // Spread the skips over time, so that their share lasts until etcd releases it again.
    const double fraction =
        std::min(static_cast<double>(skip_cost) / static_cast<double>(skip_share), 1.0);
    next_skip_ = budget_->now() +
                 std::chrono::duration_cast<ByteBudget::Time>(kSupersededLifetime * fraction);
    std::string first_segment = first_segment_after(files, newest_seq);
    skip_ = Skip{newest_seq, std::move(newest->second), std::move(first_segment)};
    const bool is_skipping = VXS_TRY(continue_skip(builder));
    if (is_skipping) return {};
  }
  builder.complete = false;
  builder.batch.is_postponed = true;
  return {};
}

/// Removes the files that the last skip has made unnecessary from `files`.
void JournalMirror::drop_skipped_files(Files& files) {
  const auto is_skipped_checkpoint = [this](const auto& file) {
    return store::parse_checkpoint_name(file.first).value_or(skipped_to_) < skipped_to_;
  };
  const bool has_later_checkpoint = std::ranges::any_of(files, [&](const auto& file) {
    return store::parse_checkpoint_name(file.first) && !is_skipped_checkpoint(file);
  });
  if (!has_later_checkpoint) skipped_to_ = 0;  // the journal has been replaced
  if (skipped_to_ == 0) return;
  const std::string first_segment = first_segment_after(files, skipped_to_);
  std::erase_if(files, [&](const auto& file) {
    return is_skipped_checkpoint(file) ||
           (store::parse_segment_name(file.first) && file.first < first_segment);
  });
}

/// Adds the next chunk of the checkpoint or, once etcd has all of it, deletes the older files.
/// Returns false, and ends the skip, if nothing is left to do.
Result<bool> JournalMirror::continue_skip(BatchBuilder& builder) {
  if (!skip_) return false;
  Skip& skip = *skip_;
  const std::string checkpoint = store::checkpoint_name(skip.seq);
  bool can_add_chunk = true;
  VXS_TRY(add_checkpoint(builder, checkpoint, skip.checkpoint, can_add_chunk));
  if (builder.batch.empty()) {
    for (const auto& [name, remote] : confirmed_) {
      if (name >= (store::parse_segment_name(name) ? skip.first_segment : checkpoint)) continue;
      if (builder.batch.deleted_prefixes.size() == kMaxDeletes) break;
      builder.batch.deleted_prefixes.push_back(prefix_ + name + "/");
      builder.remote_after.erase(name);
    }
  }
  if (!builder.batch.empty()) {
    builder.complete = false;
    return true;
  }
  skipped_to_ = skip.seq;
  skip_.reset();
  return false;
}

/// Returns an upper estimate of the cost of uploading the part of a file that etcd lacks.
std::uint64_t JournalMirror::missing_cost(const std::string& name, const JournalFile& file) const {
  std::uint64_t bytes = file.bytes;
  if (const auto found = confirmed_.find(name); found != confirmed_.end()) {
    const RemoteFile& remote = found->second;
    const bool is_same = remote.identity == file.identity;
    if (store::parse_checkpoint_name(name)) {
      if (is_same || remote.begin == 0) bytes = remote.begin;
    } else if (is_same || remote.identity == 0) {
      bytes -= std::min(remote.end, bytes);
    }
  }
  const std::uint64_t remainder = bytes % kMaxChunkBytes;
  return bytes / kMaxChunkBytes * (chunk_cost(name, kMaxChunkBytes) + kTransactionCost) +
         (remainder == 0 ? 0 : chunk_cost(name, remainder) + kTransactionCost);
}

std::uint64_t JournalMirror::chunk_cost(const std::string& name, std::uint64_t bytes) const {
  return put_cost(prefix_.size() + format_chunk_name({name, 0}).size() + bytes);
}

std::uint64_t JournalMirror::stored_cost(const RemoteFiles& remote_files) {
  std::uint64_t cost = 0;
  for (const auto& [name, remote] : remote_files) cost += remote.cost;
  return cost;
}

/// Returns the journal files sorted by name. They are opened newest first: a segment stops growing
/// once its successor exists, so this order cannot miss a record between two segments.
Result<JournalMirror::Files> JournalMirror::open_files(BatchBuilder& builder) const {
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

void JournalMirror::remove_deleted_files(BatchBuilder& builder, const Files& files) const {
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
Seq JournalMirror::recoverable_seq(const RemoteFiles& remote_files) {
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
bool JournalMirror::remove_if_replaced(BatchBuilder& builder, const std::string& name,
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

Result<void> JournalMirror::add_records(BatchBuilder& builder, const std::string& name,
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

Result<void> JournalMirror::add_checkpoint(BatchBuilder& builder, const std::string& name,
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

Result<void> JournalMirror::add_chunk(BatchBuilder& builder, const std::string& name,
                                      JournalFile& file, std::uint64_t from,
                                      std::uint64_t to) const {
  Transaction::Put put{prefix_ + format_chunk_name({name, from}), {}};
  VXS_TRY(file.file->read_at(from, to - from, put.value));
  if (put.value.size() != to - from) {
    return os_error("read", directory_ + "/" + name, EIO);
  }
  builder.remote_after[name].cost += put_cost(put.key.size() + put.value.size());
  builder.batch.puts.push_back(std::move(put));
  return {};
}

}  // namespace vxs::replication
