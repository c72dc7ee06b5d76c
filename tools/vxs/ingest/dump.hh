// Parses the output of xenstore-ls (do_ls() in tools/xs-clients/xenstore_client.c in Xen):
//
//     /local/domain/5/name = "web1"   (n0,r5)                  with -f and -p
//        name = "web1" . . . . . . . . . . . . . . .  (n0,r5)  with -p; one space per level
//
// The indented form does not show the path that was listed. That path is taken from the command
// line above the listing, from the caller, or from nodes that refer to their own location.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "tools/vxs/ingest/history_sink.hh"
#include "tools/vxs/ingest/input.hh"
#include "tools/vxs/ingest/line_repair.hh"

namespace vxs::ingest {

[[nodiscard]] bool is_dump_line(std::string_view line);
[[nodiscard]] LineSyntax dump_syntax();

/// Adds a node and its missing ancestors. `path` must be canonical, and `entries` is empty if the
/// permissions are unknown. Returns false if the node is invalid.
[[nodiscard]] bool add_listed_node(WorkingTree& state, const std::string& path,
                                   std::string_view value,
                                   std::span<const protocol::PermEntry> entries);

/// Adds the nodes in `inputs` to `state`, and describes the result. `root` is the canonical path
/// that was listed, or empty if it is unknown. A truncated value ends with "...".
///
/// Listings are merged. A repeated node may belong to another moment or host, so it ends the input
/// with a warning, and the result is partial.
[[nodiscard]] store::HistorySource parse_dump(std::span<const Input> inputs,
                                              const std::string& root, WorkingTree& state,
                                              Warnings& warnings);

}  // namespace vxs::ingest
