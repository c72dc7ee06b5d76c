// Parses the access log of oxenstored (tools/ocaml/xenstored/logging.ml in Xen), as written to its
// own file or to syslog:
//
//     [20261227T12:43:11.527Z]  A17.3        write     /local/domain/5/name web1
//     Dec 27 12:43:11 xen1 oxenstored:  D5           error     EACCES
//
// A17 is a socket connection, D5 is the ring of a domain, and .3 is a transaction. By default the
// log omits reads, successful replies, and the start and the abort of a transaction. A syslog that
// drops debug messages also lacks the lines for connections, commits and conflicts.
//
// xapi's fork of oxenstored calls these clients "DOM0 (ANON CONN #17)" and "DOM5".
#pragma once

#include <optional>
#include <string_view>

#include "tools/vxs/ingest/line_repair.hh"
#include "tools/vxs/ingest/log_event.hh"

namespace vxs::ingest {

/// Returns the timestamp if `line` is a record of an access log.
[[nodiscard]] std::optional<Timestamp> access_log_timestamp(std::string_view line);

[[nodiscard]] LineSyntax access_log_syntax();

void parse_access_log(LogContext& context);

}  // namespace vxs::ingest
