// The words that make the name of a node, an option or a field denote a credential.
// vxenstored.toml(5) lists them under redact-secrets. All functions are pure and run in time linear
// in the length of the name.
#pragma once

#include <cstdint>
#include <string_view>

namespace vxs::protocol {

/// The place of a name, which selects the words that count.
enum class NameUse : std::uint8_t {
  kBasicNode,   ///< a path component, under kCredentialsRule alone
  kDiskOption,  ///< an option of a disk target, where even a bare "key" counts
  kNode,        ///< a path component
  kField,       ///< an option, a JSON member or an XML element in any value
  kProse,       ///< a word that only a space separates from its value: "password hunter2"
};

[[nodiscard]] bool denotes_credential(std::string_view name, NameUse use);

}  // namespace vxs::protocol
