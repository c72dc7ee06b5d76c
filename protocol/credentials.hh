// Finds and masks the credentials that toolstacks embed in disk targets and command lines. All
// functions are pure and run in time linear in the length of the input.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace vxs::protocol {

/// The placeholder that replaces each credential.
inline constexpr std::string_view kMask = "<redacted>";

/// The redaction rule that enables masking in the history. All other rules are path globs.
inline constexpr std::string_view kCredentialsRule = "credentials";

/// A fast preliminary check: if it returns false, mask_credentials() finds nothing.
[[nodiscard]] bool may_contain_credentials(std::string_view value) noexcept;

/// Returns `value` with each credential replaced by kMask, or nullopt if nothing was masked.
/// Recognises three forms:
///
///     options    rbd:vms/a:id=libvirt:key=SECRET:mon_host=h   iqn=i,password=SECRET,portal=p
///     user info  https://user:SECRET@host/a   iscsi://user%SECRET@host/iqn/0   user:SECRET@host
///     JSON       json:{"driver": "iscsi", "password": "SECRET"}
///
/// Where the end of a credential is ambiguous, too much is masked rather than too little.
[[nodiscard]] std::optional<std::string> mask_credentials(std::string_view value);

/// Masks a line of text that displays values. The values may be quoted, escaped (escape.hh),
/// truncated with "…" in the middle of a credential, or paired as "old→new".
[[nodiscard]] std::string mask_displayed_credentials(std::string_view line);

}  // namespace vxs::protocol
