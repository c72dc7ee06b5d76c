// Converts between SystemState and the entries of checkpoint sections 10 to 13 (see
// docs/internals/journal-format.md). Like the nodes of a checkpoint, the entries are sequences of
// untagged values, not protobuf messages.
#pragma once

#include <functional>
#include <string_view>

#include "store/base/varint.hh"
#include "store/journal/format/checkpoint_format.hh"
#include "store/state/system_state.hh"

namespace vxs::store {

using EntrySink = std::function<void(Section section, std::string_view entry)>;

/// Passes every entry to `sink`, section by section. A connection precedes its watches, and a
/// domain precedes its quotas. An empty state produces no entries.
void write_system_entries(const SystemState& state, const EntrySink& sink);

/// Rebuilds a SystemState from the blocks of one checkpoint.
class SystemLoader {
 public:
  [[nodiscard]] static bool handles(std::uint16_t section) noexcept;
  /// Returns false if the payload is invalid. REQUIRES: handles(section).
  [[nodiscard]] bool load_block(std::uint16_t section, std::string_view payload);
  [[nodiscard]] SystemState& state() noexcept { return state_; }

 private:
  [[nodiscard]] bool load_connection(VarintReader& in);
  [[nodiscard]] bool load_watch(VarintReader& in);
  [[nodiscard]] bool load_domain(VarintReader& in);
  [[nodiscard]] bool load_quota(VarintReader& in);

  SystemState state_;
};

}  // namespace vxs::store
