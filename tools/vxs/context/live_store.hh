// Resolves PATH arguments against the running daemon through libxenstore, without using the
// history.
#pragma once

#include <string>
#include <string_view>

#include "daemon/client/query/open_store.hh"
#include "store/base/result.hh"

namespace vxs::tools {

/// A PATH argument for a node that exists now or may be created later: "/local/domain/7/name", or
/// "web1:name" relative to a VM's domain path. The VM may not be in the history yet, so the syntax
/// for past instances (store/history/reader/vm.hh) is not supported.
struct LivePath {
  std::string vm{};  ///< "web1", "web1/7", "7" or "dom7"; empty if `path` is absolute.
  /// The canonical path. If `vm` is set, only the part after its domain path, such as "" or
  /// "/device/vif/0/state".
  std::string path;
};
/// Parses a PATH argument without looking up the VM. Errors: kInvalid.
[[nodiscard]] Result<LivePath> parse_live_path(std::string_view text);
/// Returns the domain path of `vm` (see LivePath::vm), or "" if no such VM exists.
[[nodiscard]] std::string find_domain_path(xs_handle* store, const std::string& vm);

}  // namespace vxs::tools
