#include "store/history/index/indexer.hh"

#include <algorithm>
#include <utility>

#include "store/base/result.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/epochs.hh"

namespace vxs::store {
namespace {

/// A part is full once its builder uses this much memory.
constexpr std::size_t kMaxPartBytes = 1U << 20U;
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

tl::unexpected<Error> Indexer::disable(Error error) {
  disabled_ = true;
  queue_.clear();
  current_part_.clear();
  backfill_.clear();
  error.message = "cannot index commits, so queries will be slower: " + error.message;
  return tl::unexpected(std::move(error));
}

Result<void> Indexer::start_at(const ObjectId& head) {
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

Result<void> Indexer::process_queue() {
  for (const ObjectId& id : queue_) {
    const auto read = objects_.read(id, ObjectType::kCommit, scratch_);
    if (!read) return disable(read.error());
    if (const auto added = current_part_.add(id, scratch_); !added) return disable(added.error());
  }
  queue_.clear();
  return {};
}

Result<void> Indexer::publish() {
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

Result<void> Indexer::write_current() {
  current_part_.sort_keys();
  VXS_TRY(write(current_part_));
  const ObjectId previous = std::exchange(last_written_commit_, current_part_.newest().id);
  written_commit_count_ = current_part_.size();
  // The new file contains everything that the previous file did.
  return previous.is_null() ? Result<void>{} : remove(previous);
}

Result<void> Indexer::write(const IndexBuilder& builder) {
  const std::string directory = files_.path() + '/' + std::string(kIndexDirectory);
  if (!files_.env().exists(directory)) {
    VXS_TRY(files_.env().make_directories(directory));
  }
  const ObjectId newest = builder.newest().id;
  const std::string bytes = builder.encode();
  VXS_TRY(files_.replace_file(part_path(newest), bytes));
  Part& part = parts_[newest];
  bytes_ += bytes.size() - part.bytes;
  part = {builder.oldest().parent, bytes.size(), scan_id_};
  return {};
}

Result<void> Indexer::remove(const ObjectId& newest) {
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

Result<bool> Indexer::step(std::size_t budget) {
  if (disabled_ || state_ == ScanState::kIdle) return false;
  const auto scan = [&]() -> Result<void> {
    if (state_ == ScanState::kScheduled) {
      VXS_TRY(start_scan());
    }
    while (budget > 0 && state_ == ScanState::kRunning) {
      VXS_TRY(scan_next(budget));
    }
    return {};
  };
  if (const auto result = scan(); !result) return disable(result.error());
  return true;
}

Result<void> Indexer::start_scan() {
  VXS_TRY(write_backfill());  // left over from an interrupted scan
  const auto epochs = VXS_TRY(files_.numbered_refs(std::string(kEpochRefPrefix)));
  for (const Seq epoch : epochs) {
    const auto end = VXS_TRY(files_.read_ref(epoch_ref(epoch)));
    chain_tips_.push_back(end);
  }
  chain_tips_.push_back(current_parent_);
  ++scan_id_;
  state_ = ScanState::kRunning;
  return {};
}

Result<void> Indexer::scan_next(std::size_t& budget) {
  if (cursor_.is_null()) {
    VXS_TRY(write_backfill());
    if (chain_tips_.empty()) return finish_scan();
    cursor_ = chain_tips_.back();
    chain_tips_.pop_back();
    return {};
  }
  const auto part = VXS_TRY(find(cursor_, budget));
  if (part == nullptr) {
    budget -= std::min<std::size_t>(budget, 1);
    return backfill_commit(cursor_);
  }
  const bool already_scanned = std::exchange(part->scan_id, scan_id_) == scan_id_;
  cursor_ = already_scanned ? ObjectId{} : part->parent;
  return write_backfill();
}

Result<void> Indexer::backfill_commit(const ObjectId& id) {
  VXS_TRY(objects_.read(id, ObjectType::kCommit, scratch_));
  // `main` continues from this commit after an epoch ends, so readers expect a part to end here.
  if (previous_epoch_trailer(scratch_) != 0) {
    VXS_TRY(write_backfill());
  }
  const auto added = VXS_TRY(backfill_.add(id, scratch_));
  cursor_ = added.parent;
  return is_full(backfill_) ? write_backfill() : Result<void>{};
}

Result<void> Indexer::write_backfill() {
  if (backfill_.size() == 0) return {};
  auto result = write(backfill_);
  backfill_.clear();
  return result;
}

Result<void> Indexer::finish_scan() {
  state_ = ScanState::kIdle;
  const std::string directory = files_.path() + '/' + std::string(kIndexDirectory);
  if (!files_.env().exists(directory)) return {};
  const auto names = VXS_TRY(files_.env().list_directory(directory));
  for (const std::string& name : names) {
    const auto id = ObjectId::from_hex(name);
    const auto part = id ? parts_.find(*id) : parts_.end();
    if (part != parts_.end() && (part->second.scan_id == scan_id_ || *id == last_written_commit_))
      continue;
    if (id) {
      VXS_TRY(remove(*id));
    } else if (auto result = files_.remove(std::string(kIndexDirectory) + '/' + name); !result) {
      return result;
    }
  }
  return {};
}

Result<Indexer::Part*> Indexer::find(const ObjectId& newest, std::size_t& budget) {
  const auto it = parts_.find(newest);
  if (it != parts_.end()) return &it->second;
  const std::string file = files_.path() + '/' + part_path(newest);
  if (!files_.env().exists(file)) return nullptr;
  budget -= std::min(budget, kPartReadCost);
  auto bytes = VXS_TRY(files_.env().read_file(file));
  const std::uint64_t size = bytes.size();
  const auto part = IndexPart::parse(std::move(bytes));
  if (!part || !part->verify_ids() || part->id(0) != newest) {
    VXS_TRY(remove(newest));
    return nullptr;
  }
  bytes_ += size;
  return &(parts_[newest] = {part->parent(), size, 0});
}

}  // namespace vxs::store
