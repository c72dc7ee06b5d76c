#include "replication/ha/journal/journal_restorer.hh"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <utility>

#include "protocol/escape.hh"
#include "store/base/bytes.hh"
#include "store/base/result.hh"
#include "store/journal/format/segment_format.hh"

namespace vxs::replication {
namespace {

/// Initial page size. Each page costs a round trip to etcd, so the size doubles after every
/// successful read.
constexpr std::int64_t kFirstPageBytes = 1 << 20;
constexpr std::int64_t kMaxPageBytes = 4 << 20;  // takes 0.1 s on a busy machine
constexpr std::int64_t kMaxKeysPerPage = 4000;

}  // namespace

JournalRestorer::JournalRestorer(Env& env, std::string directory, std::string prefix)
    : env_(env),
      directory_(std::move(directory)),
      prefix_(std::move(prefix)),
      next_key_(prefix_),
      page_bytes_(kFirstPageBytes),
      max_page_bytes_(kMaxPageBytes),
      key_limit_(kFirstPageBytes / std::int64_t{kMaxChunkBytes}) {}

ReadRequest JournalRestorer::next() const {
  return {.from = next_key_, .to = end_of_prefix(prefix_), .limit = key_limit_};
}

void JournalRestorer::reduce_page_size() noexcept {
  max_page_bytes_ = page_bytes_ = std::max(page_bytes_ / 2, std::int64_t{kMaxChunkBytes});
  key_limit_ = std::max(key_limit_ / 2, std::int64_t{1});
}

Result<bool> JournalRestorer::add_page(const Page& page) {
  const bool is_first_page = next_key_ == prefix_;
  if (is_first_page) VXS_TRY(clear_directory());
  std::int64_t bytes = 1;
  for (const KeyValue& chunk : page.keys) {
    VXS_TRY(write_chunk(chunk));
    bytes += static_cast<std::int64_t>(chunk.value.size());
  }
  if (page.more && !page.keys.empty()) {
    next_key_ = page.keys.back().key + '\0';
    page_bytes_ = std::min(page_bytes_ * 2, max_page_bytes_);
    const auto count = static_cast<std::int64_t>(page.keys.size());
    key_limit_ = std::clamp(count * page_bytes_ / bytes, std::int64_t{1}, kMaxKeysPerPage);
    return false;
  }
  VXS_TRY(close());
  return true;
}

/// Creates the directory and removes any files left by an interrupted restore.
Result<void> JournalRestorer::clear_directory() {
  VXS_TRY(env_.make_directories(directory_));
  const auto names = VXS_TRY(env_.list_directory(directory_));
  for (const std::string& name : names) {
    VXS_TRY(env_.remove_file(directory_ + "/" + name));
  }
  return {};
}

Result<void> JournalRestorer::write_chunk(const KeyValue& chunk) {
  const auto name = chunk.key.starts_with(prefix_)
                        ? parse_chunk_name(std::string_view(chunk.key).substr(prefix_.size()))
                        : std::nullopt;
  if (!name)
    return damaged(fmt::format("invalid etcd key {}: expected a journal chunk (FILE/OFFSET)",
                               protocol::escaped(chunk.key.substr(0, 200))));
  if (name->file != name_) {
    VXS_TRY(close());
    VXS_TRY(open(name->file));
    // Checkpoints are uploaded back to front, so skip one whose first chunk is missing.
    if (name->offset != 0 && store::parse_checkpoint_name(name->file)) file_.reset();
    if (file_ == nullptr) end_offset_ = name->offset;
  }
  if (name->offset != end_offset_) {
    return damaged(fmt::format("cannot restore {} from etcd: data is missing at offset {}",
                               name->file, end_offset_));
  }
  end_offset_ += chunk.value.size();
  result_.extents.try_emplace(name->file, Extent{.begin = name->offset}).first->second.end =
      end_offset_;
  if (file_ == nullptr) return {};
  return file_->write_at(name->offset, chunk.value);
}

Result<void> JournalRestorer::open(const std::string& name) {
  name_ = name;
  end_offset_ = 0;
  file_ = VXS_TRY(env_.create_file(directory_ + "/" + name));
  return {};
}

/// Finishes the current file. The uploaded part of a segment can end in the middle of a record,
/// which was then never acknowledged, so the published length is set to the end of the last
/// complete record.
Result<void> JournalRestorer::close() {
  if (name_.empty()) return {};
  const std::string name = std::exchange(name_, {});
  const auto file = std::exchange(file_, nullptr);
  if (file == nullptr) return env_.remove_file(directory_ + "/" + name);
  ++result_.files;
  result_.bytes += end_offset_;
  if (const auto checkpoint = store::parse_checkpoint_name(name)) {
    result_.seq = std::max(result_.seq, *checkpoint);
    return {};
  }
  RecordCursor& records = result_.extents.at(name).records;
  VXS_TRY(records.advance(*file, end_offset_));
  result_.seq = std::max(result_.seq, records.seq);
  std::string published(sizeof(std::uint64_t), '\0');
  store_integer(published.data(), records.next_offset, std::endian::little);
  return file->write_at(store::kPublishedOffset, published);
}

}  // namespace vxs::replication
