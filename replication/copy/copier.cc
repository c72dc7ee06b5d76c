#include "replication/copy/copier.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <functional>
#include <utility>

#include "store/journal/format.hh"

namespace vxs::replication {
namespace {

/// Maximum size of the records in one transaction. etcd takes 100 ms to commit 1 MiB, and no reply
/// can be released during that time.
constexpr std::uint64_t kRecordBytes = 4 * kPieceBytes;
/// etcd accepts at most 128 operations per transaction.
constexpr std::size_t kMostPieces = 60, kMostRemovals = 60;

}  // namespace

Copier::Copier(store::Env& env, std::string directory, std::string prefix)
    : env_(env), directory_(std::move(directory)), prefix_(std::move(prefix)) {}

tl::expected<void, std::string> Copier::adopt(const std::vector<KeyValue>& keys) {
  for (const KeyValue& key : keys) {
    const auto piece = parse_piece_name(std::string_view(key.key).substr(prefix_.size()));
    if (!piece)
      return tl::unexpected(
          fmt::format("invalid etcd key {}: expected a journal chunk (FILE/OFFSET)", key.key));
    // The listing has no values, so the length of a segment's last chunk is unknown. Setting `end`
    // to the start of that chunk makes next() upload it again.
    const auto [copy, is_new] =
        copied_.try_emplace(piece->file, Copy{.begin = piece->offset, .end = piece->offset});
    copy->second.end = piece->offset;
  }
  return {};
}

void Copier::adopt(const Extents& restored) {
  for (const auto& [name, extent] : restored) {
    copied_[name] = {.begin = extent.begin, .end = extent.end, .records = extent.records};
  }
}

store::IoResult<Batch> Copier::next() {
  Step step{.batch = {}, .after = copied_, .room = kRecordBytes};
  auto files = open_files(step);
  if (!files) return tl::unexpected(files.error());
  for (auto& [name, file] : *files) {
    if (!store::parse_segment_name(name)) continue;
    if (const auto added = add_records(step, name, file); !added) {
      return tl::unexpected(added.error());
    }
  }
  step.batch.has_all_records = step.room > 0;
  bool has_room = true;
  for (auto& [name, file] : *files) {
    if (!store::parse_checkpoint_name(name)) continue;
    if (const auto added = add_checkpoint(step, name, file, has_room); !added) {
      return tl::unexpected(added.error());
    }
  }
  if (step.complete) remove_gone(step, *files);
  step.batch.seq = reached(step.after);
  waiting_ = std::move(step.after);
  step.batch.is_complete = waiting_complete_ = step.complete;
  return std::move(step.batch);
}

void Copier::confirm() {
  copied_ = waiting_;
  complete_ = waiting_complete_;
}

/// Returns the journal files sorted by name. They are opened newest first: a segment stops growing
/// once its successor exists, so this order cannot miss a record between two segments.
store::IoResult<Copier::Files> Copier::open_files(Step& step) const {
  auto names = env_.list_directory(directory_);
  if (!names) return tl::unexpected(names.error());
  std::sort(names->begin(), names->end(), std::greater<>());  // the numbers are zero-padded
  Files files;
  for (const std::string& name : *names) {
    if (!store::parse_segment_name(name) && !store::parse_checkpoint_name(name)) continue;
    auto file = open_journal_file(env_, directory_, name);
    if (file) {
      files.emplace_back(name, *std::move(file));
    } else if (file.error().code == ENOENT) {
      step.complete = false;  // deleted since the listing; the next call lists again
    } else {
      return tl::unexpected(file.error());
    }
  }
  std::reverse(files.begin(), files.end());
  return files;
}

void Copier::remove_gone(Step& step, const Files& files) const {
  for (const auto& [name, copy] : copied_) {
    const auto is_it = [&name = name](const auto& file) { return file.first == name; };
    if (std::any_of(files.begin(), files.end(), is_it)) continue;
    if (step.batch.removed.size() == kMostRemovals) break;
    step.batch.removed.push_back(prefix_ + name + "/");
    step.after.erase(name);
  }
}

/// Returns the last sequence number that recovery would reach from these files. Recovery starts at
/// the newest complete checkpoint, or at a segment that starts from an empty store, and stops at
/// the first gap.
Seq Copier::reached(const Copies& copies) {
  Seq seq = 0;
  for (const auto& [name, copy] : copies) {  // checkpoint names sort before segment names
    if (const auto covered = store::parse_checkpoint_name(name)) {
      if (copy.begin == 0) seq = std::max(seq, *covered);
    } else if (copy.records.seq > seq &&
               (copy.opening.begins_empty || copy.opening.continues_from <= seq)) {
      seq = copy.records.seq;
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
bool Copier::is_replaced(Step& step, const std::string& name, const JournalFile& file) const {
  const auto copy = step.after.find(name);
  if (copy == step.after.end() || copy->second.identity == file.identity) return false;
  const bool is_unknown = copy->second.identity == 0;
  if (copy->second.begin == 0 && (is_unknown || store::parse_checkpoint_name(name))) return false;
  step.batch.removed.push_back(prefix_ + name + "/");
  step.after.erase(copy);
  step.complete = false;
  step.room = 0;  // later segments must wait for this one
  return true;
}

store::IoResult<void> Copier::add_records(Step& step, const std::string& name,
                                          JournalFile& file) const {
  if (is_replaced(step, name, file) || file.bytes == 0) return {};
  Copy& copy = step.after[name];
  copy.identity = file.identity;
  copy.opening = file.opening;
  while (copy.end < file.bytes && step.batch.puts.size() < kMostPieces) {
    // Never shorten a chunk to fit the budget: etcd may already hold a longer chunk at this offset,
    // which the put would truncate.
    const std::uint64_t size = std::min(file.bytes - copy.end, kPieceBytes);
    if (size > step.room) break;
    if (auto added = add_piece(step, name, file, copy.end, copy.end + size); !added) {
      return added;
    }
    copy.end += size;
    step.room -= size;
  }
  if (copy.end < file.bytes) {
    step.complete = false;
    step.room = 0;  // later segments must wait for this one
  }
  return copy.records.advance(*file.file, std::min(copy.end, file.bytes));
}

store::IoResult<void> Copier::add_checkpoint(Step& step, const std::string& name, JournalFile& file,
                                             bool& has_room) const {
  if (is_replaced(step, name, file) || file.bytes == 0) return {};
  const auto [found, is_new] =
      step.after.try_emplace(name, Copy{file.identity, file.bytes, file.bytes});
  Copy& copy = found->second;
  if (copy.begin > 0 && has_room) {
    has_room = false;
    const std::uint64_t from = (copy.begin - 1) / kPieceBytes * kPieceBytes;
    if (auto added = add_piece(step, name, file, from, copy.begin); !added) return added;
    copy.begin = from;
  }
  if (copy.begin > 0) step.complete = false;
  return {};
}

store::IoResult<void> Copier::add_piece(Step& step, const std::string& name, JournalFile& file,
                                        std::uint64_t from, std::uint64_t to) const {
  Transaction::Put put{prefix_ + to_text({name, from}), {}};
  if (auto read = file.file->read_at(from, to - from, put.value); !read) return read;
  if (put.value.size() != to - from) {
    return tl::unexpected(store::make_io_error(EIO, "read", directory_ + "/" + name));
  }
  step.batch.puts.push_back(std::move(put));
  return {};
}

}  // namespace vxs::replication
