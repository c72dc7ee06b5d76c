// Describes state that an exported stream cannot represent, for reporting to the administrator.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "protocol/ids.hh"

namespace vxs::store::migration {

struct Loss {
  enum class Kind : std::uint8_t {
    /// A watch loses its depth and fires at any depth (version 1, or a stream for C xenstored).
    kWatchDepth,
    kFeatures,     ///< The features set with SET_FEATURE are lost (version 1).
    kDomainQuota,  ///< A per-domain quota is written, but older daemons ignore it (version 1).
    kGlobalQuota,  ///< A global quota is written, but older daemons ignore it (version 1).
    kDomain,       ///< The settings of a domain that has no ring and owns no node are lost.
    kWatch,        ///< A watch is lost with its connection, or exceeds `path-max` (`number`).
  } kind = Kind::kWatchDepth;
  std::optional<DomId> domid{};  ///< Unset for global state, or for a socket with an unknown peer.
  ConnectionId connection = 0;   ///< 0 if not applicable.
  std::string name{};            ///< The watch path or quota name.
  std::string token{};
  std::uint64_t number = 0;  ///< The watch depth, feature bits or quota value.
  friend bool operator==(const Loss&, const Loss&) = default;
};

/// Returns a message such as "dom5, connection 7: ...". Client-supplied strings are escaped.
[[nodiscard]] std::string describe(const Loss& loss);
/// Returns a machine-readable name such as "watch_depth".
[[nodiscard]] std::string_view loss_name(Loss::Kind kind) noexcept;

}  // namespace vxs::store::migration
