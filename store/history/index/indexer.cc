#include "store/history/index/indexer.hh"

#include <algorithm>
#include <utility>

#include "store/history/format/commit_message.hh"
#include "store/history/format/epochs.hh"

namespace vxs::store {
namespace {

/// A part is full once its builder uses this much memory.
constexpr std::size_t kMaxPartBytes = 8U << 20U;
/// The cost of reading a part, expressed as the equivalent number of commits.
constexpr std::size_t kPartReadCost = 20;

std::string part_path(const ObjectId& newest) {
  return std::string(kIndexDirectory) + '/' + newest.hex();
}

bool is_full(const IndexBuilder& builder) noexcept {
  return builder.size() >= Indexer::kMaxPartCommits || builder.bytes() >= kMaxPartBytes;
}

ReadObject make_reader(ObjectStore& objects) {
  return [&objects](const ObjectId& id, ObjectType type, std::string& out) {
    return objects.read(id, type, out);
  };
}

}  // namespace

Indexer::Indexer(RepositoryFiles& files, ObjectStore& objects)
    : files_(files),
      objects_(objects),
      current_part_(make_reader(objects)),
      backfill_(make_reader(objects)) {}

tl::unexpected<HistoryError> Indexer::disable(HistoryError error) {
  disabled_ = true;
  queue_.clear();
  current_part_.clear();
  backfill_.clear();
  error.message = "cannot index commits, so queries will be slower: " + error.message;
  return tl::unexpected(std::move(error));
}

HistoryResult<void> Indexer::start_at(const ObjectId& head) {
  if (disabled_) return {};
  if (current_part_.size() > written_commit_count_) {
    if (const auto result = write_current(); !result) return disable(result.error());
  }
  current_part_.clear();
  current_parent_ = head;
  last_written_commit_ = {};
  written_commit_count_ = 0;
  schedule_scan();
  return {};
}

HistoryResult<void> Indexer::process_queue() {
  for (const ObjectId& id : queue_) {
    const auto read = objects_.read(id, ObjectType::kCommit, scratch_);
    if (!read) return disable(read.error());
    if (const auto added = current_part_.add(id, scratch_); !added) return disable(added.error());
  }
  queue_.clear();
  return {};
}

HistoryResult<void> Indexer::publish() {
  if (disabled_ || (current_part_.size() < written_commit_count_ + kMaxUnindexedCommits &&
                    !is_full(current_part_)))
    return {};
  if (const auto result = write_current(); !result) return disable(result.error());
  if (!is_full(current_part_)) return {};
  current_part_.clear();
  current_parent_ = std::exchange(last_written_commit_, {});
  written_commit_count_ = 0;
  return {};
}

HistoryResult<void> Indexer::write_current() {
  if (auto result = write(current_part_); !result) return result;
  const ObjectId previous = std::exchange(last_written_commit_, current_part_.newest().id);
  written_commit_count_ = current_part_.size();
  // The new file contains everything that the previous file did.
  return previous.is_null() ? HistoryResult<void>{} : remove(previous);
}

HistoryResult<void> Indexer::write(const IndexBuilder& builder) {
  const std::string directory = files_.path() + '/' + std::string(kIndexDirectory);
  if (!files_.env().exists(directory)) {
    const auto created = files_.env().make_directories(directory);
    if (!created) return io_failed(created.error());
  }
  const ObjectId newest = builder.newest().id;
  const std::string bytes = builder.encode();
  if (auto result = files_.replace_file(part_path(newest), bytes); !result) return result;
  Part& part = parts_[newest];
  bytes_ += bytes.size() - part.bytes;
  part = {builder.oldest().parent, bytes.size(), scan_id_};
  return {};
}

HistoryResult<void> Indexer::remove(const ObjectId& newest) {
  if (const auto it = parts_.find(newest); it != parts_.end()) {
    bytes_ -= it->second.bytes;
    parts_.erase(it);
  }
  return files_.remove(part_path(newest));
}

void Indexer::schedule_scan() noexcept {
  state_ = ScanState::kScheduled;
  chain_tips_.clear();
  cursor_ = {};
}

HistoryResult<bool> Indexer::step(std::size_t budget) {
  if (disabled_ || state_ == ScanState::kIdle) return false;
  const auto scan = [&]() -> HistoryResult<void> {
    if (state_ == ScanState::kScheduled) {
      if (auto result = start_scan(); !result) return result;
    }
    while (budget > 0 && state_ == ScanState::kRunning) {
      if (auto result = scan_next(budget); !result) return result;
    }
    return {};
  };
  if (const auto result = scan(); !result) return disable(result.error());
  return true;
}

HistoryResult<void> Indexer::start_scan() {
  if (auto result = write_backfill(); !result) return result;  // left over from an interrupted scan
  const auto epochs = files_.numbered_refs(std::string(kEpochRefPrefix));
  if (!epochs) return tl::unexpected(epochs.error());
  for (const Seq epoch : *epochs) {
    const auto end = files_.read_ref(epoch_ref(epoch));
    if (!end) return tl::unexpected(end.error());
    chain_tips_.push_back(*end);
  }
  chain_tips_.push_back(current_parent_);
  ++scan_id_;
  state_ = ScanState::kRunning;
  return {};
}

HistoryResult<void> Indexer::scan_next(std::size_t& budget) {
  if (cursor_.is_null()) {
    if (auto result = write_backfill(); !result) return result;
    if (chain_tips_.empty()) return finish_scan();
    cursor_ = chain_tips_.back();
    chain_tips_.pop_back();
    return {};
  }
  const auto part = find(cursor_, budget);
  if (!part) return tl::unexpected(part.error());
  if (*part == nullptr) {
    budget -= std::min<std::size_t>(budget, 1);
    return backfill_commit(cursor_);
  }
  const bool already_scanned = std::exchange((*part)->scan_id, scan_id_) == scan_id_;
  cursor_ = already_scanned ? ObjectId{} : (*part)->parent;
  return write_backfill();
}

HistoryResult<void> Indexer::backfill_commit(const ObjectId& id) {
  if (auto read = objects_.read(id, ObjectType::kCommit, scratch_); !read) return read;
  // `main` continues from this commit after an epoch ends, so readers expect a part to end here.
  if (number_trailer(scratch_, "Previous-Epoch") != 0) {
    if (auto result = write_backfill(); !result) return result;
  }
  const auto added = backfill_.add(id, scratch_);
  if (!added) return tl::unexpected(added.error());
  cursor_ = added->parent;
  return is_full(backfill_) ? write_backfill() : HistoryResult<void>{};
}

HistoryResult<void> Indexer::write_backfill() {
  if (backfill_.size() == 0) return {};
  auto result = write(backfill_);
  backfill_.clear();
  return result;
}

HistoryResult<void> Indexer::finish_scan() {
  state_ = ScanState::kIdle;
  const std::string directory = files_.path() + '/' + std::string(kIndexDirectory);
  if (!files_.env().exists(directory)) return {};
  const auto names = files_.env().list_directory(directory);
  if (!names) return io_failed(names.error());
  for (const std::string& name : *names) {
    const auto id = ObjectId::from_hex(name);
    const auto part = id ? parts_.find(*id) : parts_.end();
    if (part != parts_.end() && (part->second.scan_id == scan_id_ || *id == last_written_commit_))
      continue;
    if (id) {
      if (auto result = remove(*id); !result) return result;
    } else if (auto result = files_.remove(std::string(kIndexDirectory) + '/' + name); !result) {
      return result;
    }
  }
  return {};
}

HistoryResult<Indexer::Part*> Indexer::find(const ObjectId& newest, std::size_t& budget) {
  const auto it = parts_.find(newest);
  if (it != parts_.end()) return &it->second;
  const std::string file = files_.path() + '/' + part_path(newest);
  if (!files_.env().exists(file)) return nullptr;
  budget -= std::min(budget, kPartReadCost);
  auto bytes = files_.env().read_file(file);
  if (!bytes) return io_failed(bytes.error());
  const std::uint64_t size = bytes->size();
  const auto part = IndexPart::parse(*std::move(bytes));
  if (!part || !part->verify_ids() || part->id(0) != newest) {
    if (auto result = remove(newest); !result) return tl::unexpected(result.error());
    return nullptr;
  }
  bytes_ += size;
  return &(parts_[newest] = {part->parent(), size, 0});
}

}  // namespace vxs::store
