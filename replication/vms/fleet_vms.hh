// The VMs of all hosts, as `vxs fleet vms` and `vxs fleet watch` tell of them. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "replication/vms/vm_entry.hh"

namespace vxs::replication {

/// Seconds. A host that beats has been heard of within one or two.
inline constexpr std::int64_t kSilentAfter = 10;

struct FleetHost {
  std::string store;        ///< its own one, which has the host's name
  std::int64_t silent = 0;  ///< seconds since it was heard of
  std::string heard;        ///< when it was heard of last, by its own clock
  std::vector<VmEntry> vms;
  /// XenstoreNote::silent_since: the VMs are those of that time.
  std::string xenstore_silent_since{};

  [[nodiscard]] bool is_live() const noexcept { return silent <= kSilentAfter; }
};

/// A VM that runs twice, so that two may write to one disk.
struct DoubleStart {
  std::string uuid, name;
  std::vector<std::string> hosts;
  std::int64_t seconds = 0;  ///< for so long
};
/// Live hosts that have had one UUID for over a minute. A VM that migrates is no such case: libxl
/// introduces the arriving one after its memory has come, and for the last steps `xl` calls the two
/// NAME--incoming and NAME--migratedaway.
[[nodiscard]] std::vector<DoubleStart> find_double_starts(const std::vector<FleetHost>& hosts);

/// "12 s", "3 min", "5 h", "2 days"
[[nodiscard]] std::string span_text(std::int64_t seconds);

/// Whether a shell pattern ("web*") fits its name or its UUID. Empty: every one fits.
[[nodiscard]] bool fits(const VmEntry& vm, const std::string& pattern);

}  // namespace vxs::replication
