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
  const std::uint64_t needed = kSegmentHeaderBytes + std::uint64_t{frame_bytes};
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

SegmentStore::SegmentStore(Env& env, const JournalOptions& options, std::uint64_t incarnation,
                           std::uint64_t first_number)
    : env_(env),
      options_(options),
      budget_(options.budget_bytes),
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
                       .needs_quorum = options_.needs_quorum,
                       .boot_id = options_.boot_id};
  segment->seed = segment->identity.seed();
  const std::string identity = encode_identity(segment->identity);
  segment->path = options_.directory + "/" + segment_name(number);
  segment->mapping = VXS_TRY(env_.create_mapping(segment->path, static_cast<std::size_t>(size)));
  std::memcpy(segment->mapping->bytes().data(), identity.data(), identity.size());
  return segment;
}

void SegmentStore::activate(const std::shared_ptr<Segment>& segment,
                            const SegmentOpening& opening) {
  const std::string block = encode_opening(opening, segment->seed);
  std::memcpy(segment->mapping->bytes().data() + kOpeningOffset, block.data(), block.size());
  const std::scoped_lock lock(mutex_);
  for (auto& other : segments_) {
    if (!other->open) continue;
    other->open = false;
    other->last_seq = opening.continues_from;
  }
  segment->opening = opening;
  segment->open = true;
  segments_.push_back(segment);
}

// NOLINTNEXTLINE(performance-unnecessary-value-param): releases the caller's reference
void SegmentStore::discard(std::shared_ptr<Segment> segment) {
  if (!segment) return;
  // If this fails, the next recovery removes the file.
  (void)env_.remove_file(segment->path);
  release_bytes(segment->bytes);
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
  if (removed_segments.empty()) return;
  if (unmap_thread_.joinable()) unmap_thread_.join();
  try {
    unmap_thread_ =
        std::thread([segments = std::move(removed_segments)]() mutable { segments.clear(); });
  } catch (const std::system_error&) {
    return;  // Cannot start a thread; the segments were unmapped synchronously.
  }
}

bool SegmentStore::remove(const Segment& segment) {
  const auto removed = env_.remove_file(segment.path);
  if (!removed && removed.error().code != ENOENT) return false;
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
    return LocatedSegment{
        .info = {.number = segment.identity.number, .seed = segment.seed, .last_seq = last_seq},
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
