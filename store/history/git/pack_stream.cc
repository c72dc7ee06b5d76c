#include "store/history/git/pack_stream.hh"

#include <algorithm>
#include <cassert>
#include <cerrno>
#include <utility>

#include "store/base/bytes.hh"
#include "store/base/result.hh"

namespace vxs::store {
namespace {

using namespace std::string_view_literals;

constexpr std::string_view kEmptyHeader = "PACK\0\0\0\2\0\0\0\0"sv;
constexpr std::size_t kCountOffset = 8;
constexpr std::size_t kReadChunkSize = 64U << 10U;

}  // namespace

Result<ObjectId> digest_file(EnvFile& file, const std::string& name, std::uint64_t size,
                             ObjectHasher& hasher) {
  hasher.begin_digest();
  std::string chunk;
  for (std::uint64_t offset = 0; offset < size; offset += chunk.size()) {
    const auto count =
        static_cast<std::size_t>(std::min<std::uint64_t>(kReadChunkSize, size - offset));
    VXS_TRY(file.read_at(offset, count, chunk));
    if (chunk.empty()) return os_error("read", name, EIO);
    hasher.add_to_digest(chunk);
  }
  return hasher.end_digest();
}

PackStream::PackStream(PackSpool spool) : spool_(std::move(spool)), tail_(kEmptyHeader) {}

PackStream::~PackStream() {
  if (file_ != nullptr) reset();
}

void PackStream::reset() {
  if (file_ != nullptr) {
    file_.reset();
    // If this fails, the next spill replaces the file or the next start-up removes it.
    if (spool_.env->exists(spool_.path)) (void)spool_.env->remove_file(spool_.path);
  }
  failure_.reset();
  tail_offset_ = 0;
  // Free the memory used by a large pack.
  if (tail_.capacity() > spool_.memory) std::string().swap(tail_);
  tail_ = kEmptyHeader;
}

void PackStream::shrink() noexcept {
  assert(size() == kEmptyHeader.size());
  tail_.shrink_to_fit();
}

Result<void> PackStream::spill() {
  if (file_ == nullptr) {
    if (spool_.env->exists(spool_.path)) {
      VXS_TRY(spool_.env->remove_file(spool_.path));
    }
    file_ = VXS_TRY(spool_.env->create_file(spool_.path));
  }
  VXS_TRY(file_->write_at(tail_offset_, tail_));
  tail_offset_ += tail_.size();
  tail_.clear();
  if (tail_.capacity() > 2 * spool_.memory) tail_.shrink_to_fit();  // after a large object
  return {};
}

void PackStream::spill_if_large() {
  if (spool_.env == nullptr || tail_.size() < spool_.memory || failure_) return;
  if (auto result = spill(); !result) failure_ = result.error();
}

Result<void> PackStream::sync() {
  return file_ != nullptr && spool_.sync ? file_->sync() : Result<void>{};
}

std::optional<std::string_view> PackStream::read(std::uint64_t offset, std::size_t size,
                                                 std::string& buffer) const {
  assert(offset + size <= this->size());
  if (in_memory(offset)) return std::string_view(tail_).substr(offset - tail_offset_);
  if (!file_->read_at(offset, size, buffer) || buffer.size() < size) return std::nullopt;
  return buffer;
}

Result<PackStream::Finished> PackStream::finish(std::uint32_t objects, ObjectHasher& hasher) {
  std::string count;
  append_be32(count, objects);
  Finished finished;
  if (file_ == nullptr && !failure_) {
    finished.bytes = tail_.replace(kCountOffset, count.size(), count);
    finished.checksum = hasher.digest(finished.bytes);
    finished.size = finished.bytes.size() + finished.checksum.raw().size();
    return finished;
  }
  failure_.reset();
  const auto complete = [&]() -> Result<void> {
    VXS_TRY(spill());
    VXS_TRY(file_->write_at(kCountOffset, count));
    finished.checksum = VXS_TRY(digest_file(*file_, spool_.path, tail_offset_, hasher));
    VXS_TRY(file_->write_at(tail_offset_, finished.checksum.raw()));
    return spool_.sync ? file_->sync() : Result<void>{};
  };
  VXS_TRY(complete());
  finished.spool_path = spool_.path;
  finished.size = tail_offset_ + finished.checksum.raw().size();
  return finished;
}

}  // namespace vxs::store
