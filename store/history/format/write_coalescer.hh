// Coalesces repeated writes to the same key in the message of an hourly rollup commit.
#pragma once

#include <string>
#include <string_view>

namespace vxs::store {

/// `lines` is the record list of a squashed commit (see append_record_lines() in
/// message_builder.hh). Returns the same list with each run of more than eight writes to one key by
/// one client or guest replaced by a single write in the run's last record: `write /a 1→9 ×118`.
/// Records that are left without requests are dropped. `lines` may contain earlier output of this
/// function.
[[nodiscard]] std::string coalesce_writes(std::string_view lines);

}  // namespace vxs::store
