// Recognises the nodes whose paths denote a secret. vxenstored.toml(5) documents the rules under
// redact-secrets.
#pragma once

#include <string_view>

#include "protocol/credential_words.hh"

namespace vxs::store {

/// Returns true if the name of the node at `path`, or of one of its ancestors, denotes a
/// credential, as in "console/vnc-pass" and "secrets/db". `use` is kBasicNode or kNode; the latter
/// includes the nodes that carry provisioning payloads. Takes time linear in the length of the
/// path.
[[nodiscard]] bool is_credential_path(std::string_view path,
                                      protocol::NameUse use = protocol::NameUse::kBasicNode);

}  // namespace vxs::store
