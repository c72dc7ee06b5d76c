#include "replication/copy/restore.hh"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "store/journal/format.hh"

namespace vxs::replication {
namespace {

/// Initial page size. Each page costs a round trip to etcd, so the size doubles after every
/// successful read.
constexpr std::int64_t kFirstPageBytes = 1 << 20;
constexpr std::int64_t kMostPageBytes = 4 << 20;  // takes 0.1 s on a busy machine
constexpr std::int64_t kMostKeys = 4000;

}  // namespace

Restore::Restore(store::Env& env, std::string directory, std::string prefix)
    : env_(env),
      directory_(std::move(directory)),
      prefix_(std::move(prefix)),
      from_(prefix_),
      page_bytes_(kFirstPageBytes),
      most_bytes_(kMostPageBytes),
      limit_(kFirstPageBytes / std::int64_t{kPieceBytes}) {}

Read Restore::next() const {
  return {.from = from_, .to = end_of_prefix(prefix_), .limit = limit_, .revision = revision_};
}

void Restore::missed() noexcept {
  most_bytes_ = page_bytes_ = std::max(page_bytes_ / 2, std::int64_t{kPieceBytes});
  limit_ = std::max(limit_ / 2, std::int64_t{1});
}

tl::expected<bool, std::string> Restore::take(const Page& page) {
  if (revision_ == 0) {
    revision_ = page.revision;
    if (const auto cleared = clear(); !cleared) return tl::unexpected(cleared.error().what);
  }
  std::int64_t bytes = 1;
  for (const KeyValue& piece : page.keys) {
    if (const auto written = write(piece); !written) return tl::unexpected(written.error());
    bytes += static_cast<std::int64_t>(piece.value.size());
  }
  if (page.more && !page.keys.empty()) {
    from_ = page.keys.back().key + '\0';
    page_bytes_ = std::min(page_bytes_ * 2, most_bytes_);
    const auto count = static_cast<std::int64_t>(page.keys.size());
    limit_ = std::clamp(count * page_bytes_ / bytes, std::int64_t{1}, kMostKeys);
    return false;
  }
  if (const auto closed = close(); !closed) return tl::unexpected(closed.error().what);
  return true;
}

/// Creates the directory and removes any files left by an interrupted restore.
store::IoResult<void> Restore::clear() {
  if (auto made = env_.make_directories(directory_); !made) return made;
  const auto names = env_.list_directory(directory_);
  if (!names) return tl::unexpected(names.error());
  for (const std::string& name : *names) {
    if (auto removed = env_.remove_file(directory_ + "/" + name); !removed) return removed;
  }
  return {};
}

tl::expected<void, std::string> Restore::write(const KeyValue& piece) {
  const auto name = piece.key.starts_with(prefix_)
                        ? parse_piece_name(std::string_view(piece.key).substr(prefix_.size()))
                        : std::nullopt;
  if (!name)
    return tl::unexpected(
        fmt::format("invalid etcd key {}: expected a journal chunk (FILE/OFFSET)", piece.key));
  store::IoResult<void> done;
  if (name->file != name_) {
    if (done = close(); done) done = open(name->file);
    // Checkpoints are uploaded back to front, so skip one whose first chunk is missing.
    if (done && name->offset != 0 && store::parse_checkpoint_name(name->file)) file_.reset();
    if (done && file_ == nullptr) end_ = name->offset;
  }
  if (!done) return tl::unexpected(done.error().what);
  if (name->offset != end_) {
    return tl::unexpected(
        fmt::format("cannot restore {} from etcd: data is missing at offset {}", name->file, end_));
  }
  end_ += piece.value.size();
  result_.extents.try_emplace(name->file, Extent{.begin = name->offset}).first->second.end = end_;
  if (file_ == nullptr) return {};
  if (done = file_->write_at(name->offset, piece.value); !done) {
    return tl::unexpected(done.error().what);
  }
  return {};
}

store::IoResult<void> Restore::open(const std::string& name) {
  name_ = name;
  end_ = 0;
  auto file = env_.create_file(directory_ + "/" + name);
  if (!file) return tl::unexpected(file.error());
  file_ = *std::move(file);
  return {};
}

/// Finishes the current file. The uploaded part of a segment can end in the middle of a record,
/// which was then never acknowledged, so the published length is set to the end of the last
/// complete record.
store::IoResult<void> Restore::close() {
  if (name_.empty()) return {};
  const std::string name = std::exchange(name_, {});
  const auto file = std::exchange(file_, nullptr);
  if (file == nullptr) return env_.remove_file(directory_ + "/" + name);
  ++result_.files;
  result_.bytes += end_;
  if (const auto checkpoint = store::parse_checkpoint_name(name)) {
    result_.seq = std::max(result_.seq, *checkpoint);
    return {};
  }
  RecordCursor& records = result_.extents.at(name).records;
  if (auto read = records.advance(*file, end_); !read) return read;
  result_.seq = std::max(result_.seq, records.seq);
  std::string published(sizeof(std::uint64_t), '\0');
  store::store_le(published.data(), records.next);
  return file->write_at(store::kPublishedOffset, published);
}

}  // namespace vxs::replication
