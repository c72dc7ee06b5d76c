#include "daemon/session/session_area.hh"

#include <algorithm>
#include <cerrno>

#include "store/base/crash_point.hh"

#if defined(VXS_ASAN)
#include <sanitizer/asan_interface.h>

#include "store/base/result.hh"
#endif

namespace vxs::daemon {
namespace {

using session_layout::Control;
using session_layout::Geometry;
using session_layout::Header;
using session_layout::kCountBits;
using session_layout::kOrdinalBits;
using session_layout::kOrdinalMask;
using session_layout::kPage;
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
  // Cover only the first kMinLimit bytes of each stream, which exist for any configured limit.
  constexpr std::uint64_t kOfStream = session_layout::kMinLimit;
  set(file.at(layout.block(index)), session_layout::kBlockSize);
  set(file.at(layout.data(index)), kOfStream);
  set(file.at(layout.data(index) + layout.output_limit * session_layout::kRegionFactor), kOfStream);
#endif
}

}  // namespace

SessionArea::SessionArea(AreaFile file)
    : file_(std::move(file)), header_(reinterpret_cast<Header*>(file_.at(0))) {}

SessionArea::~SessionArea() {
  for (std::uint32_t index = 0; index < slots_.size(); ++index) {
    if (slots_[index]) set_access(file_, geometry(), index, true);
  }
}

Result<std::unique_ptr<SessionArea>, std::string> SessionArea::create(const Options& options) {
  const Geometry geometry{
      .slots = std::clamp<std::uint32_t>(options.slots, 1, session_layout::kMaxSlots),
      .output_limit = normalise_limit(options.output_limit),
      .log_limit = normalise_limit(options.log_limit)};
  auto file = VXS_TRY(AreaFile::create(geometry.size()));
  if (!file.reserve(0, geometry.block(0))) {
    return tl::make_unexpected(
        std::string("cannot allocate the session area header: out of memory"));
  }
  file.exclude_from_core_dumps(geometry.data(0));
  std::unique_ptr<SessionArea> area(new SessionArea(std::move(file)));
  area->is_private_ = options.is_private;
  Header& header = area->header();
  header = Header{};
  header.magic = session_layout::kMagic;
  header.version = session_layout::kVersion;
  header.control_size = sizeof(Control);
  header.slots = static_cast<std::uint32_t>(geometry.slots);
  header.output_limit = geometry.output_limit;
  header.log_limit = geometry.log_limit;
  header.checksum = session_layout::checksum(header);
  area->slots_.resize(geometry.slots);
  for (std::uint32_t index = header.slots; index-- > 0;) area->free_slots_.push_back(index);
  return area;
}

Geometry SessionArea::geometry() const noexcept {
  return {.slots = header().slots,
          .output_limit = header().output_limit,
          .log_limit = header().log_limit};
}

SessionSlot& SessionArea::slot(std::uint32_t index) {
  auto& slot = slots_[index];
  if (!slot) {
    const Geometry layout = geometry();
    slot.reset(new SessionSlot(file_, index, layout.block(index), layout.data(index),
                               layout.output_limit, layout.log_limit, is_private_));
  }
  return *slot;
}

Result<SessionSlot*, int> SessionArea::open_slot(const NewSlot& params) {
  const bool is_ring = params.kind == SessionKind::kRing;
  const bool is_guest = is_ring && !params.host_ring && params.peer.domid != 0;
  auto& free_list = warm_slots_.empty() ? free_slots_ : warm_slots_;
  if (free_list.empty() || !has_free_slot(is_guest)) return tl::make_unexpected(ENOSPC);
  const std::uint32_t index = free_list.back();
  if (warm_slots_.empty() && !file_.reserve(geometry().block(index), kPage)) {
    return tl::make_unexpected(ENOMEM);
  }
  SessionSlot& opened = slot(index);
  free_list.pop_back();
  set_access(file_, geometry(), index, true);
  opened.initialize();
  Control& control = *opened.control_;
  control.connection = params.connection;
  control.descriptor = params.descriptor;
  control.kind = static_cast<std::uint32_t>(params.kind);
  control.domid = params.peer.domid;
  control.pid = params.peer.pid;
  control.uid = params.peer.uid;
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

}  // namespace vxs::daemon
