#include "store/journal/writer/segment_store.hh"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <system_error>
#include <utility>

#include "store/base/result.hh"

namespace vxs::store {
namespace {

constexpr std::uint64_t kPageBytes = 4096;

std::uint64_t segment_size_for(std::uint64_t default_size, std::size_t frame_bytes) noexcept {
  const std::uint64_t needed =
      kSegmentHeaderBytes + kBatchHeaderBytes + kBatchTrailerBytes + std::uint64_t{frame_bytes};
  const std::uint64_t size = default_size > needed ? default_size : needed;
  return (size + kPageBytes - 1) & ~(kPageBytes - 1);
}

/// Returns true if a closed segment is no longer needed. A segment that marks a state reset is kept
/// until `covered_seq` reaches its first sequence number, even if it contains no records.
bool is_covered(const Segment& segment, Seq covered_seq) noexcept {
  const Seq first = segment.opening.first_seq;
  if (segment.opening.starts_empty) return std::max(segment.last_seq, first) <= covered_seq;
  return segment.last_seq <= covered_seq || segment.last_seq < first;
}

}  // namespace

SegmentStore::SegmentStore(Env& env, const JournalOptions& options, SegmentKind kind,
                           std::uint64_t incarnation, std::uint64_t first_number)
    : env_(env),
      options_(options),
      budget_(options.budget_bytes),
      kind_(kind),
      incarnation_(incarnation),
      next_number_(first_number) {}

SegmentStore::~SegmentStore() {
  if (unmap_thread_.joinable()) unmap_thread_.join();
}

bool SegmentStore::exceeds_budget(std::size_t frame_bytes) const noexcept {
  return segment_size_for(options_.segment_bytes, frame_bytes) > budget();
}

bool SegmentStore::is_under_pressure(std::size_t frame_bytes) const noexcept {
  return bytes() + segment_size_for(options_.segment_bytes, frame_bytes) > budget() / 2;
}

Result<std::shared_ptr<Segment>> SegmentStore::create(std::size_t frame_bytes,
                                                      std::uint64_t max_bytes) {
  const std::uint64_t default_size = std::min(options_.segment_bytes, max_bytes);
  const std::uint64_t size = segment_size_for(default_size, frame_bytes);
  std::uint64_t number = 0;
  {
    const std::scoped_lock lock(mutex_);
    if (bytes_.load(std::memory_order_relaxed) + size > budget()) {
      return os_error("journal-max-size reached in", options_.directory, ENOSPC);
    }
    bytes_.fetch_add(size, std::memory_order_relaxed);
    number = next_number_++;
  }
  auto created = allocate_segment(number, size);
  if (!created) release_bytes(size);
  return created;
}

void SegmentStore::raise_budget(std::uint64_t bytes) noexcept {
  if (bytes > budget()) budget_.store(bytes, std::memory_order_relaxed);
}

void SegmentStore::release_bytes(std::uint64_t size) noexcept {
  bytes_.fetch_sub(size, std::memory_order_relaxed);
}

Result<std::shared_ptr<Segment>> SegmentStore::allocate_segment(std::uint64_t number,
                                                                std::uint64_t size) {
  auto segment = std::make_shared<Segment>();
  segment->bytes = size;
  segment->identity = {.number = number,
                       .nonce = env_.random_bits(),
                       .incarnation = incarnation_,
                       .bytes = size,
                       .kind = kind_,
                       .durability = options_.durability,
                       .boot_id = options_.boot_id};
  segment->seed = segment->identity.seed();
  const std::string identity = encode_identity(segment->identity);
  if (options_.durability != Durability::kMemory) {
    segment->path = options_.directory + "/" + segment_name(number);
  }
  if (kind_ == SegmentKind::kMapped) {
    auto mapping = VXS_TRY(
        segment->path.empty() ? env_.create_anonymous(static_cast<std::size_t>(size))
                              : env_.create_mapping(segment->path, static_cast<std::size_t>(size)));
    segment->mapping = std::move(mapping);
    std::memcpy(segment->mapping->bytes().data(), identity.data(), identity.size());
    return segment;
  }
  if (auto created = create_segment_file(*segment, identity); !created) {
    segment->file.reset();
    (void)env_.remove_file(segment->path);  // Best effort; the file may not exist.
    return tl::unexpected(created.error());
  }
  return segment;
}

Result<void> SegmentStore::create_segment_file(Segment& segment, const std::string& identity) {
  auto file = VXS_TRY(env_.create_file(segment.path));
  segment.file = std::move(file);
  VXS_TRY(segment.file->preallocate(segment.bytes));
  VXS_TRY(segment.file->write_at(0, identity));
  if (options_.durability != Durability::kDisk) return {};
  // Sync before the first record is written, so that an unreadable header always indicates damage
  // and never a torn write.
  VXS_TRY(segment.file->sync());
  return env_.sync_directory(options_.directory);
}

Result<void> SegmentStore::activate(const std::shared_ptr<Segment>& segment,
                                    const SegmentOpening& opening) {
  const std::string block = encode_opening(opening, segment->seed);
  if (segment->mapping) {
    std::memcpy(segment->mapping->bytes().data() + kOpeningOffset, block.data(), block.size());
  } else if (auto written = segment->file->write_at(kOpeningOffset, block); !written) {
    return written;
  }
  const std::scoped_lock lock(mutex_);
  for (auto& other : segments_) {
    if (!other->open) continue;
    other->open = false;
    other->last_seq = opening.continues_from;
  }
  segment->opening = opening;
  segment->open = true;
  segments_.push_back(segment);
  return {};
}

Result<void> SegmentStore::sync_directory() { return env_.sync_directory(options_.directory); }

void SegmentStore::close_open(Seq last_seq) {
  const std::scoped_lock lock(mutex_);
  for (auto& segment : segments_) {
    if (!segment->open) continue;
    segment->open = false;
    segment->last_seq = last_seq;
  }
}

void SegmentStore::truncate(Segment& segment, std::uint64_t bytes) {
  if (!segment.file->truncate(bytes)) return;
  const std::scoped_lock lock(mutex_);
  if (segment.bytes <= bytes) return;
  release_bytes(segment.bytes - bytes);
  segment.bytes = bytes;
}

// NOLINTNEXTLINE(performance-unnecessary-value-param): releases the caller's reference
void SegmentStore::discard(std::shared_ptr<Segment> segment) {
  if (!segment) return;
  // If this fails, the next recovery removes the file.
  if (!segment->path.empty()) (void)env_.remove_file(segment->path);
  release_bytes(segment->bytes);
}

bool SegmentStore::remove_abandoned(const std::shared_ptr<Segment>& segment) {
  if (!segment->path.empty()) {
    const auto removed = env_.remove_file(segment->path);
    if (!removed && removed.error().code != ENOENT) return false;
  }
  const std::scoped_lock lock(mutex_);
  if (std::erase(segments_, segment) != 0) release_bytes(segment->bytes);
  return true;
}

void SegmentStore::adopt(std::shared_ptr<Segment> segment) {
  const std::scoped_lock lock(mutex_);
  bytes_.fetch_add(segment->bytes, std::memory_order_relaxed);
  segments_.push_back(std::move(segment));
}

void SegmentStore::remove_covered(Seq covered_seq) {
  std::vector<std::shared_ptr<Segment>> removed_segments;
  {
    const std::scoped_lock lock(mutex_);
    std::size_t count = 0;
    while (count < segments_.size() && !segments_[count]->open &&
           is_covered(*segments_[count], covered_seq)) {
      ++count;
    }
    const auto end = segments_.begin() + static_cast<std::ptrdiff_t>(count);
    removed_segments.assign(segments_.begin(), end);
    segments_.erase(segments_.begin(), end);
  }
  for (std::size_t i = 0; i < removed_segments.size(); ++i) {
    if (!remove(*removed_segments[i])) {
      // Segments must be removed oldest first, or the log would have a gap. Keep the rest for the
      // next call.
      const std::scoped_lock lock(mutex_);
      segments_.insert(segments_.begin(), removed_segments.begin() + static_cast<std::ptrdiff_t>(i),
                       removed_segments.end());
      removed_segments.resize(i);
      break;
    }
  }
  unmap_in_background(std::move(removed_segments));
}

// Unmapping 16 MiB frees 4096 pages one by one and takes about 4 ms, so keep it off the event loop.
void SegmentStore::unmap_in_background(std::vector<std::shared_ptr<Segment>> removed_segments) {
  if (removed_segments.empty() || kind_ != SegmentKind::kMapped) return;
  if (unmap_thread_.joinable()) unmap_thread_.join();
  try {
    unmap_thread_ =
        std::thread([segments = std::move(removed_segments)]() mutable { segments.clear(); });
  } catch (const std::system_error&) {
    return;  // Cannot start a thread; the segments were unmapped synchronously.
  }
}

bool SegmentStore::remove(const Segment& segment) {
  if (!segment.path.empty()) {
    const auto removed = env_.remove_file(segment.path);
    if (!removed && removed.error().code != ENOENT) return false;
  }
  release_bytes(segment.bytes);
  return true;
}

void SegmentStore::remove_empty() {
  const std::scoped_lock lock(mutex_);
  std::erase_if(segments_, [this](const std::shared_ptr<Segment>& segment) {
    return !segment->open && segment->last_seq < segment->opening.first_seq &&
           !segment->opening.starts_empty && remove(*segment);
  });
}

bool SegmentStore::segment_file_exists() const {
  std::string path;
  {
    const std::scoped_lock lock(mutex_);
    for (const auto& segment : segments_) {
      if (segment->open) path = segment->path;
    }
  }
  return path.empty() || env_.exists(path);
}

std::optional<LocatedSegment> SegmentStore::find(Seq seq) const {
  // Read this first. A segment that is still open afterwards contains all of these records.
  const Seq durable = durable_seq.load(std::memory_order_acquire);
  const std::scoped_lock lock(mutex_);
  for (auto it = segments_.rbegin(); it != segments_.rend(); ++it) {
    const Segment& segment = **it;
    if (seq < segment.opening.first_seq) continue;
    const Seq last_seq = segment.open ? durable : std::min(segment.last_seq, durable);
    if (seq > last_seq) break;
    return LocatedSegment{.info = {.number = segment.identity.number,
                                   .seed = segment.seed,
                                   .is_batched = segment.identity.kind == SegmentKind::kBatched,
                                   .last_seq = last_seq},
                          .path = segment.path,
                          .mapping = {*it, segment.mapping.get()}};
  }
  return std::nullopt;
}

Seq SegmentStore::next_reset(Seq from) const {
  const std::scoped_lock lock(mutex_);
  for (const auto& segment : segments_) {
    const SegmentOpening& opening = segment->opening;
    if (opening.starts_empty && opening.first_seq >= from) return opening.first_seq;
  }
  return 0;
}

}  // namespace vxs::store
