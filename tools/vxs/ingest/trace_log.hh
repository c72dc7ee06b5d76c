// Parses the trace log of C xenstored (`xenstored -T FILE`; trace_io() in tools/xenstored/core.c in
// Xen). A request or reply has one of these forms:
//
//     IN 0x562a010f1950 20261227 12:43:11 WRITE (/local/domain/5/name web1)     up to Xen 4.17
//     io: OUT 0x562a010f1950 20261227 12:43:11 WRITE (OK )                      4.18
//     io: OUT 0x562a010f1950 (d0) 20261227 12:43:11 ERROR (EACCES )             from 4.19
//
// The payload is not escaped, so it may span lines. The address identifies a connection. The log
// has no transaction IDs, so a request belongs to its connection's newest open transaction, unless
// the way in which a ring's transaction fails shows otherwise.
#pragma once

#include <optional>
#include <string_view>

#include "tools/vxs/ingest/line_repair.hh"
#include "tools/vxs/ingest/log_event.hh"

namespace vxs::ingest {

/// Returns the timestamp if `line` starts a request or reply of a trace log.
[[nodiscard]] std::optional<Timestamp> trace_log_timestamp(std::string_view line);

[[nodiscard]] LineSyntax trace_log_syntax();

void parse_trace_log(LogContext& context);

}  // namespace vxs::ingest
