// Finds and masks the credentials in values. All functions are pure and run in time linear in the
// length of the input.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace vxs::protocol {

/// The placeholder that replaces each credential.
inline constexpr std::string_view kMask = "<redacted>";

/// The redaction rule that hides the nodes that are named as credentials, and masks disk targets.
/// Histories store it, and a store that is restored from its history loses the matching values, so
/// its meaning must not grow.
inline constexpr std::string_view kCredentialsRule = "credentials";
/// The rule that also hides provisioning payloads, and masks every value. All other rules are path
/// globs.
inline constexpr std::string_view kAllCredentialsRule = "all-credentials";

/// Selects the forms of credentials to mask.
struct CredentialForms {
  /// The forms in disk targets, some of which are ordinary data elsewhere:
  ///
  ///     options    rbd:vms/a:id=libvirt:key=SECRET:mon_host=h   iqn=i,password=SECRET,portal=p
  ///     user info  https://user:SECRET@host/a   iscsi://user%SECRET@host/iqn/0   user:SECRET@host
  ///     JSON       json:{"driver": "iscsi", "password": "SECRET"}
  bool disk = false;
  /// The forms that are credentials in any value:
  ///
  ///     options    rootpw=SECRET   password = SECRET   --api-key SECRET   password: SECRET
  ///     markup     {"password": 1234}   <password>SECRET</password>
  ///     URLs       smb://user:SECRET@host/a
  ///     others     private keys, password hashes, web tokens, cloud-config, systemd's credentials
  bool general = false;
};
inline constexpr CredentialForms kDiskForms{.disk = true};
inline constexpr CredentialForms kGeneralForms{.general = true};
inline constexpr CredentialForms kAllForms{.disk = true, .general = true};

/// A fast preliminary check: if it returns false, mask_credentials() finds nothing.
[[nodiscard]] bool may_contain_credentials(std::string_view value) noexcept;

/// Returns `value` with each credential replaced by kMask, or nullopt if nothing was masked. Where
/// the end of a credential is ambiguous, too much is masked rather than too little.
[[nodiscard]] std::optional<std::string> mask_credentials(std::string_view value,
                                                          CredentialForms forms = kDiskForms);

/// Masks a line of text that displays values. The values may be quoted, escaped (escape.hh),
/// truncated with "…" in the middle of a credential, or paired as "old→new".
[[nodiscard]] std::string mask_displayed_credentials(std::string_view line,
                                                     CredentialForms forms = kDiskForms);

}  // namespace vxs::protocol
