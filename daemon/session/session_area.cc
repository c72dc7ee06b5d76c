#include "daemon/session/session_area.hh"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <unordered_set>

#include "store/base/crash_point.hh"
#include "store/base/result.hh"

#if defined(VXS_ASAN)
#include <sanitizer/asan_interface.h>
#endif

namespace vxs::daemon {
namespace {

using session_layout::Geometry;
using session_layout::kCountBits;
using session_layout::kFree;
using session_layout::kOrdinalBits;
using session_layout::kOrdinalMask;
using session_layout::kPage;
using session_layout::kRegionFactor;
using session_layout::PositionSet;
using session_layout::store_word;

/// Maximum number of closed slots that retain a few pages. Clients are often short-lived, and the
/// next client can reuse these pages instead of allocating new ones.
constexpr std::size_t kWarmSlots = 32;

std::uint64_t normalise_limit(std::uint64_t requested) noexcept {
  return session_layout::round_up(
      std::clamp(requested, session_layout::kMinLimit, session_layout::kMaxLimit), kPage);
}

/// Poisons or unpoisons a slot's memory under ASan. A closed slot stays mapped and is soon reused,
/// so a use after close would otherwise go undetected.
void set_access([[maybe_unused]] const AreaFile& file, [[maybe_unused]] const Geometry& layout,
                [[maybe_unused]] std::uint32_t index, [[maybe_unused]] bool allowed) noexcept {
#if defined(VXS_ASAN)
  const auto set = allowed ? __asan_unpoison_memory_region : __asan_poison_memory_region;
  set(file.at(layout.block(index)), session_layout::kBlockSize);
#endif
}

/// Upper bound on stream positions. No real stream reaches it, and adding the capacity of a slot to
/// a valid position cannot overflow.
constexpr std::uint64_t kMaxPosition = std::uint64_t{1} << 62;

/// Returns whether [begin, end) lies entirely in the inline buffer or entirely in the region. A
/// corrupt origin yields an offset far beyond both. REQUIRES: begin <= end.
bool is_in_bounds(std::uint64_t begin, std::uint64_t end, std::uint64_t origin,
                  std::uint64_t inline_size, std::uint64_t region_size) noexcept {
  const auto fits = [size = end - begin](std::uint64_t offset, std::uint64_t capacity) {
    return size <= capacity && offset <= capacity - size;
  };
  return end <= kMaxPosition && (fits(begin - origin, region_size) ||
                                 fits(begin - origin - session_layout::kInlineOffset, inline_size));
}

bool is_valid_input(const session_layout::Control& control, const PositionSet& set) noexcept {
  return set.in_begin <= control.in_end &&
         is_in_bounds(set.in_begin, control.in_end, control.in_origin,
                      session_layout::kInlineInputSize, session_layout::kInputSize);
}

bool is_valid_stream(std::uint64_t begin, std::uint64_t consumed, std::uint64_t end,
                     std::uint64_t origin, std::uint64_t inline_size,
                     std::uint64_t limit) noexcept {
  return begin <= consumed && consumed <= end && end - begin <= limit &&
         is_in_bounds(begin, end, origin, inline_size, limit * kRegionFactor);
}

/// Validates a slot. The error names the invalid part.
Result<void, const char*> check_slot(const session_layout::Control& control, std::uint32_t state,
                                     const Geometry& geometry) noexcept {
  const bool is_socket = state == static_cast<std::uint32_t>(SessionKind::kSocket);
  if (!is_socket && state != static_cast<std::uint32_t>(SessionKind::kRing))
    return tl::make_unexpected("invalid slot state");
  if (control.kind != state || control.domid > 0xFFFF)
    return tl::make_unexpected("invalid client identity");
  if (control.selector > 1) return tl::make_unexpected("invalid selector");
  const PositionSet& set = session_layout::published(control);
  if (!is_valid_input(control, set)) return tl::make_unexpected("invalid input positions");
  const std::uint64_t uncounted_bytes =
      is_socket && control.send_start == control.out_sent ? control.send.msg_len : std::uint64_t{0};
  if (control.out_sent > kMaxPosition ||
      !is_valid_stream(set.out_begin, control.out_sent, set.out_end, set.out_origin,
                       session_layout::kInlineOutputSize, geometry.output_limit) ||
      uncounted_bytes > set.out_end - control.out_sent) {
    return tl::make_unexpected("invalid output positions");
  }
  if (!is_valid_stream(set.log_begin, set.log_begin, set.log_end, set.log_origin,
                       session_layout::kInlineLogSize, geometry.log_limit)) {
    return tl::make_unexpected("invalid transaction log positions");
  }
  return {};
}

Geometry geometry_of(const session_layout::Header& header) noexcept {
  return {
      .slots = header.slots, .output_limit = header.output_limit, .log_limit = header.log_limit};
}

Result<void, const char*> check_header(const session_layout::Header& header,
                                       std::uint64_t size) noexcept {
  if (header.magic != session_layout::kMagic) return tl::make_unexpected("not a session area");
  if (header.version < session_layout::kOldestVersion ||
      header.version > session_layout::kVersion ||
      header.control_size != sizeof(session_layout::Control)) {
    return tl::make_unexpected("unsupported layout version");
  }
  if (header.checksum != session_layout::checksum(header) || header.slots == 0 ||
      header.slots > session_layout::kMaxSlots) {
    return tl::make_unexpected("corrupt header");
  }
  for (const std::uint64_t limit : {header.output_limit, header.log_limit}) {
    if (limit < session_layout::kMinLimit || limit > session_layout::kMaxLimit)
      return tl::make_unexpected("corrupt header");
  }
  if (geometry_of(header).size() != size)
    return tl::make_unexpected("size does not match the header");
  return {};
}

}  // namespace

SessionArea::SessionArea(AreaFile file)
    : file_(std::move(file)), header_(reinterpret_cast<session_layout::Header*>(file_.at(0))) {
  pool_.spare.reserve(SessionRegion::kMaxSpare);
}

SessionArea::~SessionArea() {
  for (std::uint32_t index = 0; index < slots_.size(); ++index) {
    if (slots_[index]) set_access(file_, geometry(), index, true);
  }
}

Result<std::unique_ptr<SessionArea>> SessionArea::create(const Options& options) {
  const Geometry geometry{
      .slots = std::clamp<std::uint32_t>(options.slots, 1, session_layout::kMaxSlots),
      .output_limit = normalise_limit(options.output_limit),
      .log_limit = normalise_limit(options.log_limit)};
  auto file = VXS_TRY(AreaFile::create(geometry.size()));
  VXS_TRY(file.map_front(geometry.block(geometry.slots)));
  if (!file.reserve(0, session_layout::kStatesOffset + kPage)) {
    return io_error("cannot allocate the session area header: out of memory");
  }
  std::unique_ptr<SessionArea> area(new SessionArea(std::move(file)));
  session_layout::Header& header = area->header();
  header = session_layout::Header{};
  header.magic = session_layout::kMagic;
  header.version = session_layout::kVersion;
  header.control_size = sizeof(session_layout::Control);
  header.slots = static_cast<std::uint32_t>(geometry.slots);
  header.output_limit = geometry.output_limit;
  header.log_limit = geometry.log_limit;
  header.checksum = session_layout::checksum(header);
  return area;
}

Geometry SessionArea::geometry() const noexcept { return geometry_of(header()); }

SessionSlot& SessionArea::slot(std::uint32_t index) {
  auto& slot = slots_[index];
  if (!slot) slot.reset(new SessionSlot(pool_, geometry(), index));
  return *slot;
}

std::optional<std::uint32_t> SessionArea::take_free_slot() {
  if (warm_slots_.empty() && free_slots_.empty()) {
    const auto index = static_cast<std::uint32_t>(slots_.size());
    const std::uint64_t state = session_layout::kStatesOffset + index * sizeof(std::uint32_t);
    if (state % kPage == 0 && !file_.reserve(state, kPage)) return std::nullopt;
    slots_.emplace_back();
    free_slots_.push_back(index);
    store_word(header().used_slots, slots_.size());
  }
  auto& free_list = warm_slots_.empty() ? free_slots_ : warm_slots_;
  const std::uint32_t index = free_list.back();
  if (warm_slots_.empty() && !file_.reserve(geometry().block(index), session_layout::kBlockSize)) {
    return std::nullopt;
  }
  free_list.pop_back();
  return index;
}

Result<SessionSlot*, int> SessionArea::open_slot(const NewSlot& params) {
  const bool is_ring = params.kind == SessionKind::kRing;
  const bool is_guest = is_ring && !params.host_ring && params.peer.domid != 0;
  if (!has_free_slot(is_guest)) return tl::make_unexpected(ENOSPC);
  const auto taken = take_free_slot();
  if (!taken) return tl::make_unexpected(ENOMEM);
  const std::uint32_t index = *taken;
  SessionSlot& opened = slot(index);
  set_access(file_, geometry(), index, true);
  opened.initialize();
  session_layout::Control& control = *opened.control_;
  control.connection = params.connection;
  control.descriptor = params.descriptor;
  control.kind = static_cast<std::uint32_t>(params.kind);
  control.domid = params.peer.domid;
  control.pid = params.peer.pid;
  opened.set_forwarded(params.peer.host, params.peer.uid);
  control.features = params.peer.features;
  control.ring_reset_seq = params.ring_reset_seq;
  opened.set_command(params.peer.command);
  VXS_CRASH_POINT("slot-filled");
  store_word(states()[index], control.kind);
  ++open_count_;
  if (is_ring) ++ring_count_;
  return &opened;
}

void SessionArea::close_slot(SessionSlot& slot) noexcept {
  const std::uint32_t index = slot.index();
  if (slot.kind() == SessionKind::kRing) --ring_count_;
  store_word(states()[index], session_layout::kFree);
  VXS_CRASH_POINT("slot-freed");
  --open_count_;
  if (crash_ && crash_->slot == index) crash_.reset();
  const bool keep_warm = warm_slots_.size() < kWarmSlots;
  slot.release(keep_warm);
  set_access(file_, geometry(), index, false);
  (keep_warm ? warm_slots_ : free_slots_).push_back(index);
  // Two blocks share a page.
  const std::uint32_t other = index ^ 1U;
  if (keep_warm || (other < slots_.size() && states()[other] != kFree)) return;
  if (std::ranges::count(warm_slots_, other) == 0)
    file_.release_pages(geometry().block(index & ~1U), kPage);
}

std::vector<SessionSlot*> SessionArea::open_slots() const {
  std::vector<SessionSlot*> open;
  open.reserve(open_count_);
  for (const auto& slot : slots_) {
    if (slot && states()[slot->index()] != session_layout::kFree) open.push_back(slot.get());
  }
  return open;
}

// --- poison request detection ----------------------------------------------------

// Header::in_flight is left unchanged, so a crash before the next begin_request() does not increase
// the count.
void SessionArea::adopt_crash() {
  constexpr unsigned kMaxCount = (1U << kCountBits) - 1;
  const std::uint64_t word = header().in_flight;
  const std::uint64_t index = (word >> (kOrdinalBits + kCountBits)) - 1;
  if (word == 0 || index >= slots_.size() || !slots_[index] ||
      states()[index] == session_layout::kFree) {
    return;
  }
  const std::uint64_t handled = slots_[index]->progress().handled;
  const std::uint64_t ordinal_distance = (word - handled) & kOrdinalMask;
  if (ordinal_distance == 0 || ordinal_distance > kOrdinalMask / 2)
    return;  // the reply was already published
  const auto count = static_cast<unsigned>(word >> kOrdinalBits) & kMaxCount;
  crash_ = Crash{.slot = static_cast<std::uint32_t>(index),
                 .ordinal = handled + ordinal_distance,
                 .count = std::min(count + 1, kMaxCount)};
}

// --- Adopting the previous process's area -----------------------------------
//
// A crashing process may have corrupted the area, so it is validated, but only far enough to rule
// out out-of-bounds accesses. Other corruption cannot be detected.

Result<std::unique_ptr<SessionArea>> SessionArea::adopt(Descriptor fd, bool requires_all) {
  auto file = VXS_TRY(AreaFile::adopt(std::move(fd)));
  session_layout::Header header{};
  if (::pread(file.fd(), &header, sizeof header, 0) != sizeof header) header = {};
  const auto valid = check_header(header, file.size());
  if (!valid) return damaged(fmt::format("invalid session area: {}", valid.error()));
  VXS_TRY(file.map_front(geometry_of(header).block(header.slots)));
  std::unique_ptr<SessionArea> area(new SessionArea(std::move(file)));
  area->slots_.resize(std::min<std::uint64_t>(header.used_slots, header.slots));
  area->pool_.is_adopting = true;
  VXS_TRY(area->adopt_slots(requires_all));
  area->pool_.is_adopting = false;
  area->adopt_crash();
  area->release_unused_pages();
  session_layout::store_word(area->header().restarts, area->restarts() + 1);
  return area;
}

Result<void> SessionArea::adopt_slots(bool requires_all) {
  const Geometry layout = geometry();
  std::unordered_set<ConnectionId> seen;
  for (std::uint32_t index = 0; index < slots_.size(); ++index) {
    const std::uint32_t state = states()[index];
    if (state == kFree) continue;
    const auto& control =
        *reinterpret_cast<const session_layout::Control*>(file_.at(layout.block(index)));
    auto valid = check_slot(control, state, layout);
    if (valid && !seen.insert(control.connection).second)
      valid = tl::make_unexpected("duplicate connection ID");
    if (valid && !slot(index).restore()) {
      slots_[index].reset();
      valid = tl::make_unexpected("cannot map its buffers");
    }
    if (valid) {
      ++open_count_;
      if (slot(index).kind() == SessionKind::kRing) ++ring_count_;
    } else {
      corruption_messages_.push_back(
          fmt::format("slot {} (connection {}, descriptor client-{}): {}", index,
                      control.connection, control.descriptor, valid.error()));
      if (requires_all)
        return damaged("cannot restore the session area: " + corruption_messages_.back());
      session_layout::store_word(states()[index], kFree);
    }
  }
  return {};
}

// Releases all pages that the open slots do not need, and builds the free list. Such pages exist if
// the previous process cached them for reuse or crashed while freeing them.
void SessionArea::release_unused_pages() {
  const Geometry layout = geometry();
  std::uint64_t unused_from = layout.block(0);
  // Releases everything between the previous range and this one.
  const auto keep = [&](std::uint64_t offset, std::uint64_t size) {
    file_.release_pages(unused_from, offset - unused_from);
    unused_from = offset + size;
  };
  const std::vector<SessionSlot*> open = open_slots();
  for (const SessionSlot* slot : open)
    keep(layout.block(slot->index()), session_layout::kBlockSize);
  for (SessionSlot* slot : open) {
    for (const SessionRegion* region : slot->regions()) {
      if (region->size() != 0) keep(region->offset(), region->size());
    }
  }
  keep(layout.size(), 0);
  for (auto index = static_cast<std::uint32_t>(slots_.size()); index-- > 0;) {
    if (states()[index] == kFree) free_slots_.push_back(index);
  }
}

}  // namespace vxs::daemon
