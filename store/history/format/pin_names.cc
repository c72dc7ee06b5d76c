#include "store/history/format/pin_names.hh"

#include <algorithm>
#include <functional>
#include <map>

#include "store/base/numbers.hh"
#include "store/history/format/epochs.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kMaxNameLength = 100;
/// Maximum length of the VM name within the name of a crash pin.
constexpr std::size_t kMaxVmNameLength = 60;

bool is_letter(char c) noexcept { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z'); }
bool is_pin_name_char(char c) noexcept {
  return is_letter(c) || (c >= '0' && c <= '9') || c == '-' || c == '_' || c == '.';
}

/// Returns the sequence number at the end of a crash pin's name.
Seq crash_pin_seq(std::string_view name) noexcept {
  name.remove_prefix(name.rfind('-') + 1);
  return consume_integer<Seq>(name).value_or(0);
}

/// Returns the part of a crash pin's name that identifies the VM.
std::string_view crash_pin_vm(std::string_view name) noexcept {
  return name.substr(0, name.rfind('-'));
}

}  // namespace

bool is_pin_name(std::string_view name) noexcept {
  return !name.empty() && name.size() <= kMaxNameLength && is_letter(name.front()) &&
         std::ranges::all_of(name, is_pin_name_char) && name.find("..") == std::string_view::npos &&
         !name.ends_with('.') && !name.ends_with(".lock");
}

std::string crash_pin_name(std::string_view vm, DomId domid, Seq seq) {
  std::string name(kCrashPinPrefix);
  for (const char c : vm.substr(0, kMaxVmNameLength)) {
    if (is_pin_name_char(c) && !(c == '.' && name.ends_with('.'))) name += c;
  }
  if (name.size() == kCrashPinPrefix.size()) name += "dom" + std::to_string(domid);
  return name + '-' + std::to_string(seq);
}

std::vector<std::string> excess_crash_pins(const std::vector<std::string>& names) {
  std::vector<std::string_view> crashes;
  for (const std::string& name : names) {
    if (name.starts_with(kCrashPinPrefix)) crashes.emplace_back(name);
  }
  std::ranges::sort(crashes, std::greater(), crash_pin_seq);
  std::vector<std::string> excess;
  std::map<std::string_view, std::size_t> pins_per_vm;
  for (const std::string_view name : crashes) {
    if (++pins_per_vm[crash_pin_vm(name)] > kMaxCrashPinsPerVm) excess.emplace_back(name);
  }
  return excess;
}

std::string crash_pin_to_evict(std::vector<CrashPinUsage> pins) {
  std::ranges::sort(pins, {}, [](const CrashPinUsage& pin) { return crash_pin_seq(pin.name); });
  struct VmUsage {
    std::size_t pins = 0;
    std::uint64_t amount = 0;
  };
  std::map<std::string_view, VmUsage> vms;
  for (const CrashPinUsage& pin : pins) {
    VmUsage& vm = vms[crash_pin_vm(pin.name)];
    ++vm.pins;
    vm.amount += pin.amount;
  }
  // max_element() returns the first, and thus the oldest, of equal pins.
  return std::ranges::max_element(pins, {},
                                  [&vms](const CrashPinUsage& pin) {
                                    const VmUsage& vm = vms.at(crash_pin_vm(pin.name));
                                    return vm.pins > 1 ? vm.amount : 0;
                                  })
      ->name;
}

}  // namespace vxs::store
