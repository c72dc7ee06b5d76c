// Recognises the nodes whose names denote a credential. vxenstored.toml(5) documents the rule under
// redact-secrets.
#pragma once

#include <string_view>

namespace vxs::store {

/// Returns true if the name of the node at `path`, or of one of its ancestors, denotes a
/// credential, as in "console/vnc-pass" and "secrets/db". Takes time linear in the length of the
/// path.
[[nodiscard]] bool is_credential_path(std::string_view path);

}  // namespace vxs::store
