#include "store/history/format/pin_names.hh"

#include <algorithm>
#include <map>
#include <ranges>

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

std::vector<std::string> crash_pins_by_age(const std::vector<std::string>& names) {
  std::vector<std::string> crashes;
  std::ranges::copy_if(names, std::back_inserter(crashes),
                       [](const std::string& name) { return name.starts_with(kCrashPinPrefix); });
  std::ranges::sort(crashes, {}, crash_pin_seq);
  return crashes;
}

std::vector<std::string> excess_crash_pins(const std::vector<std::string>& names) {
  std::vector<std::string> excess;
  std::map<std::string, std::size_t, std::less<>>
      pins_per_vm;  // number of retained pins for each VM name
  std::ptrdiff_t total = 0;
  const std::vector<std::string> crashes = crash_pins_by_age(names);
  for (const std::string& name : crashes | std::views::reverse) {
    std::size_t& vm_count = pins_per_vm[name.substr(0, name.rfind('-'))];
    if (vm_count == kMaxCrashPinsPerVm || total == kMaxPins) {
      excess.push_back(name);
    } else {
      ++vm_count;
      ++total;
    }
  }
  return excess;
}

}  // namespace vxs::store
