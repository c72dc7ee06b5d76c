// Adoption of the session area left by the previous process. A crashing process may have corrupted
// the area, so it is validated, but only far enough to rule out out-of-bounds accesses. Other
// corruption cannot be detected.
#include <fmt/format.h>

#include <unordered_set>

#include "daemon/session/session_area.hh"
#include "store/base/result.hh"

namespace vxs::daemon {
namespace {

using session_layout::Control;
using session_layout::Geometry;
using session_layout::Header;
using session_layout::kFree;
using session_layout::kRegionFactor;
using session_layout::PositionSet;

/// Upper bound on stream positions. No real stream reaches it, and adding the capacity of a slot to
/// a valid position cannot overflow.
constexpr std::uint64_t kMaxPosition = std::uint64_t{1} << 62;

bool is_valid_input(const Control& control, const PositionSet& set) noexcept {
  if (control.in_end > kMaxPosition || control.in_origin > set.in_begin ||
      set.in_begin > control.in_end) {
    return false;
  }
  return control.in_end - control.in_origin <= session_layout::kInputSize;
}

bool is_valid_stream(std::uint64_t begin, std::uint64_t consumed, std::uint64_t end,
                     std::uint64_t origin, std::uint64_t limit) noexcept {
  // A corrupt origin yields an offset far beyond the region.
  const std::uint64_t offset = begin - origin;
  return end <= kMaxPosition && begin <= consumed && consumed <= end && end - begin <= limit &&
         offset <= limit * kRegionFactor - (end - begin);
}

/// Validates a slot. The error names the invalid part.
Result<void, const char*> check_slot(const Control& control, std::uint32_t state,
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
                       geometry.output_limit) ||
      uncounted_bytes > set.out_end - control.out_sent) {
    return tl::make_unexpected("invalid output positions");
  }
  if (!is_valid_stream(set.log_begin, set.log_begin, set.log_end, set.log_origin,
                       geometry.log_limit)) {
    return tl::make_unexpected("invalid transaction log positions");
  }
  return {};
}

Result<void, const char*> check_header(const Header& header, std::uint64_t size) noexcept {
  if (header.magic != session_layout::kMagic) return tl::make_unexpected("not a session area");
  if (header.version < session_layout::kOldestVersion ||
      header.version > session_layout::kVersion || header.control_size != sizeof(Control)) {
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
  const Geometry geometry{
      .slots = header.slots, .output_limit = header.output_limit, .log_limit = header.log_limit};
  if (geometry.size() != size) return tl::make_unexpected("size does not match the header");
  return {};
}

}  // namespace

Result<std::unique_ptr<SessionArea>, std::string> SessionArea::adopt(Descriptor fd) {
  auto file = VXS_TRY(AreaFile::adopt(std::move(fd)));
  const auto valid = file.size() < sizeof(Header)
                         ? tl::make_unexpected("not a session area")
                         : check_header(*reinterpret_cast<const Header*>(file.at(0)), file.size());
  if (!valid) return tl::make_unexpected(fmt::format("invalid session area: {}", valid.error()));
  std::unique_ptr<SessionArea> area(new SessionArea(std::move(file)));
  area->file_.exclude_from_core_dumps(area->geometry().data(0));
  area->slots_.resize(area->header().slots);
  area->adopt_slots();
  area->adopt_crash();
  area->release_free_slots();
  session_layout::store_word(area->header().restarts, area->restarts() + 1);
  return area;
}

void SessionArea::adopt_slots() {
  const Geometry layout = geometry();
  std::unordered_set<ConnectionId> seen;
  for (std::uint32_t index = 0; index < header().slots; ++index) {
    const std::uint32_t state = states()[index];
    if (state == kFree) continue;
    const auto& control = *reinterpret_cast<const Control*>(file_.at(layout.block(index)));
    auto valid = check_slot(control, state, layout);
    if (valid && !seen.insert(control.connection).second)
      valid = tl::make_unexpected("duplicate connection ID");
    if (valid) {
      slot(index).restore();
      ++open_count_;
      if (slot(index).kind() == SessionKind::kRing) ++ring_count_;
    } else {
      corruption_messages_.push_back(
          fmt::format("slot {} (connection {}, descriptor client-{}): {}", index,
                      control.connection, control.descriptor, valid.error()));
      session_layout::store_word(states()[index], kFree);
    }
  }
}

// Releases the pages of all free slots and builds the free list. Free slots still have pages if the
// previous process cached them for reuse or crashed while closing them.
void SessionArea::release_free_slots() noexcept {
  const Geometry layout = geometry();
  const std::uint32_t count = header().slots;
  std::uint32_t begin = 0;
  for (std::uint32_t index = 0; index <= count; ++index) {
    if (index < count && states()[index] == kFree) continue;
    if (begin < index) {
      file_.release_pages(layout.block(begin), layout.block(index) - layout.block(begin));
      file_.release_pages(layout.data(begin), layout.data(index) - layout.data(begin));
    }
    begin = index + 1;
  }
  for (std::uint32_t index = count; index-- > 0;) {
    if (states()[index] == kFree) free_slots_.push_back(index);
  }
}

}  // namespace vxs::daemon
