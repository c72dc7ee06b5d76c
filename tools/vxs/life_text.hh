// How a life of a VM, times and durations look. `why`, `lives`, `diff --starts` and `report` share
// it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "store/diagnosis/diagnosis.hh"
#include "store/diagnosis/life.hh"
#include "tools/vxs/json.hh"

namespace vxs::tools {

/// "777 ms", "4.4 s", "35 min", "12 d".
[[nodiscard]] std::string duration(std::int64_t us);
/// "2026-12-19 22:35:14.328", local.
[[nodiscard]] std::string to_millisecond(std::int64_t time_us);
/// "22:35:14.328", local.
[[nodiscard]] std::string clock_time(std::int64_t time_us);

/// Guests and clients choose states, errors and names of programs. Output escapes all but newlines
/// and tabs; this does those.
[[nodiscard]] std::string on_one_line(std::string_view text);

/// What the VM was called in this life; "" if it had no name.
[[nodiscard]] std::string name_of(const diagnosis::Life& life);
/// "web1 (dom7)", "dom7" for one without a name: what find_vm() understands.
[[nodiscard]] std::string label_of(const diagnosis::Life& life);
[[nodiscard]] std::int64_t begin_of(const diagnosis::Life& life);
/// When the VM was gone; nothing: it is there.
[[nodiscard]] std::optional<std::int64_t> end_of(const diagnosis::Life& life);

/// "connected", "failed" for the device that is the cause, "did-not-get-that-far", "removed",
/// "not-needed".
[[nodiscard]] std::string_view outcome_of(const diagnosis::Device& device,
                                          const diagnosis::Diagnosis& diagnosis);

/// vm, domid, incarnation, from, to, known_until, shutdown, shutdown_time.
[[nodiscard]] Json life_json(const diagnosis::Life& life);
/// kind, device, text, since, may_still_come; null if there is no cause.
[[nodiscard]] Json cause_json(const diagnosis::Diagnosis& diagnosis);
/// class, id, outcome, from, to, connected_after_us.
[[nodiscard]] Json device_json(const diagnosis::Device& device,
                               const diagnosis::Diagnosis& diagnosis);

}  // namespace vxs::tools
