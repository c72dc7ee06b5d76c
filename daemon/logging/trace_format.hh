// Formats trace lines as C xenstored does (conformance I10). These functions perform no I/O.
#pragma once

#include <array>
#include <cstdint>
#include <ctime>
#include <optional>
#include <string>
#include <string_view>

#include "protocol/ids.hh"

namespace vxs::logging {

/// Categories of trace lines that can be enabled individually. The values are bit flags.
enum class TraceSwitch : std::uint8_t { kObj = 1, kIo = 2, kWrl = 4, kAcc = 8, kTdb = 16 };

/// obj and io are enabled by default.
inline constexpr std::uint8_t kDefaultTraceSwitches = 3;

/// All switches, in the order in which CONTROL log lists them.
inline constexpr std::array<TraceSwitch, 5> kTraceSwitches{
    TraceSwitch::kObj, TraceSwitch::kIo, TraceSwitch::kWrl, TraceSwitch::kAcc, TraceSwitch::kTdb};

/// Returns "obj", "io", "wrl", "acc" or "tdb".
[[nodiscard]] std::string_view trace_switch_name(TraceSwitch which) noexcept;
[[nodiscard]] std::optional<TraceSwitch> trace_switch_from_name(std::string_view name) noexcept;

/// kIn is a received message and kOut a message sent in a single write. kOutStart and kOutEnd mark
/// a message that took several writes, and kOutError a failed write.
enum class TraceDirection : std::uint8_t { kIn, kOut, kOutStart, kOutEnd, kOutError };

/// Returns a line such as "io: IN 0x55… (d0) 20261122 07:16:00 READ (/local )\n". NULs in the
/// payload become spaces. Unlike in C xenstored, all other bytes that are not printable ASCII are
/// escaped (protocol/escape.hh), so that a guest cannot forge lines. `connection` is an opaque
/// identifier.
[[nodiscard]] std::string trace_io_line(TraceDirection direction, const void* connection,
                                        DomId domid, std::string_view message_name,
                                        std::string_view payload, std::time_t now);

/// Returns a line such as "obj: CREATE connection 0x55…\n". `kind` is "connection", "watch" or
/// "transaction".
[[nodiscard]] std::string trace_object_line(bool created, std::string_view kind,
                                            const void* object);

/// Returns a line such as "wrl: <text>\n". The text is escaped in the same way as a payload.
[[nodiscard]] std::string trace_text_line(TraceSwitch which, std::string_view text);

}  // namespace vxs::logging
