#include "store/xen/device.hh"
#include "store/base/numbers.hh"

#include <algorithm>
#include <optional>

namespace vxs::xen {
namespace {

constexpr std::string_view kDigits = "0123456789";
constexpr std::uint32_t kLetters = 26;

struct Disk {
  std::string_view prefix;      ///< "xvd", "sd" or "hd"
  std::uint32_t number = 0;     ///< 0 for xvda
  std::uint32_t partition = 0;  ///< 0 for the whole disk
};

/// Parses a decimal number without leading zeros.
std::optional<std::uint32_t> parse_decimal(std::string_view text) {
  if (text.empty() || (text.size() > 1 && text.front() == '0')) return std::nullopt;
  return parse_integer<std::uint32_t>(text);
}

/// Decodes a virtual device number. Returns nullopt for other frontend types and reserved numbers.
std::optional<Disk> decode_disk(std::string_view type, std::string_view id) {
  const auto number = parse_decimal(id);
  if (type != "vbd" || !number) return std::nullopt;
  const std::uint32_t major = *number >> 8;
  const std::uint32_t minor = *number & 0xff;
  if (*number >> 28 == 1) return Disk{"xvd", major & 0xfffff, minor};
  if (major == 202) return Disk{"xvd", minor >> 4, minor & 0xf};
  if (major == 8) return Disk{"sd", minor >> 4, minor & 0xf};
  if ((major == 3 || major == 22) && minor < 128) {
    return Disk{"hd", (major == 3 ? 0U : 2U) + (minor >> 6), minor & 0x3f};
  }
  return std::nullopt;
}

/// Returns the part of a disk name after its prefix: "a", "b2", "tq37".
std::string disk_suffix(const Disk& disk) {
  std::string suffix;
  for (std::uint32_t rest = disk.number + 1; rest != 0; rest = (rest - 1) / kLetters) {
    suffix.insert(suffix.begin(), static_cast<char>('a' + (rest - 1) % kLetters));
  }
  return disk.partition == 0 ? suffix : suffix + std::to_string(disk.partition);
}

DeviceMatch match_disk(std::string_view input, const Disk& disk) {
  const std::string numeric = 'd' + std::to_string(disk.number);
  if (input == numeric + 'p' + std::to_string(disk.partition) ||
      (input == numeric && disk.partition == 0)) {
    return disk.prefix == "xvd" ? DeviceMatch::kExact : DeviceMatch::kSameDiskNumber;
  }
  for (const std::string_view prefix : {"xvd", "sd", "hd"}) {
    if (input == std::string(prefix) + disk_suffix(disk)) {
      return prefix == disk.prefix ? DeviceMatch::kExact : DeviceMatch::kSameDiskNumber;
    }
  }
  return DeviceMatch::kNone;
}

}  // namespace

std::string device_name(std::string_view type, std::string_view id) {
  type = frontend_class(type);
  if (const auto disk = decode_disk(type, id)) {
    return std::string(disk->prefix) + disk_suffix(*disk);
  }
  const bool ends_in_digit = !type.empty() && kDigits.find(type.back()) != std::string_view::npos;
  const bool is_numeric = id.find_first_not_of(kDigits) == std::string_view::npos;
  return std::string(type).append(is_numeric && !ends_in_digit ? "" : "/").append(id);
}

DeviceClass find_device_class(std::string_view backend_class) noexcept {
  const auto* const row = std::ranges::find(kDeviceClasses, backend_class, &DeviceClass::backend);
  return row != kDeviceClasses.end() ? *row : DeviceClass{backend_class, backend_class};
}

std::string_view disk_image(std::string_view params) noexcept {
  for (const std::string_view format : {"aio:", "qcow:", "qcow2:", "qed:", "vhd:"}) {
    if (params.starts_with(format)) return params.substr(format.size());
  }
  return params;
}

std::string_view frontend_class(std::string_view backend_class) noexcept {
  return find_device_class(backend_class).frontend;
}

DeviceMatch match_device(std::string_view input, DomId domid, std::string_view type,
                         std::string_view id) {
  const auto is_id_after = [&](std::string_view prefix) {
    return input.starts_with(prefix) && input.substr(prefix.size()) == id;
  };
  const auto is_id_after_type = [&](std::string_view name) {
    return input.starts_with(name) && (is_id_after(name) || is_id_after(std::string(name) + ' ') ||
                                       is_id_after(std::string(name) + '/'));
  };
  if (input == type || input == id) return DeviceMatch::kExact;
  type = frontend_class(type);
  const auto is_alias = [&](const DeviceClass& row) {
    return row.frontend == type && is_id_after_type(row.backend);
  };
  if (input == type || is_id_after_type(type) || std::ranges::any_of(kDeviceClasses, is_alias)) {
    return DeviceMatch::kExact;
  }
  if (type == "vif" && (is_id_after("eth") || is_id_after("vif" + std::to_string(domid) + '.'))) {
    return DeviceMatch::kExact;
  }
  const auto disk = decode_disk(type, id);
  return disk ? match_disk(input, *disk) : DeviceMatch::kNone;
}

std::string_view xenbus_state(std::string_view value) noexcept {
  if (value.size() != 1 || value[0] < '1' || value[0] > '8') return {};
  return kXenbusStates[static_cast<std::size_t>(value[0] - '0')];
}

}  // namespace vxs::xen
