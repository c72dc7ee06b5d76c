// Records the domids with which a store is served, for later daemons and for vxs.
#pragma once

#include <optional>
#include <string>

#include "protocol/ids.hh"
#include "store/base/result.hh"

namespace vxs::process {

struct HostDomids {
  DomId store = 0;    ///< the domain in which the daemon runs
  DomId control = 0;  ///< the privileged control domain

  bool operator==(const HostDomids&) const = default;
};

/// Records the domids of the daemon on `socket` until the host reboots. If both are 0, there is no
/// record.
[[nodiscard]] Result<void> record_domids(const std::string& socket, HostDomids domids);
/// Returns nullopt if there is no valid record from this boot.
[[nodiscard]] std::optional<HostDomids> recorded_domids(const std::string& socket);

}  // namespace vxs::process
