#include "store/history/writer/device_changes.hh"

#include <algorithm>

#include "store/base/text.hh"
#include "store/xen/paths.hh"
#include "store/xen/place.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kMaxShortPath = 160;
/// Large enough for the error messages of hotplug scripts.
constexpr std::size_t kMaxShortValue = 512;
/// Large enough for a frontend that publishes the rings of many queues in one transaction.
constexpr std::size_t kMaxShortRecord = 16U << 10U;

bool is_in_backends(const xen::Place& place) noexcept {
  return place.area == xen::Area::kBackends || place.area == xen::Area::kBackendErrors;
}

}  // namespace

std::optional<BackendChanges> backend_changes(std::span<const Change> changes) noexcept {
  std::optional<BackendChanges> all;
  for (const Change& change : changes) {
    if (change.implicit) continue;
    const xen::Place place = xen::parse(change.path);
    if (!is_in_backends(place) || (all && all->guest != place.domid)) return std::nullopt;
    if (!all) all = BackendChanges{.guest = *place.domid};
    if (place.key.empty()) all->affects_directory = true;
  }
  return all;
}

bool is_backend_response(std::string_view path) noexcept {
  const std::string_view key = path.substr(path.rfind('/') + 1);
  return key == "state" || key == "error" || key == "hotplug-status" || key == "hotplug-error" ||
         key == "kthread-pid" || key.starts_with("feature-");
}

bool is_signal_path(std::string_view path) noexcept {
  if (!xen::consume_domain_path(path)) return false;
  const std::string_view directory = consume_until(path, '/');
  return directory == "device" || directory == "control" || directory == "error";
}

bool may_hold_device(std::string_view path) noexcept {
  constexpr std::ptrdiff_t kKeyLevel = 8;  // /local/domain/N/backend/TYPE/GUEST/DEVICE/KEY
  return path.size() <= kMaxShortPath && std::ranges::count(path, '/') <= kKeyLevel;
}

bool are_short(std::span<const Change> changes) noexcept {
  std::size_t bytes = 0;
  for (const Change& change : changes) {
    if (change.path.size() > kMaxShortPath || change.value.size() > kMaxShortValue) return false;
    bytes += change.path.size() + change.value.size();
  }
  return bytes <= kMaxShortRecord;
}

bool is_reserved_path(std::string_view path, DomId guest) noexcept {
  if (is_in_backends(xen::parse(path))) return true;
  return is_signal_path(path) && xen::consume_domain_path(path) == guest;
}

bool fits_reserve(std::span<const Change> changes, DomId guest) noexcept {
  return are_short(changes) && std::ranges::all_of(changes, [guest](const Change& change) {
           return change.implicit || is_reserved_path(change.path, guest);
         });
}

}  // namespace vxs::store
