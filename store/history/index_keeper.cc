#include "store/history/index_keeper.hh"

#include <algorithm>
#include <utility>

#include "store/history/commit_message.hh"
#include "store/history/history_epochs.hh"

namespace vxs::store {
namespace {

/// A part is full once its builder uses this much memory.
constexpr std::size_t kMostBytes = 8U << 20U;
/// The cost of reading a part, expressed as the equivalent number of commits.
constexpr std::size_t kCostOfPart = 20;

std::string file_of(const ObjectId& newest) {
  return std::string(kIndexFolder) + '/' + newest.hex();
}

bool is_full(const IndexBuilder& builder) noexcept {
  return builder.size() >= IndexKeeper::kCommits || builder.bytes() >= kMostBytes;
}

ReadObject reader_of(ObjectStore& objects) {
  return [&objects](const ObjectId& id, ObjectType type, std::string& out) {
    return objects.read(id, type, out);
  };
}

}  // namespace

IndexKeeper::IndexKeeper(RepositoryFiles& files, ObjectStore& objects)
    : files_(files), objects_(objects), new_(reader_of(objects)), missing_(reader_of(objects)) {}

tl::unexpected<HistoryError> IndexKeeper::give_up(HistoryError error) {
  is_off_ = true;
  waiting_.clear();
  new_.clear();
  missing_.clear();
  error.message = "cannot index commits, so queries will be slower: " + error.message;
  return tl::unexpected(std::move(error));
}

HistoryResult<void> IndexKeeper::begin_at(const ObjectId& head) {
  if (is_off_) return {};
  if (new_.size() > written_size_) {
    if (const auto done = write_new(); !done) return give_up(done.error());
  }
  new_.clear();
  new_before_ = head;
  written_ = {};
  written_size_ = 0;
  look_again();
  return {};
}

HistoryResult<void> IndexKeeper::take_in() {
  for (const ObjectId& id : waiting_) {
    const auto read = objects_.read(id, ObjectType::kCommit, scratch_);
    if (!read) return give_up(read.error());
    if (const auto added = new_.add(id, scratch_); !added) return give_up(added.error());
  }
  waiting_.clear();
  return {};
}

HistoryResult<void> IndexKeeper::publish() {
  if (is_off_ || (new_.size() < written_size_ + kNewCommits && !is_full(new_))) return {};
  if (const auto done = write_new(); !done) return give_up(done.error());
  if (!is_full(new_)) return {};
  new_.clear();
  new_before_ = std::exchange(written_, {});
  written_size_ = 0;
  return {};
}

HistoryResult<void> IndexKeeper::write_new() {
  if (auto done = write(new_); !done) return done;
  const ObjectId before = std::exchange(written_, new_.newest().id);
  written_size_ = new_.size();
  // The new file contains everything that the previous file did.
  return before.is_null() ? HistoryResult<void>{} : remove(before);
}

HistoryResult<void> IndexKeeper::write(const IndexBuilder& builder) {
  const std::string folder = files_.path() + '/' + std::string(kIndexFolder);
  if (!files_.env().exists(folder)) {
    const auto made = files_.env().make_directories(folder);
    if (!made) return io_failed(made.error());
  }
  const ObjectId newest = builder.newest().id;
  const std::string bytes = builder.encode();
  if (auto done = files_.replace_file(file_of(newest), bytes); !done) return done;
  Part& part = parts_[newest];
  bytes_ += bytes.size() - part.bytes;
  part = {builder.oldest().parent, bytes.size(), look_};
  return {};
}

HistoryResult<void> IndexKeeper::remove(const ObjectId& newest) {
  if (const auto known = parts_.find(newest); known != parts_.end()) {
    bytes_ -= known->second.bytes;
    parts_.erase(known);
  }
  return files_.remove(file_of(newest));
}

void IndexKeeper::look_again() noexcept {
  state_ = Look::kDue;
  lines_.clear();
  at_ = {};
}

HistoryResult<bool> IndexKeeper::step(std::size_t most) {
  if (is_off_ || state_ == Look::kNone) return false;
  const auto look = [&]() -> HistoryResult<void> {
    if (state_ == Look::kDue) {
      if (auto done = begin_look(); !done) return done;
    }
    while (most > 0 && state_ == Look::kOn) {
      if (auto done = look_on(most); !done) return done;
    }
    return {};
  };
  if (const auto done = look(); !done) return give_up(done.error());
  return true;
}

HistoryResult<void> IndexKeeper::begin_look() {
  if (auto done = write_missing(); !done) return done;  // left over from an interrupted scan
  const auto epochs = files_.numbered_refs(std::string(kEpochs));
  if (!epochs) return tl::unexpected(epochs.error());
  for (const Seq epoch : *epochs) {
    const auto end = files_.read_ref(epoch_ref(epoch));
    if (!end) return tl::unexpected(end.error());
    lines_.push_back(*end);
  }
  lines_.push_back(new_before_);
  ++look_;
  state_ = Look::kOn;
  return {};
}

HistoryResult<void> IndexKeeper::look_on(std::size_t& most) {
  if (at_.is_null()) {
    if (auto done = write_missing(); !done) return done;
    if (lines_.empty()) return end_look();
    at_ = lines_.back();
    lines_.pop_back();
    return {};
  }
  const auto part = find(at_, most);
  if (!part) return tl::unexpected(part.error());
  if (*part == nullptr) {
    most -= std::min<std::size_t>(most, 1);
    return index_missing(at_);
  }
  const bool is_known = std::exchange((*part)->look, look_) == look_;
  at_ = is_known ? ObjectId{} : (*part)->before;
  return write_missing();
}

HistoryResult<void> IndexKeeper::index_missing(const ObjectId& id) {
  if (auto read = objects_.read(id, ObjectType::kCommit, scratch_); !read) return read;
  // Main continues from this commit after an epoch, so readers expect a part to end here.
  if (number_trailer(scratch_, "Previous-Epoch") != 0) {
    if (auto done = write_missing(); !done) return done;
  }
  const auto added = missing_.add(id, scratch_);
  if (!added) return tl::unexpected(added.error());
  at_ = added->parent;
  return is_full(missing_) ? write_missing() : HistoryResult<void>{};
}

HistoryResult<void> IndexKeeper::write_missing() {
  if (missing_.size() == 0) return {};
  auto done = write(missing_);
  missing_.clear();
  return done;
}

HistoryResult<void> IndexKeeper::end_look() {
  state_ = Look::kNone;
  const std::string folder = files_.path() + '/' + std::string(kIndexFolder);
  if (!files_.env().exists(folder)) return {};
  const auto names = files_.env().list_directory(folder);
  if (!names) return io_failed(names.error());
  for (const std::string& name : *names) {
    const auto id = ObjectId::from_hex(name);
    const auto part = id ? parts_.find(*id) : parts_.end();
    if (part != parts_.end() && (part->second.look == look_ || *id == written_)) continue;
    if (id) {
      if (auto done = remove(*id); !done) return done;
    } else if (auto done = files_.remove(std::string(kIndexFolder) + '/' + name); !done) {
      return done;
    }
  }
  return {};
}

HistoryResult<IndexKeeper::Part*> IndexKeeper::find(const ObjectId& newest, std::size_t& most) {
  const auto known = parts_.find(newest);
  if (known != parts_.end()) return &known->second;
  const std::string file = files_.path() + '/' + file_of(newest);
  if (!files_.env().exists(file)) return nullptr;
  most -= std::min(most, kCostOfPart);
  auto bytes = files_.env().read_file(file);
  if (!bytes) return io_failed(bytes.error());
  const std::uint64_t size = bytes->size();
  const auto part = IndexPart::parse(*std::move(bytes));
  if (!part || !part->has_good_ids() || part->id(0) != newest) {
    if (auto done = remove(newest); !done) return tl::unexpected(done.error());
    return nullptr;
  }
  bytes_ += size;
  return &(parts_[newest] = {part->before(), size, 0});
}

}  // namespace vxs::store
